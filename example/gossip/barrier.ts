import { Type, type Static } from '@fastify/type-provider-typebox'
import type { Websock } from 'fastify-websock'
import { Compile } from 'typebox/compile'
import { topics } from './topics.ts'

/** A node asks whether the others have what it has published in the directory before. */
const QuestionSchema = Type.Object({ node: Type.String(), question: Type.Integer() })
export type Question = Static<typeof QuestionSchema>
export const isQuestion = Compile(QuestionSchema)

/** The most time that a game waits for the other nodes: one may have died. */
const MAX_WAIT_MS = 1_000

/** Lets a node wait until the others know what it knows. */
export class Agreement {
  readonly #websock: Websock
  readonly #node: string
  readonly #answers = new Map<number, () => void>()
  #asked = 0

  constructor (websock: Websock, node: string) {
    this.#websock = websock
    this.#node = node
    websock.subscribe(topics.answers(node), {
      handleInfo: (question) => this.#answers.get(question)?.()
    })
  }

  /** Resolves when all other nodes have the reports that this node has published. */
  async reached (): Promise<void> {
    const nodes = this.#websock.presence(topics.directory)
    let waiting = nodes.filter(({ key }) => key !== this.#node).length
    if (waiting === 0) return
    const question = ++this.#asked
    let timer: NodeJS.Timeout | undefined
    await new Promise<void>((resolve) => {
      timer = setTimeout(resolve, MAX_WAIT_MS)
      this.#answers.set(question, () => { if (--waiting === 0) resolve() })
      this.#websock.publish(topics.directory, { node: this.#node, question })
    })
    clearTimeout(timer)
    this.#answers.delete(question)
  }

  answer ({ node, question }: Question): void {
    if (node !== this.#node) this.#websock.publish(topics.answers(node), question)
  }
}
