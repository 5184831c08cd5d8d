import type { AnyCodec } from '../../wire/codec.ts'
import type { RawMessage } from '../../wire/frame.ts'
import { ignoreRejection, isThenable } from '../foreign-value.ts'
import { rejectPromise } from '../schemas/check.ts'

/*
 * Limits the messages in one frame, because a queued message needs far more memory than its bytes
 * on the wire. Any frame may hold 16,384 messages, and a larger frame one per 64 bytes.
 */
const MESSAGES_IN_ANY_FRAME = 16_384
const BYTES_PER_MESSAGE = 64

/** One message of a frame, decoded but not yet validated. */
export class Part {
  readonly message: unknown
  readonly batch: Batch
  readonly index: number

  constructor (message: unknown, batch: Batch, index: number) {
    this.message = message
    this.batch = batch
    this.index = index
  }

  get frame (): string | Buffer { return this.batch.frame }
}

/** What the parts of a frame share. */
interface Batch {
  readonly frame: string | Buffer
  /** The messages of a second decoding. The reference is weak, because no limit counts them. */
  copies?: WeakRef<readonly unknown[]>
}

/**
 * Builds the function that decodes a frame before it enters the mailbox. That is needed to find
 * answers to `ws.ask`, and for codecs with `decodeAll`.
 *
 * The function returns undefined for an invalid frame. The caller then queues the frame as it is,
 * so that `decode.ts` reports the problem in mailbox order.
 */
export function buildSplit (
  codec: AnyCodec
): (frame: string | Buffer) => readonly Part[] | undefined {
  return (frame) => {
    if (codec.opcode !== undefined && codec.opcode !== opcodeOf(frame)) return undefined
    try {
      const messages = codec.decodeAll === undefined
        ? [codec.decode?.(frame as never)]
        : decodeAll(codec, frame)
      rejectPromise(messages, '`decodeAll` of the codec')
      if (!Array.isArray(messages)) return undefined
      const batch = { frame }
      return messages.map((message, index) => {
        // Validation reports a promise, but the connection may close before it gets that far.
        if (isThenable(message)) ignoreRejection(message)
        return new Part(message, batch, index)
      })
    } catch {
      return undefined
    }
  }
}

/**
 * Collects the result of the codec's `decodeAll` in an array. A result that is not iterable is
 * returned unchanged, for the caller to report. Throws when the frame has too many messages.
 */
export function decodeAll (codec: AnyCodec, frame: string | Buffer): unknown {
  const result = codec.decodeAll?.(frame as never) as unknown
  if (typeof result !== 'object' || result === null || !(Symbol.iterator in result)) return result
  const max = Math.max(MESSAGES_IN_ANY_FRAME, Math.floor(frame.length / BYTES_PER_MESSAGE))
  const messages: unknown[] = []
  for (const message of result as Iterable<unknown>) {
    if (messages.length === max) throw new RangeError(`more than ${max} messages in a frame`)
    messages.push(message)
  }
  return messages
}

export function opcodeOf (data: string | Buffer): RawMessage['opcode'] {
  return typeof data === 'string' ? 'text' : 'binary'
}
