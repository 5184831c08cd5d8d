import { isAscii } from 'node:buffer'
import http from 'node:http'

/** Bun 1.5 and Deno 2.8 lack this function, and so does @types/node 26.6. */
const runtime = http as { websocketUnmask?: (payload: Uint8Array, key: Uint8Array) => void }

/** From this length on, Node's function is faster than `unmaskWordwise`, despite the call. */
const MIN_NATIVE_BYTES = 512
/** From this length on, unmasking 32-bit words is faster despite the cost of creating a view. */
const MIN_WORDWISE_BYTES = 96

/** Scratch space for a masking key, as bytes and as a word in the byte order of this machine. */
const maskBytes = new Uint8Array(4)
const maskWord = new Int32Array(maskBytes.buffer)

/**
 * Unmasks `bytes[from, to)` in place (RFC 6455 §5.3). Calling it again restores the masked bytes.
 * Returns true if the result is ASCII, which lets the caller skip UTF-8 validation.
 *
 * The four bytes of the masking key are at `key[keyAt]`, by default just before the payload.
 */
export function unmask (
  bytes: Buffer, from: number, to: number, key = bytes, keyAt = from - 4
): boolean {
  if (to - from < MIN_WORDWISE_BYTES) return unmaskBytes(bytes, from, to, key, keyAt) < 0x80
  if (to - from < MIN_NATIVE_BYTES || runtime.websocketUnmask === undefined) {
    return unmaskWordwise(bytes, from, to, key, keyAt)
  }
  for (let i = 0; i < 4; i++) maskBytes[i] = key[keyAt + i] as number
  const payload = new Uint8Array(bytes.buffer, bytes.byteOffset + from, to - from)
  runtime.websocketUnmask(payload, maskBytes)
  return isAscii(payload)
}

/** Like `unmask`, in 32-bit words. */
function unmaskWordwise (
  bytes: Buffer, from: number, to: number, key: Buffer, keyAt: number
): boolean {
  // An Int32Array must be aligned, and is unmasked in blocks of 16 bytes. The bytes before
  // `aligned` and from `tailAt` on are unmasked one by one.
  const aligned = from + (-(bytes.byteOffset + from) & 3)
  const tailAt = to - ((to - aligned) & 15)
  // The key repeats every four bytes. Rotate it to match the first aligned byte.
  for (let i = 0; i < 4; i++) maskBytes[i] = key[keyAt + ((aligned - from + i) & 3)] as number
  const wordBits = unmaskWords(
    new Int32Array(bytes.buffer, bytes.byteOffset + aligned, (tailAt - aligned) >>> 2),
    maskWord[0] as number
  )
  let edgeBits = 0
  for (let i = from; i < aligned; i++) {
    edgeBits |= bytes[i] = (bytes[i] as number) ^ (key[keyAt + ((i - from) & 3)] as number)
  }
  for (let i = tailAt; i < to; i++) {
    edgeBits |= bytes[i] = (bytes[i] as number) ^ (key[keyAt + ((i - from) & 3)] as number)
  }
  return (wordBits & 0x80808080) === 0 && edgeBits < 0x80
}

/** Returns the bitwise OR of all unmasked bytes. */
function unmaskBytes (bytes: Buffer, from: number, to: number, key: Buffer, keyAt: number): number {
  const a = key[keyAt] as number
  const b = key[keyAt + 1] as number
  const c = key[keyAt + 2] as number
  const d = key[keyAt + 3] as number
  let seenBits = 0
  let i = from
  for (const last = to - 3; i < last; i += 4) {
    seenBits |= (bytes[i] = (bytes[i] as number) ^ a) |
      (bytes[i + 1] = (bytes[i + 1] as number) ^ b) |
      (bytes[i + 2] = (bytes[i + 2] as number) ^ c) |
      (bytes[i + 3] = (bytes[i + 3] as number) ^ d)
  }
  if (i < to) seenBits |= (bytes[i] = (bytes[i] as number) ^ a)
  if (i + 1 < to) seenBits |= (bytes[i + 1] = (bytes[i + 1] as number) ^ b)
  if (i + 2 < to) seenBits |= (bytes[i + 2] = (bytes[i + 2] as number) ^ c)
  return seenBits
}

/** Returns the bitwise OR of all unmasked words. Their number must be a multiple of four. */
function unmaskWords (words: Int32Array, mask: number): number {
  const { length } = words
  let seenBits = 0
  for (let i = 0; i < length; i += 4) {
    seenBits |= (words[i] = (words[i] as number) ^ mask) |
      (words[i + 1] = (words[i + 1] as number) ^ mask) |
      (words[i + 2] = (words[i + 2] as number) ^ mask) |
      (words[i + 3] = (words[i + 3] as number) ^ mask)
  }
  return seenBits
}
