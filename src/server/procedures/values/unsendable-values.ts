import { compactIntegerKeys } from '../../../wire/integer-keys.ts'
import { FST_WEBSOCK_UNSENDABLE } from '../../errors.ts'
import { looksThenable, messageOf, toJson } from '../../foreign-value.ts'
import { findField, isContainer } from '../../values/lost-values.ts'

/** As in `markDates`, which reports what is deeper. */
const MAX_DEPTH = 1000

/** Adds the field to the error of a codec, if the frame has a value that explains it. */
export function explainUnsendable (error: unknown, frame: object, isJson: boolean): unknown {
  // The JSON codec names the field of any other value itself.
  const isUnsendable = (value: unknown, parent: unknown): boolean => isJson
    ? value === undefined && Array.isArray(parent)
    : typeof value === 'function' || typeof value === 'symbol'
  const field = findField(frame, '', isUnsendable)?.slice(1)
  if (field === undefined) return error
  const cause = error instanceof FST_WEBSOCK_UNSENDABLE ? error.cause : error
  const remedy = field.endsWith('/then') ? 'await the promise' : 'convert it, or leave it out'
  return new TypeError(`${messageOf(cause)}, at ${field}: ${remedy}`)
}

/**
 * Returns a copy of a result without its functions, and the field of the first. As in JSON, null
 * replaces one in an array. Returns undefined if it has none.
 */
export function omitFunctions (
  result: unknown
): { readonly value: unknown, readonly field: string } | undefined {
  const path: string[] = ['output']
  let field: string | undefined
  const omit = (value: unknown): unknown => {
    // A lazy query that lacks its `await` is no result, so it keeps its error.
    if (!isContainer(value) || looksThenable(value)) return value
    if (path.length > MAX_DEPTH) throw new TypeError('result is circular or nested too deeply')
    const source = toJson(value)
    if (!isContainer(source)) return value
    let hasChanged = false
    const entries = Object.entries(source).flatMap(([key, child]): Array<[string, unknown]> => {
      path.push(key)
      const isFunction = typeof child === 'function'
      if (isFunction) field ??= path.join('/')
      const kept = isFunction ? null : omit(child)
      path.pop()
      hasChanged ||= !Object.is(kept, child)
      return isFunction && !Array.isArray(source) ? [] : [[key, kept]]
    })
    if (!hasChanged) return value
    const fields = Object.fromEntries(entries)
    if (Array.isArray(source)) return Array.from(source, (_item, index) => fields[index])
    compactIntegerKeys(fields)
    return fields
  }
  const value = omit(result)
  return field === undefined ? undefined : { value, field }
}
