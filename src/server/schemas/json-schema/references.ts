import { isRecord } from '../../../wire/objects.ts'
import { forEachChild, toObject, type SchemaObject } from './subschemas.ts'

/** A schema together with what is needed to resolve its `$ref`s. */
export interface Located {
  readonly schema: SchemaObject
  /** The base URI of the references in the schema. */
  readonly base: string
  readonly index: Index
}

/** The schemas that references can resolve to, by URI. */
interface Index {
  readonly own: ReadonlyMap<string, Located>
  /** Undefined in the index of the shared schemas themselves. */
  readonly shared: ReadonlyMap<string, Located> | undefined
  /** The schemas that `own` lacks, because a later one has the same `$id`. */
  readonly replaced: readonly Located[]
  /** For the URI of each nested schema with an `$id`, the outermost schema around it. */
  readonly outermost: ReadonlyMap<string, Located>
}

/** An index that is still being filled. */
interface OpenIndex extends Index {
  readonly own: Map<string, Located>
  readonly replaced: Located[]
  readonly outermost: Map<string, Located>
}

/** Ids are resolved against this URL, like in Ajv: `shared#` is `schema:///shared`. */
const ROOT = 'schema:///'
const ANNOTATIONS = new Set(['$defs', '$id', '$ref', '$schema', 'definitions'])

/** The schemas that a Fastify context shares (`addSchema`), for {@link locate}. */
export type SharedIndex = Index

/** Indexes the shared schemas of contexts. Contexts that share the same schemas have one index. */
export class SharedIndexes {
  /** Keyed by the last schema of a context, which few other contexts have in common. */
  readonly #known = new Map<unknown, { schemas: readonly unknown[], index: SharedIndex }>()

  of (context: { getSchemas (): Readonly<Record<string, unknown>> }): SharedIndex {
    const schemas = Object.values(context.getSchemas())
    const known = this.#known.get(schemas.at(-1))
    const isSame = known?.schemas.length === schemas.length &&
      schemas.every((schema, i) => schema === known.schemas[i])
    if (isSame) return known.index
    const index = indexShared(schemas)
    this.#known.set(schemas.at(-1), { schemas, index })
    return index
  }
}

function indexShared (schemas: readonly unknown[]): SharedIndex {
  const index = createIndex(undefined)
  for (const schema of schemas) {
    if (isRecord(schema)) collect(enter(schema, { schema: {}, base: ROOT, index }), index)
  }
  return index
}

function createIndex (shared: Index['shared']): OpenIndex {
  return { own: new Map(), shared, replaced: [], outermost: new Map() }
}

/** Locates a route's schema, whose references may resolve to shared schemas. */
export function locate (schema: SchemaObject, shared: Index): Located {
  const index = createIndex(shared.own)
  // A schema without an id needs its own base: ROOT belongs to the shared schemas.
  const base = `${ROOT}?`
  const located = enter(schema, { schema: {}, base, index })
  index.own.set(base, located)
  collect(located, index)
  return located
}

/** The same schema, with none of its references resolvable. */
export function withoutReferences (located: Located): Located {
  return { ...located, index: createIndex(undefined) }
}

/** A schema and all that apply with it: the target of its `$ref` and the parts of its `allOf`. */
export function conjunctsOf (root: Located): Located[] {
  const found = new Map([[root.schema, root]])
  for (const located of found.values()) {
    const { $ref, allOf } = located.schema
    const target = typeof $ref === 'string' ? resolve($ref, located) : undefined
    const parts = Array.isArray(allOf) ? allOf.map((part) => enter(toObject(part), located)) : []
    for (const next of target === undefined ? parts : [target, ...parts]) {
      if (!found.has(next.schema)) found.set(next.schema, next)
    }
  }
  return [...found.values()]
}

/** Follows references until it finds a schema that is not only a reference. */
export function dereference (located: Located): Located {
  return referenceChainOf(located).at(-1) as Located
}

/** The references that `dereference` follows, and then the schema that it returns. */
export function referenceChainOf (located: Located): Located[] {
  const chain = [located]
  let current = located
  for (const seen = new Set<SchemaObject>(); !seen.has(current.schema);) {
    const ref = refOf(current.schema)
    if (ref === undefined || !isOnlyReference(current.schema)) break
    seen.add(current.schema)
    const target = resolve(ref, current)
    if (target === undefined) break
    chain.push(target)
    current = target
  }
  return chain
}

/** For a schema with a `$ref`: true when no other keyword adds to its meaning. */
export function isOnlyReference (schema: SchemaObject): boolean {
  return Object.keys(schema).every((key) => ANNOTATIONS.has(key))
}

/** Locates a schema that is nested in a located one. */
export function enter (schema: SchemaObject, parent: Located): Located {
  if (schema === parent.schema) return parent
  const { base, index } = parent
  return { schema, base: hasId(schema) ? toUri(schema['$id'] as string, base)[0] : base, index }
}

/** Returns the target of a reference, or undefined if it is unknown. */
export function resolve (ref: string, { base, index }: Located): Located | undefined {
  const [uri, fragment] = toUri(ref, base)
  const anchored = find(`${uri}#${fragment}`, index)
  if (anchored !== undefined) return anchored
  let located = find(uri, index)
  for (const part of fragment.split('/').slice(1)) {
    const key = decodeURIComponent(part).replaceAll('~1', '/').replaceAll('~0', '~')
    const found = located?.schema[key]
    const child = typeof found === 'boolean' ? toObject(found) : found
    located = located && typeof child === 'object' && child !== null
      ? enter(child as SchemaObject, located)
      : undefined
  }
  const isUnknownAnchor = fragment !== '' && !fragment.startsWith('/')
  return isUnknownAnchor ? undefined : located
}

/** True for a reference to a shared schema that would find it from any other schema, too. */
export function isSharedReference (ref: string, from: Located): boolean {
  const target = resolve(ref, from)
  if (target === undefined || target.index.shared !== undefined) return false
  return resolve(ref, { ...from, base: ROOT })?.schema === target.schema
}

/**
 * For a `$ref` that starts with `#` under a nested `$id`, returns the outermost schema. Fastify's
 * serializer looks for the target there, and ignores that `$id`.
 */
export function mistakenBaseOf ({ schema: { $ref }, base, index }: Located): Located | undefined {
  return typeof $ref === 'string' && $ref.startsWith('#') ? index.outermost.get(base) : undefined
}

function find (uri: string, { own, shared }: Index): Located | undefined {
  return own.get(uri) ?? shared?.get(uri)
}

/** Adds every `$id` and anchor in a schema to the index. */
function collect (located: Located, index: OpenIndex, outermost = located): void {
  const { schema } = located
  if (hasId(schema)) {
    const earlier = index.own.get(located.base)
    if (earlier !== undefined) index.replaced.push(earlier)
    index.own.set(located.base, located)
    if (located !== outermost) index.outermost.set(located.base, outermost)
  }
  for (const keyword of ['$anchor', '$dynamicAnchor', '$id']) {
    const anchor = schema[keyword]
    if (typeof anchor !== 'string' || (keyword === '$id' && !anchor.startsWith('#'))) continue
    index.own.set(`${located.base}#${anchor.replace('#', '')}`, located)
  }
  forEachChild(schema, (child) => collect(enter(child, located), index, outermost))
}

/** An `$id` that begins with `#` is an anchor (draft 06). */
export function hasId ({ $id }: SchemaObject): boolean {
  return typeof $id === 'string' && !$id.startsWith('#') && $id !== ''
}

export function refOf ({ $ref, $dynamicRef, $recursiveRef }: SchemaObject): string | undefined {
  const ref = $ref ?? $dynamicRef ?? $recursiveRef
  return typeof ref === 'string' ? ref : undefined
}

function toUri (id: string, base: string): [uri: string, fragment: string] {
  // A URN cannot be the base of a relative URL. Such an id is then used as it is written.
  const absolute = URL.canParse(id, base) ? new URL(id, base).href : id
  const whole = id.startsWith('#') ? base + id : absolute
  const [uri = '', fragment = ''] = whole.split('#')
  return [uri, fragment]
}
