/**
 * The paths of all keys so far. Nothing else tells the name of a procedure from a string input, and
 * a mark on the key itself would be lost when Vue or the application copies it.
 */
const paths = new Set<string>()

/** Returns the parts of the path, followed by the input. */
export function buildQueryKey (path: string, input: unknown): unknown[] {
  paths.add(path)
  const names = path.split('.')
  // `skipToken` has a key of its own, or it would show and disable the query without an input.
  if (typeof input === 'symbol') return [...names, '$skip']
  return input === undefined ? names : [...names, toHashable(input, new Map())]
}

/** Returns the number of names in a key, if it starts with a path that `buildQueryKey` has seen. */
export function findPathLength (key: readonly unknown[]): number | undefined {
  for (let length = key.length; length > 0; length--) {
    const names = key.slice(0, length)
    if (names.every((name) => typeof name === 'string') && paths.has(names.join('.'))) return length
  }
  return undefined
}

/**
 * Replaces sets, maps and bigints, because TanStack Query hashes a key as JSON. A value that
 * contains none is returned as it is. So is one with a `toJSON`, which some apps give to bigints.
 */
function toHashable (value: unknown, results: Map<object, unknown>): unknown {
  if (typeof (value as { toJSON?: unknown } | undefined)?.toJSON === 'function') return value
  if (typeof value === 'bigint') return { $bigint: String(value) }
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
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
