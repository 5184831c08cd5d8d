import { isAnyArrayBuffer, isDate, isMap, isProxy, isSet } from 'node:util/types'

/* The approximate sizes in V8, without pointer compression. */

/** A property or an element, excluding what it refers to. */
const BYTES_PER_VALUE = 16
/** An empty object or array. */
const BYTES_PER_OBJECT = 48
/** The header of a string. */
const BYTES_PER_STRING = 16
/** A date, a typed array, a map or a set, in addition to that of an object. */
const BYTES_PER_BUILT_IN = 128
/** V8 stops sharing hidden classes once a client has sent about 1,500 different keys. */
const BYTES_PER_CLASS = 112
/** A key that needs a hidden class or a dictionary entry of its own. */
const BYTES_PER_KEY = 144
/** `JSON.parse` gives `{ "34": 0 }` an array of 35 elements. Sparser keys get a dictionary. */
const BYTES_PER_INTEGER_KEY = 288
/** `JSON.parse` makes a dictionary of an object with this many keys. */
const DICTIONARY_KEYS = 128

const TWO_BYTE_CHARACTER = /[\u0100-\uffff]/
const STARTS_WITH_DIGIT = /^\d/

/**
 * Estimates the memory that a value retains, up to `maxBytes`. Skips the objects in `counted`, and
 * adds the others to it. Runs no application code, so it cannot see private fields or closures.
 *
 * Keys count only with `shapes`, which collects the lists of keys that have been counted. Pass it
 * for a client's value: the app's own objects share a few hidden classes.
 */
export function estimateSize (
  root: unknown, counted: WeakSet<object> | Set<object>, maxBytes: number, shapes?: Set<string>
): number {
  const pending: object[] = []
  let bytes = 0
  /** Returns false once there is no need to go on. */
  const add = (value: unknown): boolean => {
    bytes += BYTES_PER_VALUE
    if (typeof value === 'string') bytes += sizeOfString(value)
    else if (typeof value === 'object' && value !== null && !counted.has(value)) {
      counted.add(value)
      pending.push(value)
      bytes += BYTES_PER_OBJECT
    }
    return bytes < maxBytes
  }
  add(root)
  for (let value = pending.pop(); value !== undefined && bytes < maxBytes; value = pending.pop()) {
    if (isProxy(value)) continue
    if (Array.isArray(value)) {
      for (let index = 0; index < value.length; index++) if (!add(readOwn(value, index))) break
      continue
    }
    const contents = Object.getPrototypeOf(value) === Object.prototype
      ? undefined
      : contentsOfBuiltIn(value)
    if (contents === undefined) {
      const keys = Object.keys(value)
      if (shapes !== undefined) bytes += sizeOfKeys(keys, shapes)
      for (const key of keys) if (!add(readOwn(value, key))) break
    } else {
      bytes += BYTES_PER_BUILT_IN + (isAnyArrayBuffer(value) ? value.byteLength : 0)
      for (const content of contents) if (!add(content)) break
    }
  }
  return Math.min(bytes, maxBytes)
}

function sizeOfString (text: string): number {
  return BYTES_PER_STRING + text.length * (TWO_BYTE_CHARACTER.test(text) ? 2 : 1)
}

/** Reads a property without calling its getter. */
function readOwn (value: object, key: string | number): unknown {
  return Object.getOwnPropertyDescriptor(value, key)?.value
}

/** Returns undefined for an ordinary object. */
function contentsOfBuiltIn (value: object): Iterable<unknown> | undefined {
  // A view retains its whole buffer, however small the view is.
  if (ArrayBuffer.isView(value)) return [value.buffer]
  if (isMap(value)) return keysAndValuesOf(value)
  if (isSet(value)) return Set.prototype.values.call(value)
  return isAnyArrayBuffer(value) || isDate(value) ? [] : undefined
}

function * keysAndValuesOf (map: object): Generator<unknown> {
  yield * Map.prototype.keys.call(map)
  yield * Map.prototype.values.call(map)
}

/** Objects with the same keys share them, except for dictionaries. Integer keys come first. */
function sizeOfKeys (keys: readonly string[], shapes: Set<string>): number {
  const [first] = keys
  if (first === undefined) return 0
  const shape = keys.join()
  const hasIntegerKeys = STARTS_WITH_DIGIT.test(first)
  if (shapes.has(shape) && !hasIntegerKeys && keys.length < DICTIONARY_KEYS) return BYTES_PER_CLASS
  shapes.add(shape)
  const bytesPerKey = hasIntegerKeys ? BYTES_PER_INTEGER_KEY : BYTES_PER_KEY
  return keys.length * bytesPerKey + sizeOfString(shape)
}
