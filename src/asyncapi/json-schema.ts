import {
  copyChildren, hasSubschemas, isObject, toObject, type SchemaObject
} from '../server/messages/subschemas.ts'
import type { DocumentSchema } from './types.ts'

/** The side of a transforming schema that is on the wire. */
export type Side = 'input' | 'output'

/**
 * The interface by which zod, ArkType and others convert to JSON Schema:
 * https://standardschema.dev.
 */
interface StandardSchema {
  readonly '~standard': {
    readonly vendor?: string
    readonly jsonSchema?: Readonly<Record<Side, (options: object) => unknown>>
  }
}

const TYPES: ReadonlySet<unknown> = new Set(
  ['string', 'number', 'integer', 'boolean', 'object', 'array', 'null'])
/**
 * Keywords that are not copied to a document: identifiers (references lead to `components`),
 * keywords to which AsyncAPI gives another meaning, and functions or texts of a validator.
 */
const LEFT_OUT = new Set([
  '__proto__',
  '$anchor',
  '$async',
  '$comment',
  '$defs',
  '$dynamicAnchor',
  '$dynamicRef',
  '$id',
  '$recursiveAnchor',
  '$recursiveRef',
  '$ref',
  '$schema',
  '$vocabulary',
  '~standard',
  'definitions',
  'discriminator',
  'errorMessage',
  'id',
  'schema',
  'schemaFormat'
])

/**
 * Converts a schema to JSON Schema. Returns a JSON Schema unchanged, and converts zod and others by
 * the Standard JSON Schema interface. Throws a TypeError for other schemas.
 */
export function toJsonSchema (schema: unknown, side: Side): SchemaObject {
  if (typeof schema === 'boolean') return toObject(schema)
  // Schemas of some libraries are functions or classes.
  if (!isObject(schema) && typeof schema !== 'function') {
    throw new TypeError(`${typeof schema} is not a schema`)
  }
  if (isStandard(schema)) {
    const { vendor, jsonSchema } = schema['~standard']
    const options = vendor === 'zod' ? { libraryOptions: { unrepresentable: 'any' } } : {}
    const converted = jsonSchema?.[side]({ target: 'draft-07', ...options })
    if (isObject(converted)) return converted
  }
  const prototype: unknown = Object.getPrototypeOf(schema)
  if (isStandard(schema) || (prototype !== Object.prototype && prototype !== null)) {
    throw new TypeError(
      'it is not JSON Schema and cannot be converted to it: let `transform` convert it'
    )
  }
  return schema as SchemaObject
}

/** The vendor of a schema with the Standard Schema interface, such as `zod`. */
export function vendorOf (schema: unknown): string | undefined {
  return isObject(schema) && isStandard(schema) ? schema['~standard'].vendor : undefined
}

/**
 * Copies a schema to draft 07, as JSON data, without identifiers and references. Calls `convert`
 * for each subschema.
 */
export function copySchema (
  schema: SchemaObject,
  convert: (child: unknown) => unknown
): DocumentSchema {
  const copy: Record<string, unknown> = {}
  for (const [keyword, value] of Object.entries(toDraft07(schema))) {
    const copied = LEFT_OUT.has(keyword) ? undefined : copyKeyword(keyword, value, convert)
    if (copied !== undefined) copy[keyword] = copied
  }
  return copy
}

function copyKeyword (
  keyword: string,
  value: unknown,
  convert: (child: unknown) => unknown
): unknown {
  if (hasSubschemas(keyword)) return copyChildren(keyword, value, convert)
  // OpenAPI has an object of examples.
  return keyword === 'examples' && !Array.isArray(value) ? undefined : toJson(value)
}

/** Replaces keywords of later drafts, of OpenAPI and of TypeBox by those of draft 07. */
function toDraft07 (schema: SchemaObject): SchemaObject {
  const { nullable, example, prefixItems, dependentRequired, dependentSchemas, ...kept } = schema
  const types = [kept['type']].flat().filter((name) => name !== undefined)
  const known = types.filter((name) => TYPES.has(name))
  const isNullable = nullable === true && known.length > 0 && !known.includes('null')
  return {
    ...kept,
    ...(isNullable && { type: [...known, 'null'] }),
    // TypeBox has types such as `bigint` and `undefined`, for validators and codecs that support
    // them.
    ...(known.length < types.length && { type: undefined, 'x-type': types.join(' | ') }),
    ...(example !== undefined && kept['examples'] === undefined && { examples: [example] }),
    ...(Array.isArray(prefixItems) && { items: prefixItems, additionalItems: kept['items'] }),
    ...((dependentRequired ?? dependentSchemas) !== undefined && {
      dependencies: {
        ...kept['dependencies'] as object,
        ...dependentSchemas as object,
        ...dependentRequired as object
      }
    })
  }
}

/** Copies a value as JSON data. Undefined when JSON cannot hold it. */
export function toJson (value: unknown): unknown {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return value
  const text = toText(value)
  return text === undefined ? undefined : JSON.parse(text) as unknown
}

/** Writes a value as JSON. Undefined when JSON cannot hold it. */
export function toText (value: unknown): string | undefined {
  return JSON.stringify(value, (_key, item: unknown) =>
    typeof item === 'bigint' ? Number(item) : item
  ) as string | undefined
}

function isStandard (schema: object): schema is StandardSchema {
  return '~standard' in schema && isObject(schema['~standard'])
}
