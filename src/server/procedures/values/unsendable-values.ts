import { isBoxedPrimitive, isDate, isMap, isPromise, isProxy, isSet } from 'node:util/types'
import { FILE_TAGS } from '../../../wire/files.ts'
import { FST_WEBSOCK_UNSENDABLE } from '../../errors.ts'
import { isPlainObject, looksThenable, messageOf, toJson } from '../../foreign-value.ts'
import type { WarningKind, Warnings } from '../warnings.ts'

type Fields = Record<string, unknown>
type Loss = readonly [kind: WarningKind, problem: string]

/** As in `markDates`, which reports what is deeper. */
const MAX_DEPTH = 1000
/** Deeper values, and so cycles, are not compared with their stripped copy. */
const MAX_COMPARED_DEPTH = 64
/** Getters and `toJSON` may create new objects at each level, so a search needs a limit. */
const MAX_SEARCHED_OBJECTS = 100_000

const PROMISE: Loss = ['promise', 'is a promise, whose value is not sent: await it']
const FILE: Loss = ['file', 'is a File, a Blob or a FormData, whose content is not sent: serve ' +
  'it from an HTTP route, and send its URL']
const GENERATOR: Loss = ['generator', 'is a generator, which never runs: use `procedure.stream`, ' +
  'or collect its values in an array']

/**
 * Warns of the values that a procedure sends, but that arrive as something else, such as `{}`.
 *
 * The encoders show it what is not plain data. It searches for the field only when it logs a
 * warning.
 */
export class UnsendableValues {
  readonly #warnings: Warnings
  readonly #isJson: boolean
  /** The first value of each kind that has been observed since the last `report`. */
  #found: Map<WarningKind, { readonly value: unknown, readonly problem: string }> | undefined

  constructor (warnings: Warnings, isJson: boolean) {
    this.#warnings = warnings
    this.#isJson = isJson
  }

  readonly observe = (value: unknown): void => {
    // Nobody else may be waiting for it, and an unhandled rejection ends the process.
    if (isPromise(value)) value.catch((err: unknown) => this.#logRejection(err))
    const loss = findLoss(value, this.#isJson)
    if (loss === undefined) return
    const [kind, problem] = loss
    if (this.#warnings.isLogged(kind) || this.#found?.has(kind) === true) return
    this.#found ??= new Map()
    this.#found.set(kind, { value, problem })
  }

  /** Observes what a lenient schema has turned into `{}`, which no encoder gets to see. */
  observeEmptied (given: unknown, stripped: unknown): void {
    if (isContainer(stripped)) findEmptied(given, stripped, this.observe, 0)
  }

  /** Observes the promises in a value that has failed to encode, perhaps because of one of them. */
  observePromises (given: unknown): void {
    findField(given, '', (value) => {
      if (isPromise(value)) this.observe(value)
      return false
    })
  }

  /** Logs what has been observed while `sent` was encoded. `part` is its name, such as `output`. */
  report (part: string, sent: unknown): void {
    const found = this.#found
    if (found === undefined) return
    this.#found = undefined
    for (const [kind, { value, problem }] of found) {
      const field = findField(sent, part, (each) => Object.is(each, value)) ?? part
      this.#warnings.warn(kind, field, problem)
    }
  }

  #logRejection (err: unknown): void {
    const text = 'a promise that a procedure has sent without `await` was rejected'
    this.#warnings.logger.logThrottled('error', { err }, text)
  }
}

/** Returns undefined for a value that arrives as its type says. */
function findLoss (value: unknown, isJson: boolean): Loss | undefined {
  // In an array, JSON rejects it, and another codec may carry it.
  if (value === undefined) return undefined
  if (typeof value === 'number') {
    return isJson ? ['lost', `is ${value}, which JSON cannot hold: convert it first`] : undefined
  }
  if (typeof value === 'bigint') {
    const isLost = isJson && !('toJSON' in BigInt.prototype)
    return isLost ? ['lost', 'is a bigint, which JSON cannot hold: convert it first'] : undefined
  }
  if (typeof value !== 'object') return ['lost', `is a ${typeof value}: leave it out`]
  if (isDate(value) && Number.isNaN(value.getTime())) {
    return ['lost', 'is an invalid Date: check what it was created from']
  }
  if (looksThenable(value)) return PROMISE
  // A proxy may throw for a key that it does not know.
  if (isProxy(value)) return undefined
  if (isJson && typeof (value as Fields).toJSON === 'function') return undefined
  const tag = Object.prototype.toString.call(value).slice('[object '.length, -1)
  if (tag === 'Object' || tag === 'Date') return undefined
  if (tag.endsWith('Generator')) return GENERATOR
  if (FILE_TAGS.includes(tag)) return FILE
  // Another codec may carry it. A class of the application may have a tag, but then also fields.
  const isOpaque = tag === 'Error' || Object.keys(value as object).length === 0
  if (!isJson || !isOpaque || isBoxedPrimitive(value)) return undefined
  return ['lost', `is an instance of ${tag}, whose content JSON cannot hold: convert it first`]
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
  const isUnsendable = (value: unknown, parent: unknown): boolean =>
    typeof value === 'function' || typeof value === 'symbol' ||
    (isJson && (typeof value === 'bigint' || (value === undefined && Array.isArray(parent))))
  const field = findField(frame, '', isUnsendable)?.slice(1)
  if (field === undefined) return error
  const cause = error instanceof FST_WEBSOCK_UNSENDABLE ? error.cause : error
  const remedy = field.endsWith('/then') ? 'await the promise' : 'convert it, or leave it out'
  return new TypeError(`${messageOf(cause)}, at ${field}: ${remedy}`)
}

/** Returns the path of the least nested value that matches, such as `output/user`. Never throws. */
function findField (
  root: unknown, name: string, matches: (value: unknown, parent: unknown) => boolean
): string | undefined {
  if (matches(root, undefined)) return name
  const paths = new Map<object, string>(isContainer(root) ? [[root, name]] : [])
  // The loop also visits the entries that it adds.
  for (const [object, path] of paths) {
    for (const [key, child] of readEntries(object)) {
      if (matches(child, object)) return `${path}/${key}`
      const isNew = isContainer(child) && !paths.has(child)
      if (isNew && paths.size < MAX_SEARCHED_OBJECTS) paths.set(child, `${path}/${key}`)
    }
  }
  return undefined
}

function readEntries (object: object): Array<[string | number, unknown]> {
  try {
    const json = toJson(object)
    if (!isContainer(json)) return []
    return Array.isArray(json) ? [...json.entries()] : Object.entries(json)
  } catch {
    // A getter of a field that the schema strips may throw. That must not fail the call.
    return []
  }
}

/**
 * Returns a copy of a result without its functions, and the field of the first. As in JSON, null
 * replaces one in an array. Returns undefined if it has none.
 */
export function omitFunctions (
  result: unknown, isJson: boolean
): { readonly value: unknown, readonly field: string } | undefined {
  const path: string[] = ['output']
  let field: string | undefined
  const omit = (value: unknown): unknown => {
    // A lazy query that lacks its `await` is no result, so it keeps its error.
    if (!isContainer(value) || looksThenable(value)) return value
    if (path.length > MAX_DEPTH) throw new TypeError('result is circular or nested too deeply')
    const source = isJson ? toJson(value) : value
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

function isContainer (value: unknown): value is object {
  return typeof value === 'object' && value !== null && !ArrayBuffer.isView(value)
}
