import { isUtf8 } from 'node:buffer'
import { closeCodes, isSendableCode } from '../../wire/close-codes.ts'
import { MAX_CONTROL_FRAME_BYTES } from '../../wire/frame.ts'
import { FIRST_BYTES, MASK_BIT } from './frame-header.ts'

/** The content of a close frame. */
export interface ClosePayload {
  /** The close code, or 1005 if the frame had none. */
  readonly code: number
  readonly reason: string
}

/** Describes why a close frame is invalid, and which close code to respond with. */
export class InvalidClosePayload {
  readonly code: number
  readonly problem: string

  constructor (code: number, problem: string) {
    this.code = code
    this.problem = problem
  }
}

/**
 * Parses the payload of a close frame (RFC 6455 §5.5.1, §7.4). The frame parser has already
 * rejected one-byte payloads.
 */
export function readClosePayload (payload: Buffer): ClosePayload | InvalidClosePayload {
  if (payload.length === 0) return { code: closeCodes.noCode, reason: '' }
  const code = payload.readUInt16BE()
  if (!isSendableCode(code)) {
    return new InvalidClosePayload(closeCodes.protocolError, `a close frame with the code ${code}`)
  }
  if (!isUtf8(payload.subarray(2))) {
    return new InvalidClosePayload(closeCodes.invalidPayload, 'a close reason that is not UTF-8')
  }
  return { code, reason: payload.toString('utf8', 2) }
}

/** Builds the payload of a close frame. The reason must be at most 123 bytes of UTF-8. */
export function buildClosePayload (code: number, reason: string): Buffer {
  const payload = Buffer.allocUnsafe(2 + Buffer.byteLength(reason))
  payload.writeUInt16BE(code)
  payload.write(reason, 2)
  return payload
}

/**
 * Whether bytes that cannot be parsed look as if they end with a client's close frame, which is the
 * last frame that it sends. About one in 500 random chunks does too.
 */
export function endsWithCloseFrame (bytes: Buffer): boolean {
  for (let length = 0; length <= MAX_CONTROL_FRAME_BYTES; length++) {
    // Two header bytes and the four-byte masking key.
    const at = bytes.length - length - 6
    if (bytes[at] === FIRST_BYTES.close && bytes[at + 1] === (MASK_BIT | length)) return true
  }
  return false
}
