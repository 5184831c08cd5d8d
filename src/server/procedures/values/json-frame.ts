import { isDate } from 'node:util/types'
import type { WithDates } from '../../../wire/dates.ts'
import { compactIntegerKeys, copyFields } from '../../../wire/integer-keys.ts'
import { formatDate, hasBuiltInJson } from './iso-date.ts'

type Fields = Record<string, unknown>
type DateTree = NonNullable<WithDates['$dates']>

/** Deeper values, and so cycles, take the general path, which reports them. */
const MAX_DEPTH = 64

/**
 * The fast path for a frame of plain data: primitives, arrays, object literals and valid dates.
 *
 * Returns a frame that needs no further check, and that `JSON.stringify` writes exactly like
 * `markDates(frame, true)`. Its dates are already strings, because `Date.prototype.toJSON` takes
 * three times as long as the rest of a typical row.
 *
 * Returns undefined as soon as it finds anything else. The general path, `markDates` and then the
 * codec, decides whether such a frame can be sent, and words the error.
 */
export function toJsonFrame (frame: object): object | undefined {
  const walk = new Walk()
  const converted = walk.convert(frame, 0) as WithDates | undefined
  // A frame with marks is a copy.
  if (converted !== undefined && typeof walk.marks === 'object') converted.$dates = walk.marks
  return converted
}

/** Visits each value once, and copies only the arrays and objects that lead to a date. */
class Walk {
  /** What the last `convert` has found: 1 for a date, or the marks inside an array or object. */
  marks: 1 | DateTree | undefined

  /** Returns the value with strings for its dates, or undefined if it is not plain data. */
  convert (value: object, depth: number): unknown {
    if (depth > MAX_DEPTH) return undefined
    const prototype: unknown = Object.getPrototypeOf(value)
    if (prototype === Date.prototype) return this.#convertDate(value)
    if ((value as Fields).toJSON !== undefined) return undefined
    if (Array.isArray(value)) {
      return prototype === Array.prototype ? this.#convertArray(value, depth) : undefined
    }
    const isPlain = prototype === Object.prototype || prototype === null
    return isPlain ? this.#convertObject(value as Fields, depth) : undefined
  }

  #convertDate (value: object): string | undefined {
    if (!isDate(value) || !hasBuiltInJson(value)) return undefined
    this.marks = 1
    return formatDate(value)
  }

  #convertArray (items: unknown[], depth: number): unknown[] | undefined {
    let copy = items
    let tree: DateTree | undefined
    for (let i = 0; i < items.length; i++) {
      const item = items[i]
      if (typeof item !== 'object' || item === null) {
        if (item === undefined || !isPlainPrimitive(item)) return undefined
        continue
      }
      const converted = this.convert(item, depth + 1)
      if (converted === undefined) return undefined
      if (this.marks === undefined) continue
      tree ??= {}
      tree[i] = this.marks
      if (copy === items) copy = items.slice()
      copy[i] = converted
    }
    this.marks = tree
    return copy
  }

  #convertObject (object: Fields, depth: number): Fields | undefined {
    let copy = object
    let tree: DateTree | undefined
    for (const key of Object.keys(object)) {
      const child = object[key]
      if (typeof child !== 'object' || child === null) {
        if (!isPlainPrimitive(child)) return undefined
        continue
      }
      const converted = this.convert(child, depth + 1)
      if (converted === undefined) return undefined
      if (this.marks === undefined || key === '__proto__') continue
      tree ??= {}
      tree[key] = this.marks
      if (copy === object) copy = copyFields(object)
      copy[key] = converted
    }
    if (tree !== undefined) compactIntegerKeys(tree)
    this.marks = tree
    return copy
  }
}

/** True for a value other than an object that the general path would not report in a property. */
function isPlainPrimitive (value: unknown): boolean {
  if (typeof value === 'number') return Number.isFinite(value)
  return typeof value !== 'function' && typeof value !== 'symbol' && typeof value !== 'bigint'
}
