import { isMap, isSet } from 'node:util/types'
import { FST_WEBSOCK_UNSENDABLE } from '../../errors.ts'
import { isPlainObject, looksThenable, messageOf, toJson } from '../../foreign-value.ts'
import { findField, isContainer, rejectLoss } from '../../lost-values.ts'

type Fields = Record<string, unknown>

/** As in `markDates`, which reports what is deeper. */
const MAX_DEPTH = 1000
/** Deeper values, and so cycles, are not compared with their stripped copy. */
const MAX_COMPARED_DEPTH = 64

/** Throws for a value that a lenient schema has turned into `{}`, which no encoder gets to see. */
export function rejectEmptied (given: unknown, stripped: unknown): void {
  if (isContainer(stripped)) findEmptied(given, stripped, rejectLoss, 0)
}

/** Calls `onFound` for each class instance whose copy is `{}`. Returns false if it gives up. */
function findEmptied (
  given: unknown, copy: object, onFound: (value: object) => void, depth: number
): boolean {
  if (given === copy || !isContainer(given)) return true
  if (depth > MAX_COMPARED_DEPTH) return false
  if (Array.isArray(copy)) {
    return !Array.isArray(given) || copy.every((item: unknown, index) =>
      !isContainer(item) || findEmptied(given[index], item, onFound, depth + 1))
  }
  let isEmpty = true
  for (const key in copy) {
    isEmpty = false
    const child = (copy as Fields)[key]
    if (typeof child !== 'object' || child === null || child instanceof Date) continue
    // By its descriptor, so that no getter runs a second time.
    const original: unknown = Object.getOwnPropertyDescriptor(given, key)?.value
    if (!findEmptied(original, child, onFound, depth + 1)) return false
  }
  if (!isEmpty || !isPlainObject(copy) || isPlainObject(given) || Array.isArray(given)) return true
  // A transform may have converted it.
  if (!isEmptyCollection(given)) onFound(given)
  return true
}

function isEmptyCollection (value: object): boolean {
  return (isMap(value) || isSet(value) || value instanceof URLSearchParams) && value.size === 0
}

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
    return Array.isArray(source) ? Array.from(source, (_item, index) => fields[index]) : fields
  }
  const value = omit(result)
  return field === undefined ? undefined : { value, field }
}
