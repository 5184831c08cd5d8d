import { FST_WEBSOCK_LIMIT_REACHED, FST_WEBSOCK_NO_ANSWER } from '../errors.ts'
import {
  findRef, hasRefField, prefixOf, putRef, Questions, type AskLimits
} from '../questions.ts'
import type { ConnectionCore } from './core.ts'
import type { OutgoingFrame } from '../../wire/frame.ts'

export interface QuestionsOwner extends ConnectionCore {
  readonly delivered: number
  sendQuestion (frame: OutgoingFrame): boolean
  workEnded (): void
}

/**
 * The server's pending requests to one client (`ws.ask`). Responses bypass the mailbox: they would
 * be queued behind the callback that awaits them, which would deadlock.
 */
export class PendingQuestions {
  readonly #connection: QuestionsOwner
  readonly #questions: Questions
  #cachedPrefix: string | undefined
  /**
   * Whether correlation ids appear verbatim in text frames, so that a substring search can rule out
   * a response. Otherwise every frame must be decoded.
   */
  #canSearchText = true
  /** The pending requests that have their correlation id in the field `ref`. */
  readonly #pendingInRefField = new Set<string>()
  /** Whether any request has had it elsewhere, so that a late response may have, too. */
  #hasCustomRefs = false
  /** The connection's `delivered` count at the time of the latest request. */
  #askedAfter = -1
  /** The error that every request rejects with once the connection is closing. */
  #closedError: Error | undefined
  #hasEnded = false

  constructor (connection: QuestionsOwner) {
    this.#connection = connection
    this.#questions = new Questions(connection.io.loop)
  }

  /** Lazy, like the error of `end`, because a shutdown creates this for every connection. */
  get #prefix (): string { return (this.#cachedPrefix ??= prefixOf(this.#connection.id)) }

  /** The number of requests without a response. */
  get waiting (): number { return this.#questions.size }

  /** Whether a request has been rejected because no response could be read. */
  get hasInterrupted (): boolean { return this.#closedError !== undefined }

  /** Whether a request is pending and the latest one was made since the last delivery. */
  get isAskedByCallback (): boolean {
    return this.waiting > 0 && this.#askedAfter === this.#connection.delivered
  }

  /**
   * Sends a request and resolves with the response. `remoteRef` is the correlation id of a request
   * from another node.
   */
  async ask (question: unknown, limits: AskLimits, remoteRef?: string): Promise<unknown> {
    const { limits: { maxTasks }, mailbox, route, transport } = this.#connection
    // After a reset, closing begins only when the messages that wait for their turn are handled.
    const isReachable = transport.queue.open && !transport.holdsUntilClose
    const mayAsk = !this.#hasEnded && this.#connection.mayAcquire('wait') && isReachable
    if (!mayAsk) throw this.#getClosedError()
    const ref = remoteRef ?? this.#questions.createRef(this.#prefix)
    const message = putRef(question, ref)
    const frame = route.questions.encode(message, ref)
    if (this.waiting >= maxTasks) {
      throw new FST_WEBSOCK_LIMIT_REACHED(maxTasks, 'questions', 'maxTasks')
    }
    this.#askedAfter = this.#connection.delivered
    this.#canSearchText &&= typeof frame.data === 'string' && frame.data.includes(ref)
    const settled = this.#questions.wait(ref, limits, () => mailbox.full ? MAILBOX_FULL_HINT : '')
    if (hasRefField(message, ref)) this.#pendingInRefField.add(ref)
    else this.#hasCustomRefs = true
    if (!this.#connection.sendQuestion(frame)) this.#questions.fail(ref, 'it reads too slowly')
    const outcome = await settled
    this.#pendingInRefField.delete(ref)
    this.#connection.workEnded()
    return outcome()
  }

  /** Returns false if a frame certainly holds no response, and so need not be decoded yet. */
  mayBeAnswer (frame: string | Buffer): boolean {
    return !this.#canSearchText || typeof frame !== 'string' || this.isMentionedIn(frame)
  }

  /** Whether a text frame has the ref of one of this connection's requests. */
  isMentionedIn (text: string): boolean { return text.includes(this.#prefix) }

  /** Consumes a decoded message if it is a response, even a late one. Returns whether it is. */
  takeAnswer (answer: unknown): boolean {
    const ref = findRef(answer, this.#prefix)
    if (ref === undefined) return false
    const { questions } = this.#connection.route
    // A message may merely mention a request, for example to report progress. It is handled
    // normally if it fails `answer` and passes `receive`.
    const expectsRefField = this.#pendingInRefField.has(ref) || !this.#hasCustomRefs
    const isInRefField = hasRefField(answer, ref)
    if (expectsRefField && !isInRefField && questions.isOrdinary(answer)) return false
    this.#questions.settle(ref, () => questions.check(answer, isInRefField))
    return true
  }

  /** Rejects all pending and future requests, because the connection is closing. */
  end (): void {
    this.#hasEnded = true
    this.#questions.end(() => { throw this.#getClosedError() })
  }

  #getClosedError (): Error {
    return (this.#closedError ??= new FST_WEBSOCK_NO_ANSWER('its connection has ended'))
  }

  /** Accepts requests again after `end`, because a shutdown is handling another message. */
  reopen (): void { this.#hasEnded = false }

  /** Whether `error` is the rejection from `end`, which does not count as a handler failure. */
  isClosedError (error: unknown): boolean {
    return this.#closedError !== undefined && error === this.#closedError
  }
}

const MAILBOX_FULL_HINT =
  '. The response cannot be read because the mailbox is full. Call ws.ask in a ws.run task, and ' +
  'set `maxTasks` to at least the number of concurrent requests from the client. If ' +
  'concurrent calls with large inputs ask, raise `maxMailboxBytes`'
