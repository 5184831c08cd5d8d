import { hash } from 'node:crypto'
import { isRecord } from '../wire/objects.ts'
import {
  enter, hasId, isOnlyReference, refOf, resolve, type Located
} from '../server/schemas/json-schema/references.ts'
import {
  forEachChild, toObject, type SchemaObject
} from '../server/schemas/json-schema/subschemas.ts'
import { copySchema, stringify } from './json-schema.ts'
import type { DocumentSchema } from './types.ts'

/** Returns the name of a schema in `components.schemas`, as in @fastify/swagger. */
export type BuildLocalReference = (
  schema: SchemaObject,
  baseUri: string,
  fragment: string,
  i: number
) => string

const REFERENCE_PREFIX = '#/components/schemas/'

interface SerializedSchema {
  readonly text: string
  /** The schemas that it refers to directly. */
  readonly references: readonly Located[]
}

/**
 * Builds `components.schemas`. Each schema that has an `$id` or is referenced becomes a component.
 *
 * Fastify contexts can have different schemas with the same `$id`. Equal ones share a component,
 * and the others get a suffix: `User`, `User-2`.
 */
export class Components {
  readonly schemas: Record<string, DocumentSchema> = {}
  readonly #buildName: BuildLocalReference
  readonly #names = new Map<SchemaObject, string>()
  /** The original schema of each component, by name. */
  readonly #sources = new Map<string, Located>()
  /** For each name with a collision, the assigned names by the digest of their schema. */
  readonly #variants = new Map<string, Map<string, string>>()
  readonly #serialized = new Map<SchemaObject, SerializedSchema>()

  constructor (buildName: BuildLocalReference = nameOf) {
    this.#buildName = buildName
  }

  /** Converts a schema for the document. Throws a TypeError for an unresolvable reference. */
  add (located: Located): DocumentSchema {
    const converted = toObject(this.#convert(located.schema, located))
    // If the schema refers to itself, the conversion has made it a component.
    const name = this.#names.get(located.schema)
    return name === undefined ? converted : toReference(name)
  }

  /** Follows a converted schema's references to the component, unless they form a cycle. */
  resolve (schema: DocumentSchema): DocumentSchema {
    const seen = new Set<DocumentSchema>()
    let current = schema
    while (typeof current['$ref'] === 'string' && !seen.has(current)) {
      seen.add(current)
      current = this.schemas[current['$ref'].slice(REFERENCE_PREFIX.length)] ?? current
    }
    return current
  }

  #convert (schema: unknown, parent: Located, isInline = false): DocumentSchema | boolean {
    if (!isRecord(schema)) return schema !== false
    const located = enter(schema, parent)
    if (!isInline && hasId(schema)) return toReference(this.#name(located, '#'))
    const copy = copySchema(schema, (child) => this.#convert(child, located))
    const ref = refOf(schema)
    if (ref === undefined) return copy
    const reference = toReference(this.#name(resolveOrThrow(ref, located), ref))
    // Draft 07 ignores the siblings of `$ref`, but Ajv applies them. `allOf` preserves that.
    return isOnlyReference(schema) ? reference : { allOf: [reference], ...copy }
  }

  /** Returns the name of a schema's component, and creates the component on first use. */
  #name (located: Located, ref: string): string {
    const { schema } = located
    const known = this.#names.get(schema)
    if (known !== undefined) return known
    const fragment = ref.includes('#') ? ref.slice(ref.indexOf('#')) : '#'
    const given = this.#buildName(schema, located.base, fragment, this.#sources.size)
    const sanitized = given.replace(/[^\w.-]+/g, '-').replace(/^-+|-+$/g, '')
    const preferred = toSafeKey(sanitized) || 'schema'
    const isTaken = this.#sources.has(preferred)
    const name = isTaken ? this.#resolveCollision(preferred, located) : preferred
    this.#names.set(schema, name)
    if (this.#sources.has(name)) return name
    this.#sources.set(name, located)
    // A placeholder, so that a component is listed before those that it refers to.
    this.schemas[name] = {}
    this.schemas[name] = toObject(this.#convert(schema, located, true))
    return name
  }

  /** Returns the name of an equal schema from another route, or else an unused name. */
  #resolveCollision (preferred: string, located: Located): string {
    const variants = this.#variants.getOrInsertComputed(preferred, () => new Map())
    const digest = this.#digestOf(located)
    for (let n = variants.size + 1; !variants.has(digest); n++) {
      const name = n === 1 ? preferred : `${preferred}-${n}`
      const source = this.#sources.get(name)
      variants.set(source === undefined ? digest : this.#digestOf(source), name)
    }
    return variants.get(digest) as string
  }

  /** Hashes a schema together with all the schemas that it refers to. */
  #digestOf (located: Located): string {
    const texts = new Set<string>()
    const found = [located]
    for (const next of found) {
      const { text, references } = this.#serialize(next)
      if (texts.has(text)) continue
      texts.add(text)
      found.push(...references)
    }
    return hash('sha256', [...texts].join('\n'), 'base64')
  }

  #serialize (located: Located): SerializedSchema {
    const known = this.#serialized.get(located.schema)
    if (known !== undefined) return known
    const references: Located[] = []
    const visit = (child: SchemaObject, parent: Located): void => {
      const at = enter(child, parent)
      const ref = refOf(child)
      if (ref !== undefined) references.push(resolveOrThrow(ref, at))
      forEachChild(child, (inner) => visit(inner, at))
    }
    visit(located.schema, located)
    const text = { text: stringify(located.schema) ?? '', references }
    this.#serialized.set(located.schema, text)
    return text
  }
}

function resolveOrThrow (ref: string, from: Located): Located {
  const target = resolve(ref, from)
  if (target !== undefined) return target
  throw new TypeError(
    `the reference ${ref} cannot be resolved: add its schema with app.addSchema, or replace it ` +
    'in the `transform` option'
  )
}

/** The default name: the end of the `$id`, the key in `$defs`, the title, or a number. */
function nameOf (
  { $id, title }: SchemaObject,
  _baseUri: string,
  fragment: string,
  i: number
): string {
  const last =
    (typeof $id === 'string' ? $id.replace(/#.*$/, '').split(/[/:]/).at(-1) : undefined) ||
    /^#\/(?:definitions|\$defs)\/([^/]+)$/.exec(fragment)?.[1]
  return last || (typeof title === 'string' && title) || `def-${i}`
}

/** Renames `__proto__`, which would set an object's prototype, here or in a client's parser. */
export function toSafeKey (key: string): string {
  return key === '__proto__' ? 'proto' : key
}

function toReference (name: string): DocumentSchema {
  return { $ref: REFERENCE_PREFIX + name }
}
