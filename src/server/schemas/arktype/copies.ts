import { isPlainObject } from '../../foreign-value.ts'
import { sizeOf } from '../limits/size.ts'
import type { Result } from '../standard-schema.ts'

/*
 * V8 gives a copy of `{ "1000": 0 }` an array of 12 kB. ArkType makes all its copies in one call of
 * compiled code, so they cannot be compacted in time. Their size is estimated beforehand instead.
 */

const MIN_BYTES = 64 * 1024 * 1024
const BYTES_PER_BYTE = 64

/** Looking for cycles would take longer than validating a small message. */
const MAX_UNTRACKED = 100

// How V8 grows the array, and when it changes to a hash table.
const BYTES_PER_SLOT = 8
const GROWTH = 1.5
const MAX_GAP = 1024
const MAX_SPARSE_SLOTS = 5000

export const TOO_MANY_INTEGER_KEYS: Result = {
  issues: [{ message: 'has too many objects with integer keys: use arrays, or prefix the keys' }]
}

/** True if the copies of a value's objects may take this much for their integer keys. */
export function mayTake (bytes: number, value: unknown): boolean {
  return bytes <= MIN_BYTES || bytes <= BYTES_PER_BYTE * sizeOf(value)
}

/** Adds up `integerKeyBytes` for a received value, which may have cycles. */
export function allIntegerKeyBytes (message: unknown): number {
  let bytes = 0
  let seen: Set<unknown> | undefined
  const queue = [message]
  // The loop also visits the values that it adds.
  for (const value of queue) {
    if (queue.length > MAX_UNTRACKED) {
      if ((seen ??= new Set()).has(value)) continue
      seen.add(value)
    }
    if (Array.isArray(value)) {
      for (const item of value) if (typeof item === 'object') queue.push(item)
    } else if (isPlainObject(value)) {
      bytes += integerKeyBytes(value)
      for (const key in value) if (typeof value[key] === 'object') queue.push(value[key])
    }
  }
  return bytes
}

/** The size of the array that a copy of an object gets, unless it has enough keys to fill it. */
export function integerKeyBytes (object: object): number {
  let slots = 0
  // Integer keys come first, in ascending order.
  for (const key in object) {
    if (!(key >= '0' && key < ':')) break
    const index = Number(key)
    if (index - slots >= MAX_GAP) return 0
    if (index >= slots) slots = GROWTH * (index + 1)
  }
  return BYTES_PER_SLOT * Math.min(slots, MAX_SPARSE_SLOTS)
}
