/** The keys that end with the name of a procedure. Nothing else tells it from a string input. */
const keysWithoutInput = new WeakSet<readonly unknown[]>()

/** Returns the parts of the path, followed by the input. */
export function buildQueryKey (path: string, input: unknown): unknown[] {
  const names = path.split('.')
  // `skipToken` has a key of its own, or it would show and disable the query without an input.
  if (typeof input === 'symbol') return [...names, '$skip']
  if (input !== undefined) return [...names, toHashable(input, new Map())]
  keysWithoutInput.add(names)
  return names
}

/** True for the very array that `buildQueryKey` has returned for a call without an input. */
export function hasNoInput (key: readonly unknown[]): boolean {
  return keysWithoutInput.has(key)
}

/**
 * Replaces sets, maps and bigints, because TanStack Query hashes a key as JSON. A value that
 * contains none is returned as it is.
 */
function toHashable (value: unknown, results: Map<object, unknown>): unknown {
  if (typeof value === 'bigint') return { $bigint: String(value) }
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
  if (typeof (value as { toJSON?: unknown }).toJSON === 'function') return value
  if (!results.has(value)) {
    // A cycle ends at this entry. The call reports it.
    results.set(value, value)
    results.set(value, convertChildren(value, (child) => toHashable(child, results)))
  }
  return results.get(value)
}

function convertChildren (value: object, convert: (child: unknown) => unknown): object {
  // By tag, because `instanceof` fails for the objects of another realm, as in Jest.
  const tag = Object.prototype.toString.call(value)
  if (tag === '[object Set]') return { $set: [...value as Set<unknown>].map(convert) }
  if (tag === '[object Map]') return { $map: [...value as Map<unknown, unknown>].map(convert) }

  const changes = Object.entries(value).flatMap(([name, child]) => {
    const converted = convert(child)
    return Object.is(converted, child) ? [] : [[name, converted] as const]
  })
  if (changes.length === 0) return value
  const copy = Array.isArray(value) ? [...value] : { ...value }
  return Object.assign(copy, Object.fromEntries(changes))
}
