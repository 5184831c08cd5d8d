/**
 * `required` is the number of the latest earlier heartbeat that was sent next to a publication, or
 * 0. A receiver that lacks that one may lack the publication too.
 */
export type Numbers = readonly [number: number, required: number, requiredAgeMs: number]

/** The field `seq` of a heartbeat. An array, because every node sends it each second. */
export type Sequence = readonly [...Numbers, activeNodes: number]

export function isSequence (value: unknown): value is Sequence {
  return Array.isArray(value) && value.length >= 4 &&
    value.every((count: unknown) => Number.isSafeInteger(count))
}
