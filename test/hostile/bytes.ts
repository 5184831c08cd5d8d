import { constants, deflateRawSync } from 'node:zlib'
import { frame, type FrameOptions } from '../helpers/frames.ts'
import { randomFrom } from '../helpers/random.ts'

export { closeFrame as close, frame } from '../helpers/frames.ts'

export const CONTINUATION = 0
export const TEXT = 1
export const BINARY = 2
export const CLOSE = 8
export const PING = 9
export const PONG = 10

export const MIB = 1024 * 1024

export function text (payload: string | Uint8Array, options?: FrameOptions): Buffer {
  return frame(TEXT, payload, options)
}

/** Filler bytes. */
export const xs = (length: number): Buffer => Buffer.alloc(length, 'x')

/** Joins frames so that they are sent in one write. */
export const packet = (...frames: Uint8Array[]): Buffer => Buffer.concat(frames)

/** The first fragment of a message. */
export const begun = (payload: string | Uint8Array, opcode = TEXT): Buffer =>
  frame(opcode, payload, { fin: false })
/** A continuation fragment. */
export const part = (payload: string | Uint8Array, fin = false): Buffer =>
  frame(CONTINUATION, payload, { fin })

export function fragments (opcode: number, ...parts: ReadonlyArray<string | Uint8Array>): Buffer {
  return Buffer.concat(parts.map((part, i) =>
    frame(i === 0 ? opcode : CONTINUATION, part, { fin: i === parts.length - 1 })))
}

export function hex (digits: string): Buffer {
  return Buffer.from(digits.replaceAll(' ', ''), 'hex')
}

/** The payload of a compressed message (RFC 7692 §7.2.1). */
export function deflated (data: string | Uint8Array): Buffer {
  return deflateRawSync(data, { finishFlush: constants.Z_SYNC_FLUSH, level: 9 }).subarray(0, -4)
}

export function compressed (data: string | Uint8Array, options: FrameOptions = {}): Buffer {
  return text(deflated(data), { rsv: 4, ...options })
}

export function times (n: number, bytes: Uint8Array): Buffer {
  return Buffer.concat(Array.from({ length: n }, () => bytes))
}

export function noise (length: number, seed: number): Buffer {
  const random = randomFrom(seed)
  return Buffer.from(Array.from({ length }, () => random(256)))
}
