export interface FrameOptions {
  readonly fin?: boolean
  readonly rsv?: number
  readonly masked?: boolean
  /** Default: the mask of the examples in RFC 6455 §5.7. */
  readonly mask?: Uint8Array
  /** The size of the length field. The default and minimum is the smallest that fits. */
  readonly lengthBits?: 7 | 16 | 64
  /** The length to announce in the header, regardless of the payload. Default: the real length. */
  readonly length?: bigint
}

const MASK = Buffer.from([0x37, 0xfa, 0x21, 0x3d])

/** Builds a client frame, valid or not. */
export function frame (
  opcode: number,
  payload: string | Uint8Array = '',
  options: FrameOptions = {}
): Buffer {
  const { fin = true, rsv = 0, masked = true, mask = MASK, lengthBits = 7 } = options
  const data = Buffer.from(payload as Uint8Array)
  const length = options.length ?? BigInt(data.length)
  const bits = Math.max(lengthBits, length < 126n ? 7 : length < 65_536n ? 16 : 64)
  const head = Buffer.alloc(bits === 7 ? 2 : bits === 16 ? 4 : 10)
  head[0] = (fin ? 0x80 : 0) | (rsv << 4) | opcode
  head[1] = (masked ? 0x80 : 0) | (bits === 7 ? Number(length) : bits === 16 ? 126 : 127)
  if (bits === 16) head.writeUInt16BE(Number(length), 2)
  if (bits === 64) head.writeBigUInt64BE(length, 2)
  if (!masked) return Buffer.concat([head, data])
  for (let i = 0; i < data.length; i++) data[i] = (data[i] as number) ^ (mask[i & 3] as number)
  return Buffer.concat([head, mask, data])
}

export function text (payload: string): Buffer {
  return frame(1, payload)
}

export function binary (payload: Uint8Array): Buffer {
  return frame(2, payload)
}

export function closeFrame (code?: number, reason: string | Uint8Array = ''): Buffer {
  if (code === undefined) return frame(8)
  const bytes = Buffer.from([code >> 8, code & 0xff])
  return frame(8, Buffer.concat([bytes, Buffer.from(reason as Uint8Array)]))
}

export interface ServerFrame {
  readonly opcode: number
  readonly fin: boolean
  readonly masked: boolean
  readonly compressed: boolean
  readonly payload: Buffer
  readonly size: number
}

/** Parses the frame at an offset. If it is incomplete, returns the number of bytes needed. */
export function readFrame (bytes: Buffer, at = 0): ServerFrame | number {
  if (bytes.length - at < 2) return 2
  const [first = 0, second = 0] = bytes.subarray(at, at + 2)
  const short = second & 0x7f
  const head = short < 126 ? 2 : short === 126 ? 4 : 10
  if (bytes.length - at < head) return head
  const length =
    head === 2
      ? short
      : head === 4 ? bytes.readUInt16BE(at + 2) : Number(bytes.readBigUInt64BE(at + 2))
  const size = head + length
  if (bytes.length - at < size) return size
  return {
    opcode: first & 0x0f,
    fin: (first & 0x80) !== 0,
    masked: (second & 0x80) !== 0,
    compressed: (first & 0x40) !== 0,
    payload: bytes.subarray(at + head, at + size),
    size
  }
}

/** Whether the text in these client frames has an invalid byte. The last frame may be truncated. */
export function hasInvalidText (bytes: Buffer): boolean {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  let isText = false
  for (const { opcode, payload } of readClientFrames(bytes)) {
    if (opcode === 1 || opcode === 2) isText = opcode === 1
    if (!isText || opcode > 2) continue
    try {
      decoder.decode(payload, { stream: true })
    } catch {
      return true
    }
  }
  return false
}

/** Yields the unmasked payload of each frame, or as much of it as the bytes contain. */
function * readClientFrames (bytes: Buffer): Generator<{ opcode: number, payload: Uint8Array }> {
  for (let rest = bytes; rest.length >= 2;) {
    const short = rest.readUInt8(1) & 0x7f
    const maskAt = short < 126 ? 2 : short === 126 ? 4 : 10
    const payloadAt = maskAt + 4
    if (rest.length < payloadAt) return
    let length = short
    if (short === 126) length = rest.readUInt16BE(2)
    if (short === 127) length = Number(rest.readBigUInt64BE(2))
    const mask = rest.subarray(maskAt, payloadAt)
    const masked = rest.subarray(payloadAt, payloadAt + length)
    const payload = masked.map((byte, i) => byte ^ mask.readUInt8(i & 3))
    yield { opcode: rest.readUInt8(0) & 0x0f, payload }
    rest = rest.subarray(payloadAt + length)
  }
}
