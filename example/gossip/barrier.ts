import { Type, type Static } from '@fastify/type-provider-typebox'
import type { Websock } from 'fastify-websock'
import { Compile } from 'typebox/compile'
import { topics } from './topics.ts'

/** Asks the other nodes for an acknowledgement. `question` is a sequence number. */
const BarrierRequestSchema = Type.Object({ node: Type.String(), question: Type.Integer() })
export type BarrierRequest = Static<typeof BarrierRequestSchema>
export const isBarrierRequest = Compile(BarrierRequestSchema)

/** Limits the wait, because a node may have crashed. */
const MAX_WAIT_MS = 1_000

/**
 * Waits until the other nodes have processed this node's directory reports. The broker keeps the
 * order of a topic, so a node that acknowledges a later message has received the earlier ones.
 */
export class Barrier {
  readonly #websock: Websock
  readonly #node: string
  readonly #pending = new Map<number, () => void>()
  #sequence = 0

  constructor (websock: Websock, node: string) {
    this.#websock = websock
    this.#node = node
    websock.subscribe(topics.answers(node), {
      handleInfo: (question) => this.#pending.get(question)?.()
    })
  }

  /** Resolves when all other nodes have acknowledged, or after MAX_WAIT_MS. */
  async wait (): Promise<void> {
    const nodes = this.#websock.presence(topics.directory)
    let waiting = nodes.filter(({ key }) => key !== this.#node).length
    if (waiting === 0) return
    const question = ++this.#sequence
    let timer: NodeJS.Timeout | undefined
    await new Promise<void>((resolve) => {
      timer = setTimeout(resolve, MAX_WAIT_MS)
      this.#pending.set(question, () => { if (--waiting === 0) resolve() })
      this.#websock.publish(topics.directory, { node: this.#node, question })
    })
    clearTimeout(timer)
    this.#pending.delete(question)
  }

  acknowledge ({ node, question }: BarrierRequest): void {
    if (node !== this.#node) this.#websock.publish(topics.answers(node), question)
  }
}
