import { isDate } from 'node:util/types'
import type { MarkTree } from '../../wire/dates.ts'
import { compactIntegerKeys, copyFields } from '../../wire/integer-keys.ts'
import { isObject } from '../../wire/objects.ts'
import { classOf } from '../../wire/values.ts'
import { copyItems } from '../foreign-value.ts'
import { formatDate, hasBuiltInJson } from './iso-date.ts'

type Fields = Record<string, unknown>
type Key = string | number

/** Deeper values, and so cycles, are left to the caller, which reports them. */
export const MAX_DEPTH = 64

/** From this number of keys on, V8 usually stores an object as a hash table. */
export const MANY_KEYS = 128

const NINE = '9'.charCodeAt(0)

/** `markDates` has its own rules for these, even if they have a `toJSON`. */
const SPECIAL_CLASSES = new Set(['Date', 'Map', 'Set', 'ArrayBuffer'])

/**
 * Prepares one value for `JSON.stringify`, and checks it in the same walk.
 *
 * It applies each `toJSON` once, and turns dates into strings, because `Date.prototype.toJSON`
 * takes three times as long as the rest of a typical row. Only the arrays and objects that lead to
 * such a value are copied.
 */
export class JsonWalk {
  /**
   * False once it has met a value that JSON may lose. It leaves such a value as it is, and the
   * caller decides whether it can be sent, and words the error.
   */
  isComplete = true
  hasEmptyObject = false
  /** What the last `convert` has found: 1 for a date, or the marks inside an array or object. */
  marks: 1 | MarkTree | undefined
  readonly #marksDates: boolean
  /** Ends the walk, which would take exponential time in a cycle. */
  #isTooDeep = false

  /** @param marksDates True to collect the `marks` that `markDates` would put in `$dates`. */
  constructor (marksDates = false) {
    this.#marksDates = marksDates
  }

  /** Returns a value that `JSON.stringify` writes exactly like the given one. */
  convert (value: unknown, key: Key = '', depth = 0): unknown {
    this.marks = undefined
    if (!isObject(value)) return isJsonPrimitive(value) ? value : this.#skip(value)
    if (depth > MAX_DEPTH) this.#isTooDeep = true
    if (this.#isTooDeep) return this.#skip(value)
    const prototype: unknown = Object.getPrototypeOf(value)
    if (prototype === Date.prototype) return this.#convertDate(value) ?? this.#skip(value)
    const { toJSON } = value
    if (typeof toJSON === 'function') {
      if (isSpecial(value)) return this.#skip(value)
      return this.#convertJsonForm(toJSON.call(value, String(key)), depth)
    }
    if (Array.isArray(value)) return this.#convertArray(value, depth)
    const hasOnlyFields = prototype === Object.prototype || classOf(value) === 'Object'
    return hasOnlyFields ? this.#convertObject(value, depth) : this.#skip(value)
  }

  #skip (value: unknown): unknown {
    this.isComplete = false
    return value
  }

  #convertDate (value: object): string | undefined {
    if (!isDate(value) || !hasBuiltInJson(value)) return undefined
    if (this.#marksDates) this.marks = 1
    return formatDate(value)
  }

  #convertJsonForm (json: unknown, depth: number): unknown {
    const isFinal = isObject(json) ? typeof json.toJSON !== 'function' : isJsonPrimitive(json)
    // `JSON.stringify` does not apply the `toJSON` of a result, so that needs a stand-in.
    return isFinal ? this.convert(json, '', depth) : this.#skip({ toJSON: () => json })
  }

  #convertArray (items: unknown[], depth: number): unknown[] {
    let copy = items
    let tree: MarkTree | undefined
    for (let i = 0; i < items.length; i++) {
      const item = items[i]
      if (typeof item === 'string' || Number.isFinite(item)) continue
      const converted = this.convert(item, i, depth + 1)
      if (Object.is(converted, item)) continue
      if (copy === items) copy = copyItems(items)
      copy[i] = converted
      if (this.marks !== undefined) (tree ??= {})[i] = this.marks
    }
    this.marks = tree
    return copy
  }

  #convertObject (object: Fields, depth: number): Fields {
    let copy = object
    let tree: MarkTree | undefined
    const keys = Object.keys(object)
    if (keys.length === 0) this.hasEmptyObject = true
    for (const key of keys) {
      const field = object[key]
      if (field === undefined || isJsonPrimitive(field)) continue
      const converted = this.convert(field, key, depth + 1)
      if (Object.is(converted, field)) continue
      if (copy === object) copy = copyObject(object, keys)
      copy[key] = converted
      if (this.marks !== undefined && key !== '__proto__') (tree ??= {})[key] = this.marks
    }
    if (tree !== undefined) compactIntegerKeys(tree)
    this.marks = tree
    return copy
  }
}

/**
 * True if a value survives JSON.stringify unchanged.
 *
 * @param levels A deeper value is not plain. Without this limit, a cycle throws a RangeError.
 * @param allowsKeys A further condition for each object.
 */
export function isPlainJson (
  value: unknown, levels = Infinity, allowsKeys?: (keys: readonly string[]) => boolean
): boolean {
  if (!isObject(value)) return isJsonPrimitive(value) && !Object.is(value, -0)
  if (levels === 0 || typeof value.toJSON === 'function') return false
  if (Array.isArray(value)) {
    // Not `every`, which skips holes.
    for (let i = 0; i < value.length; i++) {
      if (!isPlainJson(value[i], levels - 1, allowsKeys)) return false
    }
    return true
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return false
  const keys = Object.keys(value)
  if (allowsKeys?.(keys) === false) return false
  for (const key of keys) {
    const field = value[key]
    if (typeof field !== 'string' && !isPlainJson(field, levels - 1, allowsKeys)) return false
  }
  return true
}

/** False if V8 may store an object with these keys as a hash table or with elements. */
export function hasFastKeys (keys: readonly string[]): boolean {
  // Integer keys come first.
  return keys.length < MANY_KEYS && !isIntegerKey(keys[0] ?? '')
}

export function isIntegerKey (key: string): boolean {
  return key.charCodeAt(0) <= NINE && /^\d+$/.test(key)
}

/** The spread of a hash table would take three times as long as its encoding. */
function copyObject (object: Fields, keys: readonly string[]): Fields {
  if (keys.length < MANY_KEYS) return copyFields(object)
  const table = Object.create(null) as Fields
  for (const key of keys) table[key] = object[key]
  return table
}

function isJsonPrimitive (value: unknown): boolean {
  if (typeof value === 'number') return Number.isFinite(value)
  return typeof value === 'string' || typeof value === 'boolean' || value === null
}

function isSpecial (value: object): boolean {
  return value instanceof Date || ArrayBuffer.isView(value) || SPECIAL_CLASSES.has(classOf(value))
}
