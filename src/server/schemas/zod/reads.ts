import { isRecord } from '../../../wire/objects.ts'
import { readsFor } from '../limits/budget.ts'
import type { ZodDefinition } from './zod.ts'

/** zod keeps about 400 bytes for each attempt, until the parse ends. */
const READS_PER_OBJECT = 3
/** Passing over a key costs far less than trying a schema. */
const KEYS_PER_READ = 8

/** The reads that it costs to parse a value with a container, without the containers inside it. */
export function readsOf (def: ZodDefinition, value: unknown): number {
  if (def.type === 'array' || def.type === 'tuple') return Array.isArray(value) ? sum(value) : 0
  if (!isRecord(value)) return 0
  if (def.type === 'object') return readsOfObject(def, value)
  if (value instanceof Set) return sum(value)
  if (value instanceof Map) return sum(value.keys()) + sum(value.values())
  return def.type === 'record' ? sum(Object.keys(value)) + sum(Object.values(value)) : 0
}

/** The schema limits the number of its declared fields, so only their length counts. */
function readsOfObject (def: ZodDefinition, value: Readonly<Record<string, unknown>>): number {
  let reads = READS_PER_OBJECT
  for (const key of Object.keys(def.catchall === undefined ? def.shape as object : value)) {
    reads += readsFor(value[key]) - 1
    if (def.catchall !== undefined) reads += 1 / KEYS_PER_READ
  }
  return reads
}

function sum (values: Iterable<unknown>): number {
  let reads = 0
  for (const value of values) reads += readsFor(value)
  return reads
}
