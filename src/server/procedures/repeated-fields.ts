interface Hooks { readonly streamWrite?: (line: string) => string }

/** Where a pino logger keeps its option `hooks`, which `child` does not accept. */
const HOOKS = Symbol.for('pino.hooks')

/**
 * Makes a pino child and its descendants leave out one of these bindings wherever the app writes
 * the same key after it. pino would write both, which strict JSON readers reject. Other readers
 * take the last value, so they see no difference.
 */
export function omitRepeatedBindings (
  child: object, bindings: Readonly<Record<string, string>>
): void {
  const hooks = Reflect.get(child, HOOKS) as Hooks | undefined
  const streamWrite = (line: string): string => {
    const withoutRepeats = Object.entries(bindings).reduce(omitIfRepeated, line)
    return hooks?.streamWrite ? hooks.streamWrite(withoutRepeats) : withoutRepeats
  }
  Reflect.set(child, HOOKS, { ...hooks, streamWrite })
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
