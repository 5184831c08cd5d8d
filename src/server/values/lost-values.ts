import { isMap, isPromise, isSet } from 'node:util/types'
import { isObject } from '../../wire/objects.ts'
import { describeLoss, lossOf, visitLosses } from '../../wire/values.ts'
import { ignoreRejection, isPlainObject, toJson } from '../foreign-value.ts'
import type { ThrottledLogger } from '../logging/throttled-logger.ts'

/** Getters and `toJSON` may create new objects at each level, so a search needs a limit. */
const MAX_SEARCHED_OBJECTS = 100_000
/** Deeper values, and so cycles, are not compared with their stripped copy. */
const MAX_COMPARED_DEPTH = 64

/** Set while `tolerateLosses` runs. */
let lossLogger: ThrottledLogger | undefined

/** The checks track no path, because they run for every message. `locate` finds it afterwards. */
export class LostValue extends TypeError {
  readonly #kind: string
  readonly #value: unknown

  constructor (kind: string, value: unknown) {
    super(describeLoss('JSON', kind, ''))
    this.#kind = kind
    this.#value = value
  }

  /** Returns an error that names the value's field in `root`, whose own name is `name`. */
  locate (root: unknown, name = ''): TypeError {
    const field = findField(root, name, (value) => Object.is(value, this.#value)) ?? ''
    // An object with a `then` method is a lazy query that lacks its `await`.
    const kind = this.#kind === 'function' && field.endsWith('/then') ? 'Promise' : this.#kind
    return new TypeError(describeLoss('JSON', kind, field.replace(/^\//, '')))
  }
}

/** Throws a `LostValue` for a value whose content JSON loses. It does not look inside it. */
export function rejectLoss (value: unknown): void {
  const kind = lossOf(value)
  if (kind !== undefined) reportLoss(new LostValue(kind, value))
}

/**
 * Throws for a part of `value` that a library's serializer has written in `json` as JSON.stringify
 * does. The serializer may have stripped or converted such a part, so only its output can tell.
 */
export function rejectLossesIn (value: unknown, json: string): void {
  let parsed: unknown
  visitLosses(value, (kind, path, lost) => {
    // A `replacer` that converts maps to objects writes an empty one as `{}`.
    if (isMap(lost) && lost.size === 0) return
    parsed ??= JSON.parse(json)
    const written = path.reduce((part, key) => isObject(part) ? part[key] : undefined, parsed)
    const isLost = isObject(lost)
      ? isPlainObject(written) && Object.keys(written).join() === Object.keys(lost).join()
      : written === null
    if (isLost) reportLoss(new TypeError(describeLoss('JSON', kind, path.join('/'))))
  })
}

/** Throws for a value that a lenient schema has turned into `{}`, which no encoder gets to see. */
export function rejectEmptied (given: unknown, stripped: unknown): void {
  if (isContainer(stripped)) rejectEmptiedIn(given, stripped, 0)
}

/** Checks each class instance whose copy is `{}`. Returns false if it gives up. */
function rejectEmptiedIn (given: unknown, copy: object, depth: number): boolean {
  if (given === copy || !isContainer(given)) return true
  if (depth > MAX_COMPARED_DEPTH) return false
  if (Array.isArray(copy)) return !Array.isArray(given) || rejectEmptiedItems(given, copy, depth)
  const keys = Object.keys(copy)
  for (const key of keys) {
    const child = (copy as Record<string, unknown>)[key]
    if (typeof child !== 'object' || child === null || child instanceof Date) continue
    // By its descriptor, so that no getter runs a second time.
    const original: unknown = Object.getOwnPropertyDescriptor(given, key)?.value
    if (!rejectEmptiedIn(original, child, depth + 1)) return false
  }
  const isEmpty = keys.length === 0 && isPlainObject(copy)
  if (!isEmpty || isPlainObject(given) || Array.isArray(given)) return true
  // A transform may have converted it.
  if (!isEmptyCollection(given)) rejectLoss(given)
  return true
}

function rejectEmptiedItems (given: unknown[], copy: unknown[], depth: number): boolean {
  // `every` would add a twentieth to the cost of a result with many numbers.
  for (let index = 0; index < copy.length; index++) {
    const item = copy[index]
    if (isContainer(item) && !rejectEmptiedIn(given[index], item, depth + 1)) return false
  }
  return true
}

function isEmptyCollection (value: object): boolean {
  return (isMap(value) || isSet(value) || value instanceof URLSearchParams) && value.size === 0
}

/** Throws the error, except inside `tolerateLosses`. */
export function reportLoss (error: unknown): void {
  if (lossLogger === undefined) throw error
  const text = 'a relayed message is sent without one of its values'
  lossLogger.logThrottled('error', { err: error }, text)
}

/**
 * Runs `encode` for a message from the broker, from history or from an info. Its sender cannot be
 * notified any more, so a value that would be lost must not cost the clients the whole message.
 */
export function tolerateLosses<T> (encode: () => T, logger: ThrottledLogger): T {
  const outer = lossLogger
  lossLogger = logger
  try {
    return encode()
  } finally {
    lossLogger = outer
  }
}

/** True if JSON would lose a part of the value. */
export function hasLoss (value: unknown): boolean {
  let isFound = false
  visitLosses(value, () => { isFound = true })
  return isFound
}

/** Nobody awaits the promises of a rejected message, and their rejection would end the process. */
export function releasePromises (
  message: unknown, release: (promise: Promise<unknown>) => void = ignoreRejection
): void {
  findField(message, '', (value) => {
    if (isPromise(value)) release(value)
    return false
  })
}

/** Returns the path of the least nested value that matches, such as `output/user`. Never throws. */
export function findField (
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

export function isContainer (value: unknown): value is object {
  return typeof value === 'object' && value !== null && !ArrayBuffer.isView(value)
}
