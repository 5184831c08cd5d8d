import { FST_WEBSOCK_LIMIT_REACHED, FST_WEBSOCK_NO_ANSWER } from '../errors.ts'
import { findRef, prefixOf, putRef, Questions, type AskLimits } from '../questions.ts'
import type { ConnectionCore } from './core.ts'
import type { OutgoingFrame } from '../../wire/frame.ts'

export interface RequestsOwner extends ConnectionCore {
  readonly delivered: number
  sendFrames (frames: OutgoingFrame): boolean
  workEnded (): void
}

/**
 * The questions to the client of one connection. Their answers do not wait in the mailbox: the
 * callback that awaits one would be in front of it.
 */
export class ClientQuestions {
  readonly #connection: RequestsOwner
  readonly #questions: Questions
  readonly #prefix: string
  /** The refs stand in texts as they are. Otherwise each message has to be decoded. */
  #searchesText: boolean
  /** The number of the letter that was delivered last when a question was asked. */
  #askedAfter = -1
  /** The rejection of all questions after the end. */
  #end: Error | undefined

  constructor (connection: RequestsOwner) {
    this.#connection = connection
    this.#questions = new Questions(connection.appIo.loop)
    this.#prefix = prefixOf(connection.id)
    this.#searchesText = !connection.route.takesParts
  }

  /** Questions without an answer. */
  get waiting (): number { return this.#questions.size }

  /** The last question was asked since the last letter was delivered, and one waits. */
  get isOfCallback (): boolean {
    return this.waiting > 0 && this.#askedAfter === this.#connection.delivered
  }

  /** Sends a question, and resolves with the answer. `given`: the ref of another node that asks. */
  async ask (question: unknown, limits: AskLimits, given?: string): Promise<unknown> {
    const { ending, limits: { maxTasks }, mailbox, route } = this.#connection
    if (ending) this.end()
    if (this.#end !== undefined) throw this.#end
    const ref = given ?? this.#questions.createRef(this.#prefix)
    const frame = route.questions.encode(putRef(question, ref), ref)
    if (this.waiting >= maxTasks) {
      throw new FST_WEBSOCK_LIMIT_REACHED(maxTasks, 'questions', 'maxTasks')
    }
    this.#askedAfter = this.#connection.delivered
    this.#searchesText &&= typeof frame.data === 'string' && frame.data.includes(ref)
    const settled = this.#questions.wait(ref, limits, () => mailbox.full ? FULL : '')
    if (!this.#connection.sendFrames(frame)) this.#questions.fail(ref, 'it reads too slowly')
    const outcome = await settled
    this.#connection.workEnded()
    return outcome()
  }

  /**
   * Takes a frame with an answer, also one that nobody awaits any more. Of a frame that may have
   * several messages it posts the others. False for any other frame.
   */
  take (frame: string | Buffer, bytes: number): boolean {
    if (this.#searchesText && typeof frame === 'string' && !frame.includes(this.#prefix)) {
      return false
    }
    const { mailbox, route: { firstCallback, questions, takesParts } } = this.#connection
    const parts = questions.split(frame)
    const others = parts?.filter(({ message }) => !this.#settle(message))
    if (!takesParts || others === undefined) return others?.length !== parts?.length
    for (const input of others) {
      // The frame is kept until its last message is handled.
      mailbox.post({ callback: firstCallback, bytes: input === others.at(-1) ? bytes : 0, input })
    }
    return true
  }

  #settle (answer: unknown): boolean {
    const ref = findRef(answer, this.#prefix)
    if (ref !== undefined) {
      this.#questions.settle(ref, () => this.#connection.route.questions.check(answer, ref))
    }
    return ref !== undefined
  }

  /** Nobody will answer any more. */
  end (): void {
    const error = (this.#end ??= new FST_WEBSOCK_NO_ANSWER('its connection has ended'))
    this.#questions.end(() => { throw error })
  }

  /** True for the rejection by the end, which is no failure of the handler. */
  isEnd (error: unknown): boolean { return this.#end !== undefined && error === this.#end }
}

const FULL = '. It cannot be heard: the mailbox is full. Ask in a task of ws.run, and let ' +
  '`maxTasks` be as many as the client sends requests at once'
