import { copyFields } from '../../../wire/integer-keys.ts'
import { isObject } from '../../../wire/objects.ts'
import { lossOf } from '../../../wire/values.ts'
import { copyItems, isAsyncFunction, isPlainObject, toJson } from '../../foreign-value.ts'
import { getOrAdd } from '../../maps.ts'
import {
  allIntegerKeyBytes, compactAll, integerKeyBytes, mayTake, TOO_MANY_INTEGER_KEYS
} from '../limits/copies.ts'
import { sizeOf } from '../limits/size.ts'
import type { Result, Source, StandardSchema, Validate } from '../standard-schema.ts'
import { limitTraversals, type Scope } from './traversal.ts'

export interface ArkType extends StandardSchema {
  readonly internal: Node
  readonly $: Scope
  allows (value: unknown): boolean
  onDeepUndeclaredKey (behavior: 'delete' | 'reject'): ArkType
}

interface Node {
  readonly id: string
  readonly kind: string
  /** The members of a union, or else the node itself. */
  readonly branches: readonly Node[]
  /** All nodes inside it. */
  readonly references: readonly Node[]
  /** True if it has a morph or a default, or deletes keys. Only then does ArkType copy. */
  readonly tfs: boolean
  /** The target of an alias. */
  readonly resolution?: Node
  readonly inner: {
    /** The first is the node for the input, and the others are nodes or functions. */
    readonly morphs?: readonly Node[]
    readonly predicate?: unknown
    readonly structure?: Structure
  }
  /** The class of a `proto` node, or that node of an intersection. */
  readonly proto?: unknown
}

interface Structure {
  readonly props: ReadonlyArray<{ readonly key: PropertyKey, readonly value: Node }>
  readonly index?: ReadonlyArray<{ readonly value: Node }>
  readonly sequence?: { readonly element: Node }
}

const TOO_LARGE_TO_COPY: Result = { issues: [{ message: TOO_MANY_INTEGER_KEYS }] }

export function isArkType (schema: object): schema is ArkType {
  return 'onDeepUndeclaredKey' in schema
}

export function buildArkTypeValidate (schema: ArkType, source: Source): Validate {
  rejectOtherVersion(schema)
  rejectAsyncArkType(schema)
  const validate = limitTraversals(schema.$, schema['~standard'].validate)
  if (source === 'app' || !schema.internal.tfs) return validate
  return (value) => {
    const bytes = allIntegerKeyBytes(value)
    if (!mayTake(bytes, () => sizeOf(value))) return TOO_LARGE_TO_COPY
    const result = validate(value) as Result
    if (bytes > 0) compactAll(result.value)
    return result
  }
}

/** A schema does not tell its version, but the nodes of ArkType 2 have other fields. */
function rejectOtherVersion ({ internal }: Partial<ArkType>): void {
  if (typeof internal?.tfs === 'boolean') return
  throw new TypeError('it is from an unsupported version of ArkType, such as ArkType 2. ' +
    'Only ArkType 3 is supported: run `npm install arktype@3`')
}

/** Throws for an async narrow or morph, because ArkType awaits neither. */
function rejectAsyncArkType ({ internal }: ArkType): void {
  const functions = internal.references.flatMap(({ inner }) => inner.morphs ?? inner.predicate)
  if (!functions.some(isAsyncFunction)) return
  throw new TypeError('ArkType does not await its async function: do that work in the handler')
}

/** Builds the function that validates a message, and deletes its undeclared fields. */
export function buildArkTypeSend (schema: ArkType): Validate {
  rejectOtherVersion(schema)
  rejectAsyncArkType(schema)
  const stripping = schema.onDeepUndeclaredKey('delete')
  const strip = limitTraversals(schema.$, stripping['~standard'].validate)
  const root = placeOf([stripping.internal], new Map())
  return (given) => {
    const copies = { integerKeyBytes: 0 }
    const value = root.flatten(given, copies)
    if (mayTake(copies.integerKeyBytes, () => sizeOf(value))) return strip(value)
    // ArkType copies every object that it strips, even one that has nothing to delete.
    const isExact = !schema.internal.tfs && schema.onDeepUndeclaredKey('reject').allows(value)
    return isExact ? { value } : TOO_LARGE_TO_COPY
  }
}

/** Equal places are shared, or a recursive type would keep one for each path that it has sent. */
function placeOf (nodes: readonly Node[], places: Map<string, Place>): Place {
  const inputs = [...new Set(nodes.flatMap(inputsOf))]
  return getOrAdd(places, inputs.map(({ id }) => id).sort().join(), () => new Place(inputs, places))
}

/**
 * What the members of all unions declare for one place in a message. ArkType's stripped copy of an
 * instance keeps its class, whose `toJSON` would bring the undeclared fields back, and whose
 * getters no encoder reads. So where the schema lists fields, it gets an object literal.
 */
class Place {
  readonly #places: Map<string, Place>
  readonly #structures: readonly Structure[]
  readonly #classes: ReadonlyArray<abstract new () => unknown>
  /** ArkType does not copy the keys that it strips. */
  readonly #keepsIntegerKeys: boolean
  /** The places inside, created on first use, because a type may be recursive. */
  #children: { readonly declared: ReadonlyMap<string, Place>, readonly other: Place } | undefined

  constructor (inputs: readonly Node[], places: Map<string, Place>) {
    this.#places = places
    this.#structures = inputs.flatMap(({ inner }) => inner.structure ?? [])
    this.#classes = inputs.flatMap(classesOf)
    this.#keepsIntegerKeys = this.#structures.some(({ index, props }) =>
      index !== undefined || props.some(({ key }) => /^\d+$/.test(String(key))))
  }

  /** Adds what ArkType's copy of the result will take to `copies`. */
  flatten (given: unknown, copies: { integerKeyBytes: number }): unknown {
    if (!isObject(given) || this.#structures.length === 0) return given
    const { declared, other } = this.#children ??= this.#buildChildren()
    if (Array.isArray(given)) return other.#flattenItems(given, copies)
    if (this.#classes.some((Class) => given instanceof Class)) return given
    const value = toJson(given)
    if (!isObject(value) || Array.isArray(value)) return value
    const copy = copyFields(value)
    if (!isPlainObject(value)) {
      const keys = [...declared.keys()].filter((key) => key in value)
      // The copy of a Map would hide from the encoder that its content is lost.
      if (keys.length === 0 && lossOf(value) !== undefined) return value
      for (const key of keys) if (!Object.hasOwn(copy, key)) copy[key] = value[key]
    }
    if (this.#keepsIntegerKeys) copies.integerKeyBytes += integerKeyBytes(copy)
    for (const key of Object.keys(copy)) {
      const field = copy[key]
      if (isObject(field)) copy[key] = (declared.get(key) ?? other).flatten(field, copies)
    }
    return copy
  }

  /** `Array.from` with a callback takes ten times as long. */
  #flattenItems (items: readonly unknown[], copies: { integerKeyBytes: number }): unknown[] {
    const copy = copyItems(items)
    if (this.#structures.length === 0) return copy
    for (let i = 0; i < copy.length; i++) copy[i] = this.flatten(copy[i], copies)
    return copy
  }

  #buildChildren (): { declared: Map<string, Place>, other: Place } {
    const props = this.#structures.flatMap(({ props }) => props)
    const others = this.#structures.flatMap(({ index = [], sequence }) =>
      [...index.map(({ value }) => value), ...sequence === undefined ? [] : [sequence.element]])
    const nodesAt = (key: string): Node[] =>
      [...others, ...props.filter((prop) => prop.key === key).map(({ value }) => value)]
    const keys = new Set(props.map(({ key }) => key).filter((key) => typeof key === 'string'))
    return {
      declared: new Map([...keys].map((key) => [key, placeOf(nodesAt(key), this.#places)])),
      other: placeOf(others, this.#places)
    }
  }
}

/** The nodes that describe the input of a node's members. */
function inputsOf (node: Node): Node[] {
  return node.branches.flatMap((branch) => {
    const input = branch.resolution ?? branch.inner.morphs?.[0]
    return input?.branches === undefined ? [branch] : inputsOf(input)
  })
}

function classesOf ({ kind, proto }: Node): Array<abstract new () => unknown> {
  if (kind === 'proto') return [proto as abstract new () => unknown]
  return proto === undefined || proto === null ? [] : classesOf(proto as Node)
}
