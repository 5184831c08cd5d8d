import { isDeepStrictEqual } from 'node:util'
import { isPlainObject } from '../foreign-value.ts'

/*
 * An info does not say whether it was published in its schema's input form or its output form.
 * These functions compare an info before and after the schema's transforms, to find out whether it
 * needed them. A transform such as `cents / 100` leaves no evidence either way.
 */

type Predicate = (before: unknown, after: unknown) => boolean

/**
 * Whether a value has changed its type, for example from a string to a `Date`. Null and undefined
 * prove nothing: a transform that looks up a key returns them for its own output, too.
 */
export function hasConvertedValue (before: unknown, after: unknown): boolean {
  return somePair(before, after, (from, to) =>
    !isAbsent(from) && !isAbsent(to) && typeOf(from) !== typeOf(to))
}

export function hasAddedValue (before: unknown, after: unknown): boolean {
  return somePair(before, after, (from, to) => isAbsent(from) && !isAbsent(to))
}

export function hasRemovedField (before: unknown, after: unknown): boolean {
  return somePair(before, after, (from, to) =>
    isPlainObject(from) && isPlainObject(to) &&
    Object.keys(from).some((key) => !Object.hasOwn(to, key)))
}

/** Whether a value was replaced by another of the same type. */
export function hasReplacedValue (before: unknown, after: unknown): boolean {
  return somePair(before, after, (from, to) => typeOf(from) === typeOf(to) && isChanged(from, to))
}

/** Whether every remaining value is unchanged, apart from trimming and the case of letters. */
export function isOnlyNormalized (before: unknown, after: unknown): boolean {
  return !somePair(before, after, (from, to) => {
    if (typeof from !== 'string' || typeof to !== 'string') return isChanged(from, to)
    return ![from, from.trim()].some((text) => text.toLowerCase() === to.toLowerCase())
  })
}

/** Tests each value in `after`, including `after` itself, with its counterpart in `before`. */
function somePair (before: unknown, after: unknown, predicate: Predicate): boolean {
  if (before === after) return false
  if (predicate(before, after)) return true
  if (Array.isArray(before) && Array.isArray(after)) {
    return before.length === after.length &&
      after.some((item, index) => somePair(before[index], item, predicate))
  }
  return isPlainObject(before) && isPlainObject(after) &&
    Object.keys(after).some((key) => somePair(before[key], after[key], predicate))
}

/** Compares two values, except for the items and fields that `somePair` visits. */
function isChanged (from: unknown, to: unknown): boolean {
  if (Array.isArray(from) && Array.isArray(to)) return from.length !== to.length
  if (isPlainObject(from) && isPlainObject(to)) return false
  return !isDeepStrictEqual(from, to)
}

function isAbsent (value: unknown): boolean { return value === undefined || value === null }

/** Unlike `typeof`, this tells null, arrays, dates and other classes apart. */
function typeOf (value: unknown): unknown {
  if (isAbsent(value)) return value
  return isPlainObject(value) ? Object.prototype : Object.getPrototypeOf(value)
}
