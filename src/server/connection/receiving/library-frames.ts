import { TEXT_PING } from '../../../wire/text-ping.ts'
import { CompressedFrame } from './compressed-frame.ts'
import type { PendingQuestions } from '../pending-questions.ts'
import type { ConnectionOptions, MessagePart, RouteContext } from '../ports.ts'

export interface Receiver {
  /** Undefined before the first `ws.ask`. */
  readonly askedQuestions: PendingQuestions | undefined
  readonly options: ConnectionOptions
  readonly route: RouteContext
  readonly messagesUnhandled: number
  readonly receipts: { readonly messagesToHandBack: number } | undefined
}

/** Above this many lost messages, a compressed batch counts as one: 64 KiB can hold 14 million. */
const MAX_EXACT_COUNT = 1_000_000

/** An `$ack` or a `$leave` holds a ref and a number. Larger frames are not decoded early. */
export const MAX_ACK_OR_LEAVE_BYTES = 512

const CONTROL_TEXT = /^\{\s*"\$(ack|leave)"/

/**
 * Returns how many messages the handler misses if `input` is discarded. That is a frame, possibly
 * compressed, or a message that a batching codec has taken out of one.
 */
export function countMessages (receiver: Receiver, input: unknown, bytes: number): number {
  if (!(input instanceof CompressedFrame)) return isForLibrary(receiver, input, bytes) ? 0 : 1
  if (!receiver.route.hasBatchingCodec) return input.isForLibrary ? 0 : 1
  const counted = receiver.messagesUnhandled + (receiver.receipts?.messagesToHandBack ?? 0)
  if (counted >= MAX_EXACT_COUNT) return 1
  // Only its codec knows how many messages a batch has.
  return input.unpack(receiver.route).filter((part) => !isForLibrary(receiver, part, bytes)).length
}

/**
 * Whether a message was meant for the library, so that its loss needs no report. A frame is not
 * decoded for this, because no code of the application may see it.
 */
export function isForLibrary (
  { askedQuestions, options, route }: Receiver, input: unknown, bytes: number
): boolean {
  const hasControls = route.hasProcedures
  if (typeof input === 'string') {
    const { receiptToken } = options
    if (input === TEXT_PING || (receiptToken !== undefined && input.startsWith(receiptToken))) {
      return true
    }
    const isAnswer = askedQuestions?.isMentionedIn(input) === true
    return isAnswer || (hasControls && CONTROL_TEXT.test(input))
  }
  if (!hasControls) return false
  if (Buffer.isBuffer(input)) return mayBeControl(input, bytes)
  return route.isControl((input as MessagePart).message)
}

/** Returns false if a frame certainly is no `$leave` or `$ack` that may bypass the mailbox. */
export function mayBeControl (frame: string | Buffer, bytes: number): boolean {
  return bytes <= MAX_ACK_OR_LEAVE_BYTES && (frame.includes('$leave') || frame.includes('$ack'))
}
