import { isRecord } from '../../../wire/objects.ts'

/** A JSON Schema as an object; `true` and `false` are `{}` and `{ not: {} }`. */
export type SchemaObject = Readonly<Record<string, unknown>>

/** Keywords whose value is a schema. */
const SCHEMA = new Set([
  'additionalItems',
  'additionalProperties',
  'contains',
  'else',
  'if',
  'items',
  'not',
  'propertyNames',
  'then',
  'unevaluatedItems',
  'unevaluatedProperties'
])
/** Keywords whose value is an array of schemas. */
const LIST = new Set(['allOf', 'anyOf', 'items', 'oneOf', 'prefixItems'])
/** Keywords whose value is an object of schemas. */
const MAP = new Set([
  '$defs',
  'definitions',
  'dependencies',
  'dependentSchemas',
  'patternProperties',
  'properties'
])

const kFluentSchema = Symbol.for('fluent-schema-object')
/** A builder with an `$id` is converted once, because Ajv rejects a second object with it. */
const schemasByBuilder = new WeakMap<object, object>()

/** Converts the boolean schemas `true` and `false` to objects. */
export function toObject (schema: unknown): SchemaObject {
  if (isRecord(schema)) return schema
  return schema === false ? { not: {} } : {}
}

/** Converts a builder of fluent-json-schema to JSON Schema, as Fastify does. */
export function fromFluent<T> (schema: T): T | object {
  if (!isRecord(schema) || !isFluentBuilder(schema)) return schema
  const converted = schemasByBuilder.get(schema) ?? schema.valueOf()
  // Other builders are converted for each use, because a compiler may edit the schema it gets.
  if (someSubschema(toObject(converted), (part) => '$id' in part)) {
    schemasByBuilder.set(schema, converted)
  }
  return converted
}

export function isFluentBuilder (schema: SchemaObject): boolean {
  return schema.isFluentSchema === true || Reflect.get(schema, kFluentSchema) === true
}

export function hasSubschemas (keyword: string): boolean {
  return LIST.has(keyword) || MAP.has(keyword) || SCHEMA.has(keyword)
}

/** Calls `visit` for each direct subschema that is an object. */
export function forEachChild (schema: SchemaObject, visit: (child: SchemaObject) => void): void {
  for (const [keyword, value] of Object.entries(schema)) {
    copyChildren(keyword, value, (child) => { if (isRecord(child)) visit(child) })
  }
}

/** True if the schema or one inside it passes the test. It follows no references. */
export function someSubschema (
  schema: SchemaObject, test: (schema: SchemaObject) => boolean
): boolean {
  let isFound = test(schema)
  forEachChild(schema, (child) => { isFound ||= someSubschema(child, test) })
  return isFound
}

/**
 * Copies a keyword's value with each subschema converted. Undefined if it has no subschemas. `key`
 * is the place of a subschema in an array or an object.
 */
export function copyChildren (
  keyword: string,
  value: unknown,
  convert: (child: unknown, key?: string | number) => unknown
): unknown {
  if (LIST.has(keyword) && Array.isArray(value) && value.length > 0) return value.map(convert)
  if (MAP.has(keyword) && isRecord(value)) {
    return Object.fromEntries(Object.entries(value).map(([key, item]) =>
      [key, Array.isArray(item) ? item : convert(item, key)]))
  }
  const isSchema = typeof value === 'boolean' || isRecord(value)
  return SCHEMA.has(keyword) && isSchema ? convert(value) : undefined
}

/** The members of `anyOf` or `oneOf`. Empty for a schema with neither or both. */
export function alternativesOf ({ anyOf, oneOf }: SchemaObject): readonly SchemaObject[] {
  if (anyOf !== undefined && oneOf !== undefined) return []
  const members = anyOf ?? oneOf
  return Array.isArray(members) ? members.map(toObject) : []
}

/** A shallow, writable copy. It keeps the symbols and hidden properties that TypeBox relies on. */
export function cloneSchema (
  schema: SchemaObject, omitted: readonly string[]
): Record<string, unknown> {
  const copy = {}
  for (const key of Reflect.ownKeys(schema)) {
    if (typeof key === 'string' && omitted.includes(key)) continue
    Object.defineProperty(copy, key, {
      value: schema[key as string],
      enumerable: Object.prototype.propertyIsEnumerable.call(schema, key),
      writable: true,
      configurable: true
    })
  }
  return copy
}

/** True for a schema of zod, valibot, ArkType, Joi or a similar library. */
export function isLibrarySchema (schema: object): boolean {
  if (typeof schema === 'function') return true
  const isStandard = '~standard' in schema
  // This comes first, because reading `validate` from a frozen zod schema throws.
  if (isStandard && Object.getPrototypeOf(schema) !== Object.prototype) return true
  if (typeof (schema as SchemaObject).validate === 'function') return true
  if (!isStandard) return false
  // The JSON Schemas that such libraries export may have `~standard` too, but are plain data.
  return Object.values(schema).some((value) => typeof value === 'function') ||
    !isAlsoJsonSchema(schema as SchemaObject)
}

/**
 * Whether a plain object with `~standard` says what its values contain. A mere `type` or
 * `description` does not, and a serializer would take it for a schema that allows anything.
 */
function isAlsoJsonSchema (schema: SchemaObject): boolean {
  // No schema of zod itself is a plain object.
  if (toObject(schema['~standard']).vendor === 'zod' && !hasVisibleStandard(schema)) return true
  let hasChild = false
  forEachChild(schema, () => { hasChild = true })
  return hasChild || '$ref' in schema
}

/** A library hides the `~standard` of a JSON Schema that it exports. */
export function hasVisibleStandard (schema: object): boolean {
  return Object.prototype.propertyIsEnumerable.call(schema, '~standard')
}
