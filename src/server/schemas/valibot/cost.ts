import { isObject } from '../../../wire/objects.ts'
import { readsFor } from '../limits/budget.ts'
import type { Dataset, Part } from './parts.ts'

/** These list all keys of a value, even if they stop at the first. */
const LISTING = new Set(['record', 'loose_object', 'strict_object', 'object_with_rest'])
/** An async object also creates a promise for each of its other fields, even for a missing one. */
const FIELDS_PER_PENDING = 8

/** The reads of a container that has run, without those of the containers inside it. */
export function readsOf (part: Part, input: unknown, { value: output, issues }: Dataset): number {
  if (input instanceof Map || input instanceof Set) {
    return 1 + sumReads(input.keys()) + sumReads(input.values())
  }
  const fields = input as Readonly<Record<string, unknown>>
  // The output has the children that it has read, except for the one at which it has stopped.
  let reads = issues === undefined ? 0 : readsFor(issues.at(-1)?.path?.[0]?.value)
  if (Array.isArray(output)) {
    for (let index = 0; index < output.length; index++) reads += readsFor(fields[index])
  } else if (part.type === 'record') {
    // Its keys may be transformed.
    reads += sumReads(Object.values(fields))
  } else {
    for (const key of Object.keys(output as object)) reads += readsFor(fields[key])
  }
  if (!LISTING.has(part.type)) return Math.max(1, reads)
  return Math.max(1, reads, sumReads(Object.keys(fields)) - Object.keys(part.entries ?? {}).length)
}

function sumReads (values: Iterable<unknown>): number {
  let reads = 0
  for (const value of values) reads += readsFor(value)
  return reads
}

/** The pending steps for the items and fields that an async container starts together. */
export function pendingOf ({ type, entries }: Part, input: unknown): number {
  if (!isObject(input)) return 0
  if (input instanceof Map || input instanceof Set) return input.size
  if (entries === undefined) return Array.isArray(input) ? input.length : Object.keys(input).length
  const declared = Object.values(entries)
  const awaited = declared.filter((field) => field.async).length
  const fields = awaited + Math.floor((declared.length - awaited) / FIELDS_PER_PENDING)
  if (type !== 'object_with_rest') return fields
  return fields + Object.keys(input).filter((key) => !Object.hasOwn(entries, key)).length
}
