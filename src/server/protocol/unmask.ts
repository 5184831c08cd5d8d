/** From this length on, unmasking 32-bit words is faster despite the cost of creating a view. */
const MIN_WORDWISE_BYTES = 96

/** Scratch space that converts four key bytes to a word in the byte order of this machine. */
const maskBytes = new Uint8Array(4)
const maskWord = new Int32Array(maskBytes.buffer)

/**
 * Unmasks `bytes[from, to)` in place (RFC 6455 §5.3). Calling it again restores the masked bytes.
 * Returns true if the result is ASCII, which lets the caller skip UTF-8 validation.
 *
 * `keyAt` is the offset of the masking key. It must lie a multiple of four bytes before `from`.
 */
export function unmask (bytes: Buffer, from: number, to: number, keyAt = from - 4): boolean {
  if (to - from < MIN_WORDWISE_BYTES) return unmaskBytes(bytes, from, to, keyAt) < 0x80
  // An Int32Array must be aligned, and is unmasked in blocks of 16 bytes. The bytes before
  // `aligned` and from `tailAt` on are unmasked one by one.
  const aligned = from + (-(bytes.byteOffset + from) & 3)
  const tailAt = to - ((to - aligned) & 15)
  // The key repeats every four bytes. Rotate it to match the first aligned byte.
  for (let i = 0; i < 4; i++) maskBytes[i] = bytes[keyAt + ((aligned - from + i) & 3)] as number
  const wordBits = unmaskWords(
    new Int32Array(bytes.buffer, bytes.byteOffset + aligned, (tailAt - aligned) >>> 2),
    maskWord[0] as number
  )
  let edgeBits = 0
  for (let i = from; i < aligned; i++) {
    edgeBits |= bytes[i] = (bytes[i] as number) ^ (bytes[keyAt + ((i - from) & 3)] as number)
  }
  for (let i = tailAt; i < to; i++) {
    edgeBits |= bytes[i] = (bytes[i] as number) ^ (bytes[keyAt + ((i - from) & 3)] as number)
  }
  return (wordBits & 0x80808080) === 0 && edgeBits < 0x80
}

/** Continues unmasking a payload that begins at `start` and is already unmasked up to `from`. */
export function unmaskRest (bytes: Buffer, start: number, from: number, to: number): void {
  const keyAt = start - 4
  let at = from
  for (; at < to && ((at - start) & 3) !== 0; at++) {
    bytes[at] = (bytes[at] as number) ^ (bytes[keyAt + ((at - start) & 3)] as number)
  }
  unmask(bytes, at, to, keyAt)
}

/** Returns the bitwise OR of all unmasked bytes. */
function unmaskBytes (bytes: Buffer, from: number, to: number, keyAt: number): number {
  const a = bytes[keyAt] as number
  const b = bytes[keyAt + 1] as number
  const c = bytes[keyAt + 2] as number
  const d = bytes[keyAt + 3] as number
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
