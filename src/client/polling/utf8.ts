/*
 * React Native has no `TextDecoder` before 0.85, and no `TextEncoder` before 0.74. Percent-encoding
 * converts UTF-8 too, more slowly.
 */

const REPLACEMENT_CHARACTER = '\ufffd'
const LONE_SURROGATES = /[\ud800-\udfff]/gu

let encoder: InstanceType<typeof TextEncoder> | undefined
let decoder: InstanceType<typeof TextDecoder> | undefined

export function encodeUtf8 (text: string): Uint8Array {
  if (typeof TextEncoder === 'function') return (encoder ??= new TextEncoder()).encode(text)
  return percentDecode(encodeURIComponent(text.replace(LONE_SURROGATES, REPLACEMENT_CHARACTER)))
}

/** Returns the bytes of a part of a URL. A `%` without two hex digits stands for itself. */
export function percentDecode (text: string): Uint8Array {
  const bytes = (text.match(/%[\da-f]{2}|./gisu) ?? []).flatMap((part) => {
    if (part.length === 3) return parseInt(part.slice(1), 16)
    return part < '\x80' ? part.charCodeAt(0) : [...encodeUtf8(part)]
  })
  return new Uint8Array(bytes)
}

export function decodeUtf8 (bytes: Uint8Array): string {
  if (typeof TextDecoder === 'function') {
    return (decoder ??= new TextDecoder('utf-8', { ignoreBOM: true })).decode(bytes)
  }
  const latin1 = Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')
  return latin1.replace(/[\x80-\xff]+/g, (run) => {
    try {
      return decodeURIComponent(run.replace(/./gs, (byte) => `%${byte.charCodeAt(0).toString(16)}`))
    } catch {
      return REPLACEMENT_CHARACTER
    }
  })
}
