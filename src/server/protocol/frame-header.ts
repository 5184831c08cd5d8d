/** The opcodes of RFC 6455 §5.2. */
export const OPCODES = {
  continuation: 0,
  text: 1,
  binary: 2,
  close: 8,
  ping: 9,
  pong: 10
} as const

/** The bit that marks the last frame of a message. */
export const FIN = 0x80

/** The bit that marks a compressed message, on its first frame (RFC 7692 §6). */
export const RSV1 = 0x40

/** The bit of the second header byte that marks a masked frame, as all of a client's are. */
export const MASK_BIT = 0x80

/** The other bits of the second header byte: the length of the payload, or 126 or 127. */
export const LENGTH_BITS = 0x7f

/** The first header byte of an unfragmented frame of each type: FIN and the opcode. */
export const FIRST_BYTES = {
  text: FIN | OPCODES.text,
  binary: FIN | OPCODES.binary,
  close: FIN | OPCODES.close,
  ping: FIN | OPCODES.ping,
  pong: FIN | OPCODES.pong
} as const

/** The size of the longest unmasked header: two bytes plus a 64-bit length. */
export const MAX_HEADER_BYTES = 10

/** Returns the length of the header of an unmasked frame with a payload of this length. */
export function headerLength (payloadLength: number): number {
  if (payloadLength < 126) return 2
  return payloadLength < 65536 ? 4 : MAX_HEADER_BYTES
}

/** Writes the header of an unmasked frame (RFC 6455 §5.2). Returns the offset of the payload. */
export function writeHeader (bytes: Buffer, at: number, firstByte: number, length: number): number {
  bytes[at] = firstByte
  if (length < 126) {
    bytes[at + 1] = length
    return at + 2
  }
  if (length < 65536) {
    bytes[at + 1] = 126
    bytes[at + 2] = length >>> 8
    bytes[at + 3] = length & 255
    return at + 4
  }
  bytes[at + 1] = 127
  bytes.writeUIntBE(0, at + 2, 2)
  return bytes.writeUIntBE(length, at + 4, 6)
}

/** Returns an unmasked frame with a copy of the payload. */
export function buildFrame (firstByte: number, payload: string | Uint8Array): Buffer {
  const length = Buffer.byteLength(payload)
  // Unpooled, because a frame queued for a slow client would keep Node's whole buffer pool alive.
  const bytes = Buffer.allocUnsafeSlow(headerLength(length) + length)
  const payloadAt = writeHeader(bytes, 0, firstByte, length)
  if (typeof payload === 'string') bytes.write(payload, payloadAt)
  else bytes.set(payload, payloadAt)
  return bytes
}

/** Returns a view of the payload of a frame from `buildFrame`. */
export function payloadOf (frame: Buffer): Buffer {
  if (frame[1] === 127) return frame.subarray(MAX_HEADER_BYTES)
  return frame.subarray(frame[1] === 126 ? 4 : 2)
}
