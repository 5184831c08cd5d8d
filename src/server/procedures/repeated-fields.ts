type ToJson = (this: unknown, ...args: unknown[]) => string

/** The key of the method with which pino turns an entry into a line. Found at the first use. */
let toJsonKey: symbol | undefined

/**
 * Makes a pino child and its descendants leave out one of these bindings wherever the app writes
 * the same key after it. pino would write both, which strict JSON readers reject. Other readers
 * take the last value, so they see no difference.
 */
export function omitRepeatedBindings (
  child: object, bindings: Readonly<Record<string, string>>
): void {
  if (toJsonKey === undefined || !(toJsonKey in child)) toJsonKey = findToJsonKey(child)
  if (toJsonKey === undefined) return
  const toJson = Reflect.get(child, toJsonKey) as ToJson
  const withoutRepeats: ToJson = function (...args) {
    return Object.entries(bindings).reduce(omitIfRepeated, toJson.apply(this, args))
  }
  Reflect.set(child, toJsonKey, withoutRepeats)
}

function findToJsonKey (log: object | null): symbol | undefined {
  if (log === null) return undefined
  const keys = Object.getOwnPropertySymbols(log)
  return keys.find(({ description }) => description === 'pino.asJson') ??
    findToJsonKey(Object.getPrototypeOf(log) as object | null)
}

function omitIfRepeated (line: string, [key, value]: [string, string]): string {
  const binding = `,"${key}":${JSON.stringify(value)}`
  const start = line.indexOf(binding)
  if (start === -1) return line
  const rest = line.slice(start + binding.length)
  return hasField(rest, key) ? line.slice(0, start) + rest : line
}

/** `rest` is the end of a JSON object, from a comma on. The key may also be in a nested object. */
function hasField (rest: string, key: string): boolean {
  if (!rest.includes(`,"${key}":`)) return false
  try {
    return Object.hasOwn(JSON.parse(`{${rest.slice(1)}`) as object, key)
  } catch {
    // The same text was found inside an earlier binding, so the line stays as it is.
    return false
  }
}
