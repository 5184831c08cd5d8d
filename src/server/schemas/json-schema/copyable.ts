import { isPlainObject } from '../../foreign-value.ts'
import { isLiteral } from './discriminator.ts'
import { enter, refOf, resolve, type Located } from './references.ts'
import { alternativesOf, cloneSchema, hasSubschemas, type SchemaObject } from './subschemas.ts'

/*
 * Says which schemas `declared-copy.ts` can follow. Every list here names what is understood, so an
 * unknown construct is left to the serializer.
 */

const ANNOTATIONS = new Set([
  '$anchor', '$comment', '$defs', '$id', '$schema', 'default', 'definitions', 'deprecated',
  'description', 'examples', 'readOnly', 'title', 'writeOnly'
])
/** The keywords that say what an object or an array contains. */
const CONTENT = [
  'additionalItems', 'additionalProperties', 'items', 'patternProperties', 'properties', 'required'
]
const PRIMITIVE_TYPES = ['string', 'number', 'boolean', 'null']

/** Follows each `$ref` that has at most annotations beside it, other than a default. */
export function followReferences (located: Located): Located {
  const { schema } = located
  const isPlain = hasOnly(schema, ['$ref']) && schema.default === undefined
  const target = isPlain && typeof schema.$ref === 'string' && resolve(schema.$ref, located)
  // The serializer has rejected a cycle of references at startup.
  return target ? followReferences(target) : located
}

/** True for a schema that lets the serializer write any value as `JSON.stringify` does. */
export function allowsAnything (schema: SchemaObject): boolean {
  return hasOnly(schema, [])
}

/**
 * Returns the members of a union in their order, or else the schema itself. Undefined unless the
 * copy can follow all of them.
 *
 * @param isValidated True inside a union, where `oneOf` means exactly one.
 */
export function copyableMembersOf (located: Located, isValidated: boolean): Located[] | undefined {
  const { schema } = located
  const alternatives = alternativesOf(schema)
  if (alternatives.length === 0) return isCopyable(schema) ? [located] : undefined
  // The serializer would merge other keywords into each member.
  if (!hasOnly(schema, isValidated ? ['anyOf'] : ['anyOf', 'oneOf'])) return undefined
  const members = alternatives.map((member) =>
    copyableMembersOf(followReferences(enter(member, located)), true))
  return members.every((found) => found !== undefined) ? members.flat() : undefined
}

function isCopyable (schema: SchemaObject): boolean {
  if (mayInheritKeywords(schema)) return false
  if (refOf(schema) !== undefined || schema.format === 'unsafe') return false
  const literals = [schema.const ?? null, ...(schema.enum ?? []) as unknown[]]
  if (!literals.every((value) => value === null || isLiteral(value))) return false
  // Without a type, the serializer infers one from other keywords.
  if (schema.type === undefined) {
    return hasOnly(schema, ['const', 'enum']) && !allowsAnything(schema)
  }
  return Object.keys(schema).every((keyword) =>
    !hasSubschemas(keyword) || CONTENT.includes(keyword) || ANNOTATIONS.has(keyword))
}

/** The types that a copyable schema allows. Without `type`, it has only primitive literals. */
export function typesOf ({ type = PRIMITIVE_TYPES, nullable }: SchemaObject): unknown[] {
  return [type, nullable === true ? 'null' : []].flat()
}

/** True if a primitive can have the type and the `const` of the schema, and yet be invalid. */
export function constrainsPrimitives (schema: SchemaObject): boolean {
  return !hasOnly(schema, ['type', 'nullable', 'const', ...CONTENT])
}

/** Omits what says nothing about a primitive, and may have references that do not stand alone. */
export function withoutContent (schema: SchemaObject): SchemaObject {
  return cloneSchema(schema, CONTENT)
}

/** True if an object or an array can have the type and the content, and yet be invalid. */
export function constrainsContainers (schema: SchemaObject): boolean {
  return !hasOnly(schema, ['type', 'nullable', ...CONTENT])
}

function hasOnly (schema: SchemaObject, keywords: readonly string[]): boolean {
  return !mayInheritKeywords(schema) &&
    Object.keys(schema).every((key) => keywords.includes(key) || ANNOTATIONS.has(key))
}

/** The serializer reads inherited keywords too. */
function mayInheritKeywords (schema: SchemaObject): boolean {
  return !isPlainObject(schema) || Object.keys(Reflect.getPrototypeOf(schema) ?? {}).length > 0
}
