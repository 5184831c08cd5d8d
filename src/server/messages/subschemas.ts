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

/** Tells whether a value is an object and not an array, as a JSON Schema is. */
export function isObject (value: unknown): value is SchemaObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Converts the boolean schemas `true` and `false` to objects. */
export function toObject (schema: unknown): SchemaObject {
  if (isObject(schema)) return schema
  return schema === false ? { not: {} } : {}
}

export function hasSubschemas (keyword: string): boolean {
  return LIST.has(keyword) || MAP.has(keyword) || SCHEMA.has(keyword)
}

/** Calls `visit` for each direct subschema that is an object. */
export function forEachChild (schema: SchemaObject, visit: (child: SchemaObject) => void): void {
  for (const [keyword, value] of Object.entries(schema)) {
    copyChildren(keyword, value, (child) => { if (isObject(child)) visit(child) })
  }
}

/** Copies a keyword's value with each subschema converted. Undefined if it has no subschemas. */
export function copyChildren (
  keyword: string,
  value: unknown,
  convert: (child: unknown) => unknown
): unknown {
  if (LIST.has(keyword) && Array.isArray(value) && value.length > 0) return value.map(convert)
  if (MAP.has(keyword) && isObject(value)) {
    return Object.fromEntries(Object.entries(value).map(([key, item]) =>
      [key, Array.isArray(item) ? item : convert(item)]))
  }
  const isSchema = typeof value === 'boolean' || isObject(value)
  return SCHEMA.has(keyword) && isSchema ? convert(value) : undefined
}
