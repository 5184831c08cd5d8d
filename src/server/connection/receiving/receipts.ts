import { RENEWAL } from '../../../wire/auth.ts'
import { isSendableCode, MAX_REASON_BYTES } from '../../../wire/close-codes.ts'
import {
  DEFAULT_PORTION, PAUSED, RESENDS, type Portion, type Receipt, type StatedLimit
} from '../../../wire/receipts.ts'
import { isRetryable } from '../../../wire/reconnect.ts'
import type { CloseFrame } from '../../handler/result.ts'
import { RATE_LIMIT_OPTIONS, type RateLimit } from '../../options/options.ts'
import { MAX_BATCH_BYTES } from '../../transport/write-batcher.ts'
import type { ConnectionCore } from '../core.ts'
import type { ConnectionItem } from '../mailbox/dispatch.ts'

export interface ReceiptsOwner extends ConnectionCore {
  /** Whether `init` has succeeded. */
  readonly hasState: boolean
  readonly closer: { freeSlot (): void, offerSlot (): void }
  readonly limiter: { refund (bytes: number): void } | undefined
  messagesUnhandled: number
  workEnded (): void
}

/** Receives the token that the client was asked for. See `login/renewal.ts`. */
export interface TokenTaker { takeToken (token: string): void }

/** The longest frame of the exchange that a client sends unasked: one with a close reason. */
export const MAX_SIGNAL_BYTES = 256
/** The longest token for a renewal: what Node allows for all headers of a handshake. */
export const MAX_TOKEN_BYTES = 16_384
const MAX_RENEWAL_BYTES = MAX_SIGNAL_BYTES + MAX_TOKEN_BYTES

/** A request for a receipt that follows no message is exempt from the rate limit this often. */
const FREE_REQUEST_MS = 5_000
/** How many responses to `ws.ask` that have overtaken a queued message the final receipt lists. */
const MAX_LISTED_ANSWERS = 1024
/** What follows the token when the client closes. */
const GOODBYE = /^ (\d{4}) (.*)$/s

/** The state that only a shutdown or a close needs. */
class Handover {
  handsBack = false
  messagesToHandBack = 0
  hasPaused = false
  /** No frame after this one may begin. A shutdown and the final receipt lower it. */
  lastAdmitted = Infinity
  /** The frames after `lastAdmitted` whose turn has come. They run if the client leaves first. */
  held: ConnectionItem[] | undefined
  heldBytes = 0
  hasAskedToPause = false
  /** False after a gap: a client whose access may be outdated must not gain time by sending. */
  awaitsUnread = false
  /** A frame whose guard failed after it was taken back. It has failed if a later one begins. */
  interrupted: number | undefined
  hasEnded = false
  goodbye: CloseFrame | undefined
}

/**
 * Tells the library's client which of its messages were handled. See `wire/receipts.ts`.
 *
 * `begin` carries the guarantee: after the final receipt, it admits no further frame. Between the
 * first receipt and the end, only `renew` is sent unprompted. A frame that reaches the socket of a
 * process that has exited would reset the connection, and discard the rest of its upload.
 */
export class Receipts {
  readonly #connection: ReceiptsOwner
  readonly #token: string
  /** The latest frames that have arrived, entered the mailbox, begun and finished. */
  #read = 0
  #posted = 0
  #begun = 0
  #done = 0
  #failed: number[] | undefined
  #answers: number[] | undefined
  #handoverState: Handover | undefined
  /** The value of `#posted` at the latest request. A second receipt follows when that is done. */
  #requested = 0
  #freeRequestAt = 0
  /** The latest frame that the rate limit has counted, and its bytes so far. */
  #meteredFrame = 0
  #meteredBytes = 0
  /** Set while the client owes a token. Only then is one checked, which limits their rate. */
  #tokenTaker: TokenTaker | undefined

  constructor (connection: ReceiptsOwner, token: string) {
    this.#connection = connection
    this.#token = token
  }

  /** Whether the messages that this connection drops go back to a client that may reconnect. */
  get handsBack (): boolean { return this.#handover.handsBack }
  /** How many were dropped on that assumption. They are lost if no final receipt can follow. */
  get messagesToHandBack (): number { return this.#handover.messagesToHandBack }
  set messagesToHandBack (count: number) { this.#handover.messagesToHandBack = count }
  /** Whether a shutdown expects no more frames: the client has paused, or is too late. */
  get hasPaused (): boolean { return this.#handover.hasPaused }
  /** Whether a shutdown or a deadline keeps new frames from their callbacks. */
  get isHolding (): boolean { return !this.admits(Infinity) }
  get #handover (): Handover { return (this.#handoverState ??= new Handover()) }

  /** Whether a frame that has arrived may still begin. */
  admits (frame: number): boolean {
    return this.#handoverState === undefined || frame <= this.#handoverState.lastAdmitted
  }

  /** Sends the first receipt, by which the client recognizes a route of this library. */
  start (): void {
    const { limits: { rateLimit }, transport: { queue } } = this.#connection
    // With 'wait', the server slows the client down by itself.
    const isStated = rateLimit !== undefined && rateLimit.over !== 'wait'
    const portion = statePortion(this.#connection.limits)
    queue.pong(this.#format({ rateLimit: isStated ? stateLimit(rateLimit) : undefined, portion }))
    queue.flush()
  }

  /** Asks for a newer token for the login. A client that does not know the field ignores it. */
  askForToken (checksum: number, taker: TokenTaker): void {
    const { transport } = this.#connection
    if (this.#handoverState?.hasEnded === true) return
    this.#tokenTaker = taker
    transport.deliverUpTo(MAX_RENEWAL_BYTES)
    transport.queue.sendSignal(this.#format({ renew: checksum }))
  }

  /** Whether the frame that is arriving may be that token, which is exempt from the rate limit. */
  get mayBeToken (): boolean {
    return this.#tokenTaker !== undefined && this.#meteredBytes <= MAX_RENEWAL_BYTES
  }

  // ── the path of a frame

  /** Counts the bytes that the rate limit has charged for the frame that is arriving. */
  meter (bytes: number): void {
    if (this.#meteredFrame <= this.#read) this.#meteredBytes = 0
    this.#meteredFrame = this.#read + 1
    this.#meteredBytes += bytes
  }

  /** Must see each data frame first. Returns true if it belongs to the exchange of receipts. */
  receive (frame: string | Buffer, bytes: number): boolean {
    const isSignal = typeof frame === 'string' && frame.startsWith(this.#token)
    if (!isSignal && bytes > this.#connection.limits.maxMessageBytes) {
      this.#connection.transport.rejectAsTooBig()
      return true
    }
    this.#read++
    if (isSignal) this.#receiveSignal(frame.slice(this.#token.length), bytes)
    return isSignal
  }

  /** Returns the number of the frame that has just arrived, for its mailbox item. */
  post (): number { return (this.#posted = this.#read) }

  /** The frame that has just arrived is the response to a question, and skips the mailbox. */
  answered (): void {
    if (this.#done === this.#posted) this.#done = this.#posted = this.#read
    else if ((this.#answers ??= []).length < MAX_LISTED_ANSWERS) this.#answers.push(this.#read)
  }

  /** Returns false, and keeps the item, if its frame must not reach a callback. */
  begin (item: ConnectionItem, frame: number): boolean {
    if (!this.admits(frame)) {
      this.#hold(item)
      return false
    }
    this.#begun = frame
    return true
  }

  /** Like `begin`, for a frame that has begun before, and that may have been taken back since. */
  resume (item: ConnectionItem, frame: number): boolean {
    return frame <= this.#begun || this.begin(item, frame)
  }

  /** The last callback of an item has ended. `bytes` is that of the item. */
  finish (bytes: number | undefined, frame: number, hasFailed: boolean): void {
    // It was taken back, so its guard decides again on the next connection.
    if (frame > this.#begun) {
      if (hasFailed) this.#handover.interrupted = frame
      return
    }
    const { mailbox, route } = this.#connection
    if (hasFailed) this.#fail(frame)
    // Of the messages of a batch, only the last completes the frame.
    else if (route.hasBatchingCodec && (bytes === 0 || mailbox.first?.frame === frame)) return
    const wasAwaited = this.#done < this.#requested
    this.#done = frame
    if (this.#answers !== undefined) this.#passAnswers(this.#answers)
    // A failure is about to close the connection, with the code that the client needs.
    if (this.#handoverState?.goodbye !== undefined && !hasFailed) this.#answerGoodbyeIfDone()
    else if (wasAwaited && this.#done >= this.#requested) this.#confirm()
  }

  #passAnswers (answers: readonly number[]): void {
    const later = answers.filter((frame) => frame > this.#done)
    const hasCaughtUp = this.#done === this.#posted
    if (hasCaughtUp) this.#done = this.#posted = later.at(-1) ?? this.#done
    this.#answers = hasCaughtUp || later.length === 0 ? undefined : later
  }

  /** Lets no further frame begin, so that the final receipt can hand the queued ones back. */
  holdQueued (): void {
    this.#handover.lastAdmitted = Math.min(this.#handover.lastAdmitted, this.#begun)
  }

  /** The parser has rejected the frame that is arriving. Otherwise it would return for ever. */
  frameRejected (): void { this.#fail(this.#read + 1) }

  /**
   * The rate limit is closing the connection. Returns true if the last frame exceeds it alone, and
   * so can never pass.
   */
  rateLimited (): boolean {
    const { bytes = Infinity } = this.#connection.limits.rateLimit ?? {}
    const isTooLarge = this.#meteredBytes > bytes
    if (isTooLarge) this.#fail(this.#meteredFrame)
    return isTooLarge
  }

  #fail (frame: number): void {
    if (this.#failed?.at(-1) !== frame) (this.#failed ??= []).push(frame)
  }

  // ── the client's signals

  #receiveSignal (rest: string, bytes: number): void {
    const taker = this.#tokenTaker
    if (taker !== undefined && rest.startsWith(RENEWAL)) {
      if (this.mayBeToken) this.#connection.limiter?.refund(this.#meteredBytes)
      this.#tokenTaker = undefined
      return taker.takeToken(rest.slice(RENEWAL.length))
    }
    const [, code, reason = ''] = GOODBYE.exec(rest) ?? []
    const isGoodbye = isSendableCode(Number(code)) && Buffer.byteLength(reason) <= MAX_REASON_BYTES
    const hasPaused = rest === PAUSED && this.#handover.hasAskedToPause && !this.hasPaused
    const isFree = isGoodbye || hasPaused || (rest === '' && this.#takeFreeRequest())
    if (isFree) this.#connection.limiter?.refund(bytes)
    if (this.#handoverState?.hasEnded === true) return
    if (isGoodbye) {
      this.#handover.goodbye = { code: Number(code), reason }
      this.#connection.transport.receiveGoodbye(Number(code), reason)
      this.#releaseSlot()
      this.#answerGoodbyeIfDone()
    } else if (hasPaused) {
      this.#pauseAfter(this.#read)
      this.#connection.workEnded()
    } else {
      this.#requested = this.#posted
      this.#confirm()
    }
  }

  /**
   * Lets the client open its next connection while this one handles its messages. Unsent data keeps
   * the slot, as after a real close frame, but only until another connection needs it.
   */
  #releaseSlot (): void {
    const { closer, transport } = this.#connection
    if (transport.queue.bufferedBytes <= MAX_BATCH_BYTES) return closer.freeSlot()
    closer.offerSlot()
    transport.queue.whenFlushed(() => closer.freeSlot())
  }

  /** The client need not wait for tasks, which no receipt covers. */
  #answerGoodbyeIfDone (): void {
    if (this.#done === this.#posted && this.#failed === undefined) this.answerGoodbye()
  }

  /** The client asks without being told to, which must not make its messages exceed the limit. */
  #takeFreeRequest (): boolean {
    if (this.#posted > this.#requested) return true
    const now = Math.floor(this.#connection.io.loop.now())
    if (now < this.#freeRequestAt) return false
    this.#freeRequestAt = now + FREE_REQUEST_MS
    return true
  }

  #confirm (): void {
    this.#connection.transport.queue.pong(this.#format({ read: this.#read }))
  }

  // ── a shutdown

  /** Lets only the frames that have arrived begin, if the client can send the others elsewhere. */
  shutdownBegan (isDrain: boolean): void {
    this.#handover.handsBack = true
    if (!this.#token.endsWith(RESENDS)) this.#handover.awaitsUnread = isDrain
    else if (!this.isHolding) this.#handover.lastAdmitted = this.#read
  }

  /**
   * Asks the client to stop sending, so that no message crosses the close frame. Even one that can
   * resend may be leaving. The frames of any other are admitted until it confirms.
   */
  askToPause (): void {
    if (this.#handover.hasAskedToPause) return
    this.#handover.hasAskedToPause = true
    this.#connection.transport.queue.sendSignal(this.#format({ pause: true }))
  }

  /** Called at half of the time, and at each extension. The queue goes back too, if it can. */
  shutdownIsLate (): void {
    const resends = this.#token.endsWith(RESENDS)
    if (!resends && !this.#handover.hasAskedToPause) return this.askToPause()
    // The confirmation may be behind messages that the server itself has not read yet.
    if (this.#handover.awaitsUnread && this.#connection.transport.mayHaveUnread) return
    this.#pauseAfter(resends ? this.#begun : this.#read)
  }

  #pauseAfter (frame: number): void {
    this.#handover.hasPaused = true
    this.#handover.lastAdmitted = Math.min(this.#handover.lastAdmitted, frame)
  }

  #hold (item: ConnectionItem): void {
    const { limits: { maxMailboxBytes, maxMailboxLength }, transport } = this.#connection
    const length = (this.#handover.held ??= []).push(item)
    this.#handover.heldBytes += item.bytes ?? 0
    if (length >= maxMailboxLength || this.#handover.heldBytes >= maxMailboxBytes) {
      transport.hold('mailbox', true)
    }
  }

  /** Removes and returns the frames that `begin` has kept. */
  takeHeld (): ConnectionItem[] {
    const held = this.#handover.held ?? []
    this.#handover.held = undefined
    return held
  }

  /** The client has no next connection, so this one handles what `begin` has kept back. */
  admitAll (): void {
    const { mailbox } = this.#connection
    if (!this.#handover.hasEnded) {
      this.#handover.lastAdmitted = Infinity
      this.#handover.handsBack = false
    }
    if (this.#handover.held === undefined) return
    mailbox.prepend(this.takeHeld())
    if (!mailbox.busy) mailbox.next()
  }

  // ── the final receipt

  /**
   * Lets the final receipt hand back the frame that has begun last, because it will never reach its
   * handler. Returns false if it cannot: earlier messages of a batch may have been handled.
   */
  takeBackLatest (close: CloseFrame): boolean {
    const { hasBatchingCodec } = this.#connection.route
    if (hasBatchingCodec || this.#begun <= this.#done || !isRetryable(close)) return false
    this.#begun = this.#done
    return true
  }

  /** The close frame is decided, but follows later. Until then, no further frame begins. */
  beginEnd (close: CloseFrame): void {
    this.#handover.handsBack = isRetryable(close)
    this.holdQueued()
    this.askToPause()
  }

  /** Sends the final receipt, if the socket allows it. Call it just before the close frame. */
  end (close: CloseFrame | 'destroy'): void {
    if (this.#handover.hasEnded) return
    const { hasPeerEnded, queue } = this.#connection.transport
    // A client that has said goodbye learns from this close why its message has failed.
    if (this.#handover.goodbye !== undefined && close !== 'destroy') this.#handover.goodbye = close
    const canSend = close !== 'destroy' && queue.open
    // A FIN without a close frame usually means that the client's process has exited.
    const mayArrive = canSend && !hasPeerEnded
    this.#handover.handsBack = mayArrive && isRetryable(close)
    if (canSend) queue.sendSignal(this.#conclude(this.#begun))
    if (!mayArrive) this.countAsLost()
  }

  /** The client has left, so it resends none of the messages that were dropped. */
  countAsLost (): void {
    this.#connection.messagesUnhandled += this.#handover.messagesToHandBack
    this.#handover.messagesToHandBack = 0
  }

  /** Like `end`, for a close after which the queued messages are still handled. */
  endAfterQueue (): void {
    const { queue } = this.#connection.transport
    if (this.#handover.hasEnded) return
    this.#handover.handsBack = false
    queue.sendSignal(this.#conclude(this.#posted))
  }

  /** Sends the final receipt and the close frame that a client awaits after its goodbye. */
  answerGoodbye (): void {
    if (this.#handover.goodbye === undefined || this.#handover.hasEnded) return
    const { code, reason } = this.#handover.goodbye
    this.#connection.transport.answerGoodbye(this.#conclude(this.#begun), code, reason)
  }

  #conclude (lastAdmitted: number): string {
    const begun = Math.max(lastAdmitted, this.#done)
    this.#handover.hasEnded = this.#handover.hasPaused = true
    this.#handover.lastAdmitted = begun
    const { interrupted = Infinity } = this.#handover
    // First, because the client blames the last of them for the close.
    if (interrupted <= begun) (this.#failed ??= []).unshift(interrupted)
    const inInit = this.#connection.hasState ? undefined : true
    return this.#format({ begun, answers: this.#answers, inInit })
  }

  #format (fields: Partial<Receipt>): string {
    const receipt: Receipt = { done: this.#done, ...fields, failed: this.#failed }
    return this.#token + JSON.stringify(receipt)
  }
}

function stateLimit (
  { messages, bytes, intervalMs = RATE_LIMIT_OPTIONS.intervalMs[1] }: RateLimit
): StatedLimit {
  return { messages, bytes, intervalMs }
}

/** Returns half of the mailbox, if that is less than a client assumes. */
function statePortion (limits: ConnectionCore['limits']): Portion | undefined {
  const messages = Math.min(Math.ceil(limits.maxMailboxLength / 2), DEFAULT_PORTION.messages)
  const bytes = Math.min(Math.ceil(limits.maxMailboxBytes / 2), DEFAULT_PORTION.bytes)
  const isSmaller = messages < DEFAULT_PORTION.messages || bytes < DEFAULT_PORTION.bytes
  return isSmaller ? { messages, bytes } : undefined
}
