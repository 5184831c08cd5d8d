import { randomBytes } from 'node:crypto'
import {
  FIN,
  FIRST_BYTES,
  MAX_HEADER_BYTES,
  OPCODES,
  writeHeader
} from '../server/protocol/frame-header.ts'
import { unmask } from '../server/protocol/unmask.ts'

export type FrameKind = keyof typeof FIRST_BYTES

/** A control frame, or a data message reassembled from its fragments. */
export interface WholeFrame {
  readonly kind: FrameKind
  readonly payload: Buffer
}

const MASK_BIT = 0x80
const MASK_BYTES = 4
const RESERVED_BITS = 0x70
const OPCODE_BITS = 0x0f

/** Builds a masked frame, as a client must send it (RFC 6455 §5.3). */
export function buildClientFrame (kind: FrameKind, payload: Uint8Array): Buffer {
  const frame = Buffer.alloc(MAX_HEADER_BYTES + MASK_BYTES + payload.length)
  const maskStart = writeHeader(frame, 0, FIRST_BYTES[kind], payload.length)
  frame[1] = (frame[1] as number) | MASK_BIT
  randomBytes(MASK_BYTES).copy(frame, maskStart)
  const start = maskStart + MASK_BYTES
  const end = start + payload.length
  frame.set(payload, start)
  // Masking and unmasking are the same operation.
  unmask(frame, start, end)
  return frame.subarray(0, end)
}

/**
 * Parses the frames that a server sends, without extensions. The parser in `server/protocol/`
 * cannot be reused, because it requires the masked frames of a client.
 */
export class ServerFrames {
  #bytes: Buffer = Buffer.alloc(0)
  #message: { readonly opcode: number, readonly fragments: Buffer[] } | undefined

  /** Returns the frames and messages that this chunk completes. Throws on a protocol violation. */
  push (chunk: Buffer): WholeFrame[] {
    this.#bytes = Buffer.concat([this.#bytes, chunk])
    const frames: WholeFrame[] = []
    for (let frame = this.#shift(); frame !== undefined; frame = this.#shift()) {
      const whole = this.#assemble(frame.first, frame.payload)
      if (whole !== undefined) frames.push(whole)
    }
    return frames
  }

  /** Removes the first frame from the buffer, if it is complete (RFC 6455 §5.2). */
  #shift (): { first: number, payload: Buffer } | undefined {
    const bytes = this.#bytes
    if (bytes.length < 2) return
    const [first = 0, second = 0] = bytes
    if ((first & RESERVED_BITS) !== 0) throw new Error('a frame with a reserved bit')
    if (second >= MASK_BIT) throw new Error('a frame that is masked')
    let start = 2
    let length = second
    if (second === 126) {
      start = 4
      if (bytes.length < start) return
      length = bytes.readUInt16BE(2)
    } else if (second === 127) {
      start = 10
      if (bytes.length < start) return
      length = Number(bytes.readBigUInt64BE(2))
    }
    const end = start + length
    if (bytes.length < end) return
    this.#bytes = bytes.subarray(end)
    return { first, payload: bytes.subarray(start, end) }
  }

  #assemble (first: number, payload: Buffer): WholeFrame | undefined {
    const opcode = first & OPCODE_BITS
    if (opcode >= OPCODES.close) {
      if (payload.length > 125 || (first & FIN) === 0) {
        throw new Error('a control frame that is too long, or a fragment')
      }
      if (opcode === OPCODES.close && payload.length === 1) {
        throw new Error('a close frame with one byte')
      }
      return { kind: kindOf(opcode), payload }
    }
    // A continuation needs a message in progress, and a new message must not interrupt one.
    if ((opcode === OPCODES.continuation) === (this.#message === undefined)) {
      throw new Error('a fragment of no message')
    }
    this.#message ??= { opcode, fragments: [] }
    this.#message.fragments.push(payload)
    if ((first & FIN) === 0) return
    const { opcode: messageOpcode, fragments } = this.#message
    this.#message = undefined
    return { kind: kindOf(messageOpcode), payload: Buffer.concat(fragments) }
  }
}

function kindOf (opcode: number): FrameKind {
  const kind = (Object.keys(FIRST_BYTES) as FrameKind[]).find((name) => OPCODES[name] === opcode)
  if (kind === undefined) throw new Error(`a frame with the opcode ${opcode}`)
  return kind
}
