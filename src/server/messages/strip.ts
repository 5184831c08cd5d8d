import { isAnyArrayBuffer, isMap, isSet } from 'node:util/types'
import { toJson } from '../foreign-value.ts'
import { buildCheck, Mismatch } from './check.ts'
import type { MessageCompilers } from './compilers.ts'
import { buildSerialize } from './serialize.ts'

/**
 * Builds the function that applies a `send` schema for a codec other than JSON. It returns a copy
 * with only the declared properties, because the message belongs to the handler.
 *
 * For JSON Schema the message is serialized and parsed again, so that every codec strips exactly
 * what JSON does. Values that would not survive that round trip, such as bytes and bigints, are
 * then restored from the original.
 */
export function buildStrip (
  schema: object, compilers: MessageCompilers
): (message: unknown) => unknown {
  if (compilers.isJsonSchema(schema)) {
    const serialize = buildSerialize(schema, compilers)
    return (message) => restore(JSON.parse(serialize(withPlaceholders(message))), message)
  }
  const check = buildCheck(schema, compilers.validator)
  return (message) => {
    const stripped = check(message)
    if (stripped instanceof Mismatch) throw new TypeError(stripped.message)
    return stripped
  }
}

/** Replaces a value that JSON cannot represent. It is written as `true` if any value is allowed. */
const PLACEHOLDER = { toJSON: () => true }

/** Copies plain objects and arrays, replacing bytes, maps, sets and other buffers. */
function withPlaceholders (value: unknown): unknown {
  if (value instanceof Uint8Array) return 'bytes'
  if (needsPlaceholder(value)) return PLACEHOLDER
  if (Array.isArray(value)) return value.map(withPlaceholders)
  if (typeof value !== 'object' || value === null || !isPlainObject(value)) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, withPlaceholders(item)])
  )
}

function needsPlaceholder (value: unknown): boolean {
  return isMap(value) || isSet(value) || isAnyArrayBuffer(value) || ArrayBuffer.isView(value)
}

function isPlainObject (value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null
}

/** Puts the values that JSON has changed back into the parsed copy, in place. */
function restore (parsed: unknown, original: unknown): unknown {
  if (original instanceof Uint8Array) return original
  if (parsed === true && needsPlaceholder(original)) return original
  if (typeof original === 'bigint') return typeof parsed === 'number' ? original : parsed
  if (typeof original === 'number') {
    // JSON writes -0 as 0, and Infinity and NaN as null.
    const isSameNumber = parsed === original || (parsed === null && !Number.isFinite(original))
    return isSameNumber ? original : parsed
  }
  if (typeof parsed !== 'object' || parsed === null) return parsed
  if (typeof original !== 'object' || original === null) return parsed
  const copy = parsed as Record<string, unknown>
  const source = toJson(original) as Readonly<Record<string, unknown>>
  for (const key in copy) copy[key] = restore(copy[key], source[key])
  return copy
}
