/**
 * Returns a string that is the same for inputs with the same content, whatever the order of their
 * fields. It also covers the values that only a route with a codec accepts.
 */
export function keyOf (input: unknown): string {
  return JSON.stringify([input], (_name, value: unknown) => toComparable(value))
}

function toComparable (value: unknown): unknown {
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  if (value instanceof Map || value instanceof Set) return [...value]
  if (value instanceof ArrayBuffer) return [...new Uint8Array(value)]
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => a < b ? -1 : 1))
}
