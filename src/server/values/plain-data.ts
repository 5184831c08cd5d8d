import { isAnyArrayBuffer, isBoxedPrimitive, isDate, isMap, isSet } from 'node:util/types'
import { PingFrame } from '../../wire/frame.ts'
import { copyFields } from '../../wire/integer-keys.ts'
import { isObject, keysOf } from '../../wire/objects.ts'
import { lossOf } from '../../wire/values.ts'
import { FST_WEBSOCK_UNSENDABLE } from '../errors.ts'
import { copyItems, isPlainObject, messageOf, toJson } from '../foreign-value.ts'
import { findField, releasePromises } from './lost-values.ts'

type Fields = Record<string, unknown>

/**
 * - `info`: for handlers, which would miss a function on another node.
 * - `message`: for clients. Its functions are left to the `send` schema.
 * - `codec`: for a codec, which may carry any instance that has no `toJSON`.
 */
type Purpose = 'info' | 'message' | 'codec'

/**
 * Above either limit, each object is converted only once. A codec may decode cycles and shared
 * references, but remembering every object would double the time for a typical message.
 */
const MAX_UNTRACKED_VALUES = 100_000
const MAX_UNTRACKED_DEPTH = 32

/** By name, what an instance can read from its prototypes, apart from methods. */
type Inherited = ReadonlyMap<string, 'getter' | 'inherited field'>

/** A cache, because a message may have thousands of rows. */
const inheritedByPrototype = new WeakMap<object, Inherited>()

/**
 * Returns what other nodes and history would make of a value, so that this node delivers the same.
 * An instance becomes the result of its `toJSON`, or else an object with its fields. Plain data is
 * returned as it is. Throws FST_WEBSOCK_UNSENDABLE for a value that would lose something.
 */
export function toPlainData (value: unknown, purpose: 'info' | 'message'): unknown {
  try {
    return convertGraph(value, purpose)
  } catch (cause) {
    releasePromises(value)
    throw Object.assign(new FST_WEBSOCK_UNSENDABLE(explain(cause, value, purpose)), { cause })
  }
}

function convertGraph (value: unknown, purpose: Purpose): unknown {
  try {
    return new Converter(purpose).convert(value)
  } catch (error) {
    if (!(error instanceof ChangedCycle)) throw error
    return new Converter(purpose, true).convert(value)
  }
}

/** Replaces each object that has a `toJSON` with its result, except for dates and bytes. */
export function applyToJson (value: unknown): unknown {
  return new Converter('codec').convert(value)
}

/** A part of a result leads back to the original, with all that a `toJSON` inside it hides. */
class ChangedCycle extends RangeError {}

class Uncopyable extends TypeError {
  readonly #value: unknown

  constructor (value: unknown, problem: string) {
    super(problem)
    this.#value = value
  }

  readonly is = (value: unknown): boolean => value === this.#value
}

function explain (error: unknown, root: unknown, name: string): string {
  if (error instanceof RangeError) return 'it has too many levels of nesting, or a cycle'
  if (!(error instanceof Uncopyable)) return messageOf(error)
  return `${findField(root, name, error.is) ?? `a part of the ${name}`} ${error.message}`
}

/** Converts one value. It uses few stack frames per level, because there may be 1,000 levels. */
export class Converter {
  /** False as long as it has found only what JSON holds. */
  hasUnusual = false
  /** False as long as it has found neither a `toJSON`, which dates have, nor a sign of a cycle. */
  mayHaveDateOrCycle = false
  readonly #purpose: Purpose
  readonly #copiesCycles: boolean
  #values = 0
  #depth = 0
  /** The result for each object, or what stands for it while it is being converted. */
  #results: Map<object, unknown> | undefined
  #revisited: Set<object> | undefined

  /** @param copiesCycles Slower, and needed only for a cycle in which something changes. */
  constructor (purpose: Purpose, copiesCycles = false) {
    this.#purpose = purpose
    this.#copiesCycles = copiesCycles
    if (copiesCycles) this.#results = new Map()
  }

  convert (value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return this.#convertPrimitive(value)
    const isShallow = this.#values < MAX_UNTRACKED_VALUES && this.#depth < MAX_UNTRACKED_DEPTH
    if (isShallow && this.#results === undefined) {
      this.#depth++
      const converted = this.#convertObject(value)
      this.#depth--
      return converted
    }
    this.mayHaveDateOrCycle = true
    const results = this.#results ??= new Map()
    if (results.has(value)) {
      (this.#revisited ??= new Set()).add(value)
      return results.get(value)
    }
    const standIn = this.#copiesCycles ? emptyCopyOf(value) : value
    results.set(value, standIn)
    const result = this.#convertObject(value)
    if (result === standIn || this.#revisited?.has(value) !== true) {
      results.set(value, result)
      return result
    }
    if (standIn === value) throw new ChangedCycle('an instance is part of a cycle')
    return Object.defineProperties(standIn, Object.getOwnPropertyDescriptors(result as object))
  }

  #convertPrimitive (value: unknown): unknown {
    if (typeof value === 'number' && !Number.isFinite(value)) this.hasUnusual = true
    if (this.#purpose === 'info' && (typeof value === 'function' || typeof value === 'symbol')) {
      throw new Uncopyable(value, `is a ${typeof value}, which no other node can get: leave it out`)
    }
    // Many programs add a `toJSON` to `BigInt.prototype`.
    return typeof value === 'bigint' && this.#purpose !== 'codec' ? toJson(value) : value
  }

  #convertObject (given: object): unknown {
    this.#values++
    if (!hasToJson(given)) {
      if (Array.isArray(given)) return this.#convertItems(given)
      return isLiteral(given) ? this.#convertFields(given) : this.#convertInstance(given)
    }
    this.mayHaveDateOrCycle = true
    // An extension of a codec may look for a subclass, but no codec knows another realm's `Date`.
    const keepsClass = this.#purpose === 'codec' && given instanceof Date
    if (!keepsClass && isDate(given)) return toPlainDate(given)
    if (isKeptWhole(given)) return given
    const json = toJson(given)
    // The JSON form names its enum values, which protobufjs would encode as 0.
    if (this.#purpose === 'codec' && isProtobufMessage(given)) {
      return given.constructor.fromObject(json)
    }
    if (!isObject(json) || isKeptWhole(json) || !hasToJson(json)) return this.convert(json)
    // As in JSON.stringify, the `toJSON` of the result does not run.
    if (Array.isArray(json)) return this.#convertItems(copyItems(json))
    const { toJSON, ...fields } = json
    return this.#convertFields(fields)
  }

  #convertInstance (value: object): unknown {
    this.hasUnusual = true
    if (isKeptWhole(value)) return value
    if (isMap(value)) return this.#convertMap(value)
    if (isSet(value)) {
      const items = [...value]
      const converted = this.#convertItems(items)
      return converted === items ? value : new Set(converted)
    }
    if (this.#purpose === 'codec') {
      const converted = this.#convertFields(value)
      if (converted === value) return value
      // An extension of the codec may look for the class.
      return Object.setPrototypeOf(converted, Object.getPrototypeOf(value) as object | null)
    }
    if (isBoxedPrimitive(value)) return value.valueOf()
    rejectIncomplete(value)
    if (this.#purpose === 'info' && !isPlainObject(value) && Object.keys(value).length === 0) {
      throw new Uncopyable(value, 'has no public fields, so its copy would be empty: pass an ' +
        'object literal')
    }
    return this.#convertFields(copyFields(value))
  }

  #convertMap (map: ReadonlyMap<unknown, unknown>): ReadonlyMap<unknown, unknown> {
    const [keys, items] = [[...map.keys()], [...map.values()]]
    const [newKeys, newItems] = [this.#convertItems(keys), this.#convertItems(items)]
    if (newKeys === keys && newItems === items) return map
    return new Map(newKeys.map((key, i) => [key, newItems[i]]))
  }

  #convertItems (items: readonly unknown[]): readonly unknown[] {
    this.#values += items.length
    let copy: unknown[] | undefined
    for (let i = 0; i < items.length; i++) {
      const item = items[i]
      if (isScalar(item)) continue
      const converted = this.convert(item)
      if (Object.is(converted, item)) continue
      copy ??= copyItems(items)
      copy[i] = converted
    }
    return copy ?? items
  }

  #convertFields (object: object): object {
    let copy: Fields | undefined
    for (const key of Object.keys(object)) {
      this.#values++
      const field = (object as Fields)[key]
      if (isScalar(field)) continue
      const converted = this.convert(field)
      if (Object.is(converted, field)) continue
      copy ??= copyFields(object)
      copy[key] = converted
    }
    return copy ?? object
  }
}

/** Returns the object itself if its copy cannot be created before its content is known. */
function emptyCopyOf (value: object): object {
  if (hasToJson(value) || isMap(value) || isSet(value)) return value
  return Array.isArray(value) ? [] : {}
}

interface ProtobufMessage {
  readonly constructor: { fromObject (json: unknown): unknown }
}

function isProtobufMessage (value: object): value is ProtobufMessage {
  const statics = value.constructor as unknown as Fields | undefined
  return ['fromObject', 'toObject', 'encode'].every((name) => typeof statics?.[name] === 'function')
}

/** True for the usual values that need no conversion, for any purpose. */
function isScalar (value: unknown): boolean {
  return typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)
}

function isLiteral (value: object): boolean {
  return Object.getPrototypeOf(value) === Object.prototype
}

function hasToJson (value: object): boolean {
  return typeof (value as Fields).toJSON === 'function'
}

function isKeptWhole (value: object): boolean {
  return isDate(value) || ArrayBuffer.isView(value) || isAnyArrayBuffer(value) ||
    value instanceof PingFrame
}

/** A subclass may have its own `toJSON`, and other nodes get only the time. */
function toPlainDate (date: Date): Date {
  return Object.getPrototypeOf(date) === Date.prototype ? date : new Date(date.getTime())
}

/** Throws for an instance that is more than its fields. */
function rejectIncomplete (value: object): void {
  const kind = lossOf(value)
  if (kind !== undefined) {
    const remedy = kind === 'Promise' ? 'await it' : 'convert it first'
    throw new Uncopyable(value, `is an instance of ${kind}, which cannot be copied: ${remedy}`)
  }
  const field = describeUncopied(value)
  if (field === undefined) return
  throw new Uncopyable(value, `has the ${field}, which its copy would lack: pass an object ` +
    'literal, or give its class a `toJSON`')
}

/** Names a getter or a field that a schema could read, and that a spread omits. */
function describeUncopied (value: object): string | undefined {
  const names = Object.getOwnPropertyNames(value)
  const hidden = names.length === Object.keys(value).length
    ? []
    : names.filter((name) => !Object.prototype.propertyIsEnumerable.call(value, name))
  const own = hidden.find((name) => Object.getOwnPropertyDescriptor(value, name)?.get !== undefined)
  if (own !== undefined) return `getter \`${own}\``
  const inherited = [...inheritedBy(value)].find(([name]) => !Object.hasOwn(value, name))
  return inherited && `${inherited[1]} \`${inherited[0]}\``
}

function inheritedBy (value: object): Inherited {
  const prototype = Object.getPrototypeOf(value) as object | null
  if (prototype === null || prototype === Object.prototype) return new Map()
  const known = inheritedByPrototype.get(prototype)
  if (known !== undefined) return known
  const inherited = new Map(inheritedBy(prototype))
  for (const name of Object.getOwnPropertyNames(prototype)) {
    if (name === '__proto__') continue
    const { get, enumerable, value: field } = Object.getOwnPropertyDescriptor(prototype, name) ?? {}
    const isField = enumerable === true && field !== undefined && typeof field !== 'function'
    if (get !== undefined) inherited.set(name, 'getter')
    else if (isField) inherited.set(name, 'inherited field')
  }
  inheritedByPrototype.set(prototype, inherited)
  return inherited
}

/**
 * Copies the plain objects and arrays of a value, and passes its other objects to `replace`. It
 * does not recurse, because properties that will be stripped may form cycles or long chains.
 */
export function copyPlainParts (
  root: unknown, replace: (value: object) => unknown = (same) => same
): unknown {
  const copies = new Map<object, Fields>()
  const copyOf = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null) return value
    if (!Array.isArray(value) && !isPlainObject(value)) return replace(value)
    const copy = copies.get(value) ?? (Array.isArray(value) ? copyItems(value) : copyFields(value))
    copies.set(value, copy as Fields)
    return copy
  }
  const result = copyOf(root)
  // The iteration also visits the copies that are added meanwhile.
  for (const copy of copies.values()) {
    for (const key of keysOf(copy)) {
      if (typeof copy[key] === 'object') copy[key] = copyOf(copy[key])
    }
  }
  return result
}
