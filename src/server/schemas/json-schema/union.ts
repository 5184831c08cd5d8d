import { findDiscriminator, isLiteral, type Literal } from './discriminator.ts'
import { dereference, enter, type Located } from './references.ts'
import { alternativesOf, cloneSchema, type SchemaObject } from './subschemas.ts'

/** A union in which every member has the discriminator. */
export interface DiscriminatedUnion {
  readonly located: Located
  /** The discriminator's path in a message: `event`, `0` for the first item, `data/type`. */
  readonly field: string
  /** Reads the discriminator of a message. Undefined when there is no literal. */
  readonly read: (message: unknown) => Literal | undefined
  /** The members that allow each value. */
  readonly groups: ReadonlyMap<Literal, readonly Located[]>
  /** False when a message without the discriminator may be valid. */
  readonly isEnforced: boolean
}

// Keywords that may accompany `anyOf` or `oneOf` without restricting it.
const ANNOTATIONS = new Set([
  'anyOf',
  'oneOf',
  '$comment',
  '$defs',
  '$id',
  '$schema',
  'definitions',
  'deprecated',
  'description',
  'discriminator',
  'examples',
  'title',
  // TypeBox's name of the type.
  '~kind'
])

/** Returns undefined unless the schema is a union and all its members have a discriminator. */
export function findDiscriminatedUnion (schema: Located): DiscriminatedUnion | undefined {
  const located = dereference(schema)
  const members = flatten(located)
  const discriminator = findDiscriminator(members)
  if (discriminator === undefined || discriminator.members.length < members.length) return undefined
  const { path, groups, isEnforced } = discriminator
  return { located, field: path.join('/'), read: buildRead(path), groups, isEnforced }
}

/** The members of a union. A plain `anyOf` inside an `anyOf` is replaced by its own members. */
export function flatten (union: Located): Located[] {
  return alternativesOf(union.schema).flatMap((member) => {
    const isPlainUnion = 'anyOf' in union.schema && alternativesOf(member).length > 0 &&
      'anyOf' in member && !('$id' in member) && constraintsOf(member).length === 0
    return isPlainUnion ? flatten(enter(member, union)) : [enter(member, union)]
  })
}

/**
 * The keywords with which a union restricts its members. This includes non-enumerable ones, such
 * as the refinements of TypeBox.
 */
export function constraintsOf (union: SchemaObject): string[] {
  return Object.getOwnPropertyNames(union).filter((keyword) => !ANNOTATIONS.has(keyword))
}

/**
 * The members of a union that adds nothing to their content. Empty for any other schema.
 *
 * @param discriminator The name of a field that every member is known to require.
 */
export function membersOf (schema: object, discriminator?: string): readonly SchemaObject[] {
  const members = alternativesOf(schema as SchemaObject)
  const isRequiredByAll = (name: unknown): boolean => name === discriminator ||
    members.every(({ required }) => Array.isArray(required) && required.includes(name))
  const addsNothing = Object.entries(schema).every(([keyword, value]) =>
    ANNOTATIONS.has(keyword) ||
    keyword === 'type' ||
    // OpenAPI documents repeat the discriminator in the union's `required`.
    (keyword === 'required' && Array.isArray(value) && value.every(isRequiredByAll)))
  return addsNothing ? members : []
}

/** Copies a union with all its constraints, but only some of its members. */
export function narrow (union: Located, members: readonly Located[]): Located {
  const copy = cloneSchema(union.schema, ['$id', 'discriminator'])
  copy['anyOf' in copy ? 'anyOf' : 'oneOf'] = members.map(({ schema }) => schema)
  return { ...union, schema: copy }
}

function buildRead ([name = '', ...inner]: readonly string[]): DiscriminatedUnion['read'] {
  if (inner.length === 0) return (message) => readLiteral(message, name)
  const read = buildRead(inner)
  return (message) => read((message as Record<string, unknown> | null | undefined)?.[name])
}

/** Reads a field or item. Undefined when the message has no literal there. */
function readLiteral (message: unknown, name: string): Literal | undefined {
  if (typeof message !== 'object' || message === null) return undefined
  const value = (message as Record<string, unknown>)[name]
  return isLiteral(value) ? value : undefined
}

/** Reads the key of a message's callback in `on`. Keys are strings, so the number 1 gives `'1'`. */
export function readCallbackKey (message: unknown, field: string): string {
  const value = readLiteral(message, field)
  return typeof value === 'string' ? value : String(value ?? '')
}
