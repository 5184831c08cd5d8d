import { closeCodes } from '../../../wire/close-codes.ts'
import { TEXT_PING } from '../../../wire/text-ping.ts'
import { FST_WEBSOCK_RATE_LIMITED } from '../../errors.ts'
import type { Log } from '../../logging/log.ts'
import type { Calls } from '../calls.ts'
import type { ConnectionCore } from '../core.ts'
import type { PeerLiveness } from '../heartbeat.ts'
import { logTooLarge } from '../log.ts'
import { copyIfSmallView } from '../mailbox/dispatch.ts'
import { CompressedFrame } from './compressed-frame.ts'
import {
  countMessages, isForLibrary, MAX_ACK_OR_LEAVE_BYTES, mayBeControl, type Receiver
} from './library-frames.ts'
import type { RateLimiter } from './rate-limit.ts'
import type { Receipts } from './receipts.ts'

/*
 * Takes a frame from the transport to the mailbox: past the rate limit and the receipts, and past
 * whatever takes a message ahead of its turn. `TransportOwner` documents the parameters.
 */

export interface InboundOwner extends ConnectionCore, Receiver {
  readonly calls: Calls
  readonly getLog: Log
  readonly limiter: RateLimiter | undefined
  readonly liveness: PeerLiveness
  readonly receipts: Receipts | undefined
  messagesRead: number
  messagesUnhandled: number
  closeIfDue (): boolean
  fail (error: unknown, code: number, reason?: string): void
}

export function receiveText (
  connection: InboundOwner, text: string, bytes: number, deflated: Buffer | undefined
): void {
  const { receipts, route, transport } = connection
  if (receipts?.receive(text, bytes) === true) {
    // A frame of the receipts has got its refund by now, if any.
    if (transport.metered) enforceRateLimit(connection, 0, 0)
    return
  }
  if (!passesRateLimit(connection, text, bytes)) return
  if (bytes === 2 && text === TEXT_PING && route.answersTextPing()) answerTextPing(connection)
  else receiveMessage(connection, text, bytes, deflated)
}

export function receiveBinary (
  connection: InboundOwner, data: Buffer, deflated: Buffer | undefined
): void {
  const { mailbox, receipts, route } = connection
  const bytes = data.length
  if (receipts?.receive(data, bytes) === true || !passesRateLimit(connection, data, bytes)) return
  // The input of a call may be a view of its frame.
  const mayBeRetained = mailbox.busy || route.hasProcedures
  receiveMessage(connection, mayBeRetained ? copyIfSmallView(data) : data, bytes, deflated)
}

export function receiveControl (
  connection: InboundOwner, opcode: 'ping' | 'pong', data: Buffer
): void {
  if (connection.route.handler.handleControl === undefined) return
  connection.closeIfDue()
  const input = { opcode, data: copyIfSmallView(data) }
  connection.mailbox.post({ callback: 'handleControl', bytes: data.length, input })
}

/** Counts a message that closing keeps from its callback. `input` has not been validated. */
export function discardMessage (connection: InboundOwner, input: unknown, bytes: number): void {
  const { receipts } = connection
  const count = countMessages(connection, input, bytes)
  if (receipts?.handsBack === true) receipts.messagesToHandBack += count
  else connection.messagesUnhandled += count
}

/** Answers a browser's text ping. No callback sees it, and it does not count as a message. */
function answerTextPing ({ limiter, liveness, transport }: InboundOwner): void {
  // Our client sends one before its first request, which must not make that exceed the limit.
  if (!liveness.pingsByText) limiter?.refund(2)
  liveness.pingsByText = true
  transport.queue.pong(TEXT_PING)
}

function receiveMessage (
  connection: InboundOwner, frame: string | Buffer, bytes: number, deflated: Buffer | undefined
): void {
  countMessage(connection)
  // A backlog may be handled after the deadline, so nothing that is late may become part of it.
  connection.closeIfDue()
  queueFrame(connection, frame, bytes, deflated)
}

function countMessage (connection: InboundOwner): void {
  connection.messagesRead++
  connection.telemetry.messagesReceived++
}

// ── the rate limit

/** Applies the rate limit to frames that the transport has just read. */
export function applyRateLimit (
  connection: InboundOwner, frames: number, bytes: number, isMessage: boolean
): void {
  const { limiter, receipts, route, transport } = connection
  receipts?.meter(bytes)
  // An `$ack`, a request for a receipt and the response to the server's close frame are exempt.
  const mayBeSignal = isMessage && (route.hasProcedures || receipts !== undefined)
  if (bytes <= MAX_ACK_OR_LEAVE_BYTES && (mayBeSignal || transport.isHalfClosed)) {
    limiter?.consumeRefundable(1, bytes)
  } else if (receipts?.mayBeToken === true && (isMessage || frames === 0)) {
    // So is the token for a renewal, which may arrive in several reads.
    limiter?.consumeRefundable(frames, bytes)
  } else enforceRateLimit(connection, frames, bytes)
}

function enforceRateLimit (connection: InboundOwner, frames: number, bytes: number): void {
  const { limiter, receipts, route, transport } = connection
  const verdict = limiter?.consume(frames, bytes)
  if (verdict === 'wait') transport.hold('rateLimit', true)
  else if (verdict === 'close') {
    if (receipts?.rateLimited() === true) logTooLarge(route, connection.getLog, 'rateLimit')
    // Code 1008 alone tells our client not to reconnect. This reason tells it that it may.
    connection.fail(new FST_WEBSOCK_RATE_LIMITED(), closeCodes.policyViolation, 'rate limit')
  }
}

/**
 * Enforces a verdict that has waited for the refund of a valid `$ack`. Returns false if the message
 * was one, or if the limit has closed the connection.
 */
function passesRateLimit (
  connection: InboundOwner, frame: string | Buffer, bytes: number
): boolean {
  if (connection.limiter?.isVerdictDue !== true) return true
  const isAck = takeValidAck(connection, frame, bytes)
  if (isAck) countMessage(connection)
  enforceRateLimit(connection, 0, 0)
  if (isAck) return false
  if (connection.mayStart('item')) return true
  discardMessage(connection, frame, bytes)
  return false
}

/** Applies a frame that holds only a valid `$ack`. Returns false, without effect, for any other. */
function takeValidAck (connection: InboundOwner, frame: string | Buffer, bytes: number): boolean {
  const parts = mayBeControl(frame, bytes) ? connection.route.split(frame) : undefined
  return parts?.length === 1 && connection.calls.takeValidAck(parts[0]?.message)
}

// ── queueing

/**
 * Queues a received frame in the mailbox. It is decoded only in its turn, unless it may hold
 * several messages, or one that cannot wait: a response to `ws.ask`, or the control message of a
 * call. `deflated` is its payload, if it arrived compressed.
 */
function queueFrame (
  connection: InboundOwner, frame: string | Buffer, bytes: number, deflated: Buffer | undefined
): void {
  const { askedQuestions: questions, route } = connection
  const compressed = deflated && compressIfFull(connection, frame, bytes, deflated)
  // A compressed batch is split early only if it may hold a message that cannot wait, so that
  // other routes call `decodeAll` once.
  const mustSplit = (route.hasBatchingCodec && compressed === undefined) ||
    questions?.mayBeAnswer(frame) === true ||
    (takesControlsEarly(connection) && (route.hasBatchingCodec || mayBeControl(frame, bytes)))
  // A frame that cannot be split is queued as it is, so that its problem is reported in its turn.
  const parts = mustSplit ? route.split(frame) : undefined
  if (parts === undefined) return post(connection, compressed ?? frame, bytes)

  const others = parts.filter(({ message }) => questions?.takeAnswer(message) !== true)
  if (others.length === 0) connection.receipts?.answered()
  const postsParts = route.hasBatchingCodec && compressed === undefined
  for (const part of others) {
    if (takeControl(connection, part.message) && others.length === 1) return
    if (postsParts) post(connection, part, bytesOfPart(part, others, bytes))
  }
  if (postsParts || others.length === 0) return
  compressed?.keepOnly(others, parts)
  post(connection, compressed ?? frame, bytes)
}

/** Returns undefined unless the frame must wait in compressed form. */
function compressIfFull (
  connection: InboundOwner, frame: string | Buffer, bytes: number, deflated: Buffer
): CompressedFrame | undefined {
  const { mailbox } = connection
  if (!mailbox.full || mailbox.closed || deflated.length >= bytes) return undefined
  return new CompressedFrame(deflated, frame, isForLibrary(connection, frame, bytes))
}

/** The last message of a batch carries the frame's size, which is in memory until then. */
export function bytesOfPart (part: unknown, parts: readonly unknown[], bytes: number): number {
  return part === parts.at(-1) ? bytes : 0
}

function takesControlsEarly ({ mailbox, receipts, route }: InboundOwner): boolean {
  return route.hasProcedures && (mailbox.busy || mailbox.closed || receipts?.isHolding === true)
}

/** Returns true if the message has been handled, and need not be queued. */
function takeControl (connection: InboundOwner, message: unknown): boolean {
  return takesControlsEarly(connection) && connection.calls.takeEarly(message)
}

function post (connection: InboundOwner, input: unknown, bytes: number): void {
  const { mailbox, receipts, route } = connection
  const frame = receipts?.post()
  if (mailbox.closed) discardMessage(connection, input, bytes)
  else mailbox.post({ callback: route.firstCallback, bytes, input, frame })
}
