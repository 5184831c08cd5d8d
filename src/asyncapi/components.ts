import { createHash } from 'node:crypto'
import {
  enter, hasId, isOnlyReference, refOf, resolve, type Located
} from '../server/messages/references.ts'
import {
  forEachChild, isObject, toObject, type SchemaObject
} from '../server/messages/subschemas.ts'
import { copySchema, toText } from './json-schema.ts'
import type { DocumentSchema } from './types.ts'

/** Names the component of a schema. The parameters are those of @fastify/swagger. */
export type BuildLocalReference = (
  schema: SchemaObject,
  baseUri: string,
  fragment: string,
  i: number
) => string

interface SchemaText {
  readonly text: string
  /** The schemas that it refers to directly. */
  readonly references: readonly Located[]
}

/** The schemas of one document. Each referenced schema becomes one component. */
export class SchemaBook {
  readonly components: Record<string, DocumentSchema> = {}
  readonly #buildName: BuildLocalReference
  readonly #names = new Map<SchemaObject, string>()
  readonly #sources = new Map<string, Located>()
  /** For each name that several schemas want: the names that they got, by their digests. */
  readonly #namesakes = new Map<string, Map<string, string>>()
  readonly #texts = new Map<SchemaObject, SchemaText>()

  constructor (buildName: BuildLocalReference = nameOf) {
    this.#buildName = buildName
  }

  /**
   * Converts a schema for the document. Throws a TypeError for a reference that cannot be resolved.
   */
  add (located: Located): DocumentSchema {
    const converted = toObject(this.#convert(located.schema, located))
    // With a name, the schema contains a reference to itself, and has become a component.
    const name = this.#names.get(located.schema)
    return name === undefined ? converted : toReference(name)
  }

  #convert (schema: unknown, parent: Located, inPlace = false): DocumentSchema | boolean {
    if (!isObject(schema)) return schema !== false
    const located = enter(schema, parent)
    if (!inPlace && hasId(schema)) return toReference(this.#name(located, '#'))
    const copy = copySchema(schema, (child) => this.#convert(child, located))
    const ref = refOf(schema)
    if (ref === undefined) return copy
    const reference = toReference(this.#name(resolveOrThrow(ref, located), ref))
    // Draft 07 ignores keywords beside a reference. Ajv does not.
    return isOnlyReference(schema) ? reference : { allOf: [reference], ...copy }
  }

  /** The name of a schema's component. Creates the component if it does not exist. */
  #name (located: Located, ref: string): string {
    const { schema } = located
    const known = this.#names.get(schema)
    if (known !== undefined) return known
    const fragment = ref.includes('#') ? ref.slice(ref.indexOf('#')) : '#'
    const given = this.#buildName(schema, located.base, fragment, this.#sources.size)
    const wanted = toSafeKey(given.replace(/[^\w.-]+/g, '-').replace(/^-+|-+$/g, '')) || 'schema'
    const name = this.#sources.has(wanted) ? this.#nameBeside(wanted, located) : wanted
    this.#names.set(schema, name)
    if (this.#sources.has(name)) return name
    this.#sources.set(name, located)
    // Reserves the place, so that components are in the order in which they are found.
    this.components[name] = {}
    this.components[name] = toObject(this.#convert(schema, located, true))
    return name
  }

  /** The name of an equal schema of another route, or else a free name. */
  #nameBeside (wanted: string, located: Located): string {
    const namesakes = this.#namesakes.get(wanted) ?? new Map<string, string>()
    this.#namesakes.set(wanted, namesakes)
    const digest = this.#digestOf(located)
    for (let n = namesakes.size + 1; !namesakes.has(digest); n++) {
      const name = n === 1 ? wanted : `${wanted}-${n}`
      const source = this.#sources.get(name)
      namesakes.set(source === undefined ? digest : this.#digestOf(source), name)
    }
    return namesakes.get(digest) as string
  }

  /** A hash of the texts of a schema and of all schemas that it refers to. */
  #digestOf (located: Located): string {
    const texts = new Set<string>()
    const found = [located]
    for (const next of found) {
      const { text, references } = this.#textOf(next)
      if (texts.has(text)) continue
      texts.add(text)
      found.push(...references)
    }
    return createHash('sha256').update([...texts].join('\n')).digest('base64')
  }

  #textOf (located: Located): SchemaText {
    const known = this.#texts.get(located.schema)
    if (known !== undefined) return known
    const references: Located[] = []
    const visit = (child: SchemaObject, parent: Located): void => {
      const at = enter(child, parent)
      const ref = refOf(child)
      if (ref !== undefined) references.push(resolveOrThrow(ref, at))
      forEachChild(child, (inner) => visit(inner, at))
    }
    visit(located.schema, located)
    const text = { text: toText(located.schema) ?? '', references }
    this.#texts.set(located.schema, text)
    return text
  }
}

function resolveOrThrow (ref: string, from: Located): Located {
  const target = resolve(ref, from)
  if (target !== undefined) return target
  throw new TypeError(
    `the reference ${ref} cannot be resolved: share its schema by app.addSchema, or let ` +
    '`transform` convert it'
  )
}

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

/** Renames the key that would set the prototype of an object, here or in a reader. */
export function toSafeKey (key: string): string {
  return key === '__proto__' ? 'proto' : key
}

function toReference (name: string): DocumentSchema {
  return { $ref: `#/components/schemas/${name}` }
}
