import { compactIntegerKeys } from '../../../wire/integer-keys.ts'
import { isPlainObject } from '../../foreign-value.ts'

/*
 * V8 gives a copy of `{ "1000": 0 }` an array of 12 kB. ArkType and an intersection make all their
 * copies in one call, so those are estimated beforehand, and compacted afterwards.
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

// What a merge copies for the cost of one read.
const VALUES_PER_READ = 8
const BYTES_PER_READ = 1000

export const TOO_MANY_INTEGER_KEYS =
  'has too many objects with integer keys: use arrays, or prefix the keys'

/** True if the copies of a value's objects may take this much for their integer keys. */
export function mayTake (bytes: number, measureValue: () => number): boolean {
  return bytes <= MIN_BYTES || bytes <= BYTES_PER_BYTE * measureValue()
}

export function allIntegerKeyBytes (message: unknown): number {
  let bytes = 0
  forEachObject(message, (object) => { bytes += integerKeyBytes(object) })
  return bytes
}

/** A handler may keep the validated value, and the limits on inputs do not count these arrays. */
export function compactAll (message: unknown): void {
  forEachObject(message, compactIntegerKeys)
}

/** Compacts the parts of a result that no earlier merge has returned, and returns their reads. */
export function compactMerged (output: unknown, known: Set<object>): number {
  let reads = 0
  const queue = [output]
  // The loop also visits the values that it adds.
  for (const part of queue) {
    if (!(Array.isArray(part) || isPlainObject(part)) || known.has(part)) continue
    known.add(part)
    const values: unknown[] = Object.values(part)
    for (const value of values) if (typeof value === 'object') queue.push(value)
    reads += 1 + values.length / VALUES_PER_READ
    if (Array.isArray(part)) continue
    reads += integerKeyBytes(part) / BYTES_PER_READ
    compactIntegerKeys(part)
  }
  return reads
}

/** Visits the plain objects of a value, which may have cycles. */
function forEachObject (message: unknown, visit: (object: object) => void): void {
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
      visit(value)
      for (const key of Object.keys(value)) {
        const field = value[key]
        if (typeof field === 'object') queue.push(field)
      }
    }
  }
}

/** The size of the array that a copy of an object gets, unless it has enough keys to fill it. */
export function integerKeyBytes (object: object): number {
  let slots = 0
  // Integer keys come first, in ascending order.
  for (const key of Object.keys(object)) {
    if (!(key >= '0' && key < ':')) break
    const index = Number(key)
    if (index - slots >= MAX_GAP) return 0
    if (index >= slots) slots = GROWTH * (index + 1)
  }
  return BYTES_PER_SLOT * Math.min(slots, MAX_SPARSE_SLOTS)
}
