import type { ByteQueue } from './byte-queue.ts'

/* The frames of RFC 6455 §5.2, as far as this library's server uses them: it never fragments. */

export const TEXT = 0x1
export const BINARY = 0x2
export const CLOSE = 0x8
export const PING = 0x9
export const PONG = 0xa

const FIN = 0x80
const MASKED = 0x80
const OPCODE_BITS = 0x0f
/** The values of the length field which say that the length follows in 2 or in 8 bytes. */
const LENGTH_IN_2_BYTES = 126
const LENGTH_IN_8_BYTES = 127
const MAX_SERVER_HEADER_BYTES = 10
/** Masking keeps proxies from mistaking a frame for a request, which cannot happen in a body. */
const ZERO_MASK = [0, 0, 0, 0]

export interface Frame {
  readonly opcode: number
  readonly payload: Uint8Array<ArrayBuffer>
}

/** Builds the header of a client's frame. */
export function buildHeader (opcode: number, length: number): Uint8Array {
  return new Uint8Array([FIN | opcode, ...encodeLength(length), ...ZERO_MASK])
}

function encodeLength (length: number): number[] {
  if (length < LENGTH_IN_2_BYTES) return [MASKED | length]
  if (length <= 0xffff) return [MASKED | LENGTH_IN_2_BYTES, ...toBigEndian(length, 2)]
  return [MASKED | LENGTH_IN_8_BYTES, ...toBigEndian(length, 8)]
}

/** Removes the complete frames from the server's bytes. */
export function takeFrames (received: ByteQueue): Frame[] {
  const frames: Frame[] = []
  for (let frame = takeFrame(received); frame; frame = takeFrame(received)) frames.push(frame)
  return frames
}

/** Returns undefined while the first frame is incomplete. */
function takeFrame (received: ByteQueue): Frame | undefined {
  const header = received.peek(MAX_SERVER_HEADER_BYTES)
  const [first = 0, lengthField = 0] = header
  let headerBytes = 2
  let length = lengthField
  if (lengthField >= LENGTH_IN_2_BYTES) {
    headerBytes += lengthField === LENGTH_IN_2_BYTES ? 2 : 8
    length = fromBigEndian(header.subarray(2, headerBytes))
  }
  if (received.length < headerBytes + length) return undefined
  received.drop(headerBytes)
  const payload = received.peek(length)
  received.drop(length)
  return { opcode: first & OPCODE_BITS, payload }
}

export function toBigEndian (value: number, length: number): number[] {
  return Array.from({ length }, (_, at) => Math.floor(value / 256 ** (length - 1 - at)) % 256)
}

export function fromBigEndian (bytes: Uint8Array): number {
  return bytes.reduce((value, byte) => value * 256 + byte, 0)
}
