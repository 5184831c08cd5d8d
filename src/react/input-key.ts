/**
 * Returns a string that is the same for inputs with the same content, whatever the order of their
 * fields. It also covers the values that only a route with a codec accepts.
 *
 * Throws for a circular input, and what a getter or a `toJSON` of the input throws.
 */
export function keyOf (input: unknown): string {
  // `JSON.stringify` detects a cycle only if it gets the same copy again.
  const copies = new Map<object, object>()
  return JSON.stringify([input], function (this: Record<string, unknown>, name, value: unknown) {
    if (typeof value === 'bigint') return { $bigint: String(value) }
    // `toJSON` has turned an invalid date into null.
    if (value === null && this[name] instanceof Date) return 'Invalid Date'
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
    if (!copies.has(value)) copies.set(value, toComparable(value))
    return copies.get(value)
  })
}

/** A call that has failed for a set or a map must start over for an array of the same content. */
function toComparable (value: object): object {
  // By tag, because `instanceof` fails for the objects of another realm, as in Jest.
  const tag = Object.prototype.toString.call(value)
  if (tag === '[object Map]') return { $map: [...value as Map<unknown, unknown>] }
  if (tag === '[object Set]') return { $set: [...value as Set<unknown>] }
  if (tag === '[object ArrayBuffer]') return { $bytes: [...new Uint8Array(value as ArrayBuffer)] }
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => a < b ? -1 : 1))
}
