import type { ConnectionCore } from '../../connection/core.ts'
import type { Scope } from '../../connection/scopes/scope.ts'
import type { Subscriptions } from '../../connection/scopes/subscriptions.ts'
import { FST_WEBSOCK_MESSAGES_MISSED } from '../../errors.ts'
import { LeanSet } from '../../maps.ts'
import type { Burst } from '../../transport/burst.ts'
import { OpenResult } from '../../transport/open-result.ts'
import type { PreparedMessage } from '../../transport/prepared-message.ts'
import type { CallScope } from '../call-scope.ts'

/** Each buffered message needs a few objects, so the limit must bound tiny messages too. */
const MIN_BYTES_PER_MESSAGE = 64

const SENDS_TOO_MUCH = 'a join has sent more than `maxBufferedBytes` before its result, and may ' +
  'rejoin without end: return earlier data in the result, or raise the option'
const TOO_MANY_BROADCASTS = 'more than `maxBufferedBytes` of broadcasts have waited for the ' +
  'result of a join, which may rejoin without end: load the result faster, or raise the option'

/** The topic of a broadcast, or the join of `call.send`. */
export type Recipient = string | CallScope

/** The one count for `maxBufferedBytes`, which all `BufferedMessages` of a connection share. */
export interface BufferedBytes {
  bufferedBytes: number
}

interface Buffered {
  readonly message: PreparedMessage
  readonly to: Recipient
  /** What it counts towards the limit. Zero if it is part of its join's result. */
  bytes: number
}

/**
 * Buffers the messages of one procedure that must follow the reply of a join. Two joins of one
 * topic share each frame, so it is buffered while either has no reply.
 */
export class BufferedMessages {
  readonly #connection: ConnectionCore
  readonly #subscriptions: Subscriptions
  readonly #total: BufferedBytes
  /** The joins whose handler has started, and that have no reply yet. */
  readonly #joining = new LeanSet<CallScope>()
  /** The joins whose clean end waits for their reply, or for buffered messages. */
  #finishing: Set<Scope> | undefined
  /** The joins whose messages count as their result. */
  #results: Map<Recipient, OpenResult> | undefined
  #buffered: Buffered[] = []
  /** The messages above `maxBufferedBytes`. They count until the buffer is within that again. */
  #burst: Burst | undefined
  /** The recipients whose joins are about to fail. */
  #overflowed: Set<Recipient> | undefined

  constructor (connection: ConnectionCore, subscriptions: Subscriptions, total: BufferedBytes) {
    this.#connection = connection
    this.#subscriptions = subscriptions
    this.#total = total
  }

  /** True if no join is waiting for its reply. Nothing is buffered then. */
  get isIdle (): boolean { return this.#joining.size === 0 }

  awaitReply (join: CallScope): void { this.#joining.add(join) }

  /** Buffers a message. Returns false if the caller must send it now. */
  buffer (message: PreparedMessage, to: Recipient): boolean {
    if (this.#blockersOf(to).length === 0) return false
    const bytes = Math.max(message.frame(undefined).length, MIN_BYTES_PER_MESSAGE)
    if (this.#results?.get(to)?.add(bytes) === true) {
      this.#buffered.push({ message, to, bytes: 0 })
      return true
    }
    this.#buffered.push({ message, to, bytes })
    this.#total.bufferedBytes += bytes
    if (this.#isFull && !this.#openResult(to) && !this.#addToBurst(message)) this.#overflow(to)
    return true
  }

  get #isFull (): boolean {
    return this.#total.bufferedBytes > this.#connection.limits.maxBufferedBytes
  }

  #addToBurst (message: PreparedMessage): boolean {
    this.#burst ??= this.#connection.transport.queue.startBurst(() => {
      for (const { to, bytes } of this.#buffered) if (bytes > 0) this.#overflow(to)
    })
    return this.#burst.add(message.frame(undefined))
  }

  /**
   * Counts what a join has sent, and the rest of this synchronous run, as part of its result. Like
   * a callback in `SendQueue`, a join gets this only once. Returns false if it does not apply.
   */
  #openResult (to: Recipient): boolean {
    if (typeof to === 'string' || !this.#joining.has(to)) return false
    this.#results ??= new Map()
    if (this.#results.has(to)) return false
    const { maxBufferedBytes, slowPeer } = this.#connection.limits
    if (slowPeer === 'drop') return false
    this.#results.set(to, new OpenResult(maxBufferedBytes))
    for (const buffered of this.#buffered.filter((each) => each.to === to)) {
      this.#total.bufferedBytes -= buffered.bytes
      buffered.bytes = 0
    }
    return true
  }

  /** Returns true if the clean end of a join must wait. Its `finish` is then called again. */
  delaysEnd (join: CallScope): boolean {
    const mustWait =
      this.#joining.has(join) || this.#buffered.some(({ to }) => this.#isFor(join, to))
    if (mustWait) (this.#finishing ??= new Set()).add(join)
    return mustWait
  }

  /** Sends or discards what waited for a join, because that has got its reply or has ended. */
  release (join: CallScope): void {
    this.#joining.delete(join)
    this.#results?.delete(join)
    const all = this.#buffered
    const due: Buffered[] = []
    this.#buffered = []
    for (const buffered of all) {
      const { to } = buffered
      const isWanted = typeof to === 'string' ? this.#subscriptions.has(to) : !to.hasEnded
      if (isWanted && this.#blockersOf(to).length > 0) this.#buffered.push(buffered)
      else {
        this.#total.bufferedBytes -= buffered.bytes
        if (isWanted) due.push(buffered)
      }
    }
    // Before sending, or the messages would count twice.
    if (this.#buffered.length === 0 || !this.#isFull) {
      this.#burst?.end()
      this.#burst = undefined
    }
    for (const buffered of due) this.#send(buffered)
    const finishing = this.#finishing
    if (finishing === undefined) return
    for (const each of [...finishing]) if (finishing.delete(each)) each.finish()
  }

  #send ({ message, bytes }: Buffered): void {
    const { queue } = this.#connection.transport
    if (bytes === 0) queue.sendPreparedResult(message)
    else queue.broadcast(message)
  }

  /**
   * A join that is ending has lost its topics, and runs application code before `release`. It
   * blocks everything meanwhile, so that what this code sends cannot overtake the buffer.
   */
  #blockersOf (to: Recipient): CallScope[] {
    return this.#joining.keys().filter((join) => join.hasEnded || this.#isFor(join, to))
  }

  #isFor (join: Scope, to: Recipient): boolean {
    return typeof to === 'string' ? this.#subscriptions.find(join, to) !== undefined : to === join
  }

  /** Deferred, because ending a call runs abort listeners, which pub/sub must not call. */
  #overflow (to: Recipient): void {
    if (this.#overflowed?.has(to) === true) return
    if (typeof to !== 'string') to.logThrottled('warn', {}, SENDS_TOO_MUCH)
    else this.#blockersOf(to)[0]?.logThrottled('warn', { topic: to }, TOO_MANY_BROADCASTS)
    ;(this.#overflowed ??= new Set()).add(to)
    queueMicrotask(() => {
      this.#overflowed?.delete(to)
      for (const join of this.#blockersOf(to)) join.revoke(new FST_WEBSOCK_MESSAGES_MISSED())
    })
  }
}
