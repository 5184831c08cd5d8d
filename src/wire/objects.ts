/** True for any object, including an array. */
export function isObject (value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}

/** Like `Object.keys`, but returns the indexes of an array as numbers, which is faster. */
export function keysOf (value: object): Iterable<string | number> {
  return Array.isArray(value) ? value.keys() : Object.keys(value)
}

/** True for an object that is not an array. */
export function isRecord (value: unknown): value is Readonly<Record<string, unknown>> {
  return isObject(value) && !Array.isArray(value)
}
