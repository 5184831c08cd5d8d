import {
  contains, hasZodCodec, isZodSchema, keysOf, type ZodDefinition, type ZodRun, type ZodSchema
} from './zod.ts'

/** The types that fail, or do nothing, while zod encodes. */
const FORWARD_ONLY = new Set(['transform', 'default', 'prefault', 'catch'])

/**
 * Returns the schema with which to encode. Its parts without a codec are parsed as usual, so that a
 * codec elsewhere in the schema does not disable their defaults and transforms.
 *
 * @param copies The result for each schema that has been visited, which ends the recursion.
 */
export function toEncoder (schema: ZodSchema, copies = new Map<ZodSchema, ZodSchema>()): ZodSchema {
  return copies.getOrInsertComputed(schema, () => {
    if (contains(schema, ({ type }) => FORWARD_ONLY.has(type)) !== true) return schema
    if (!hasZodCodec(schema)) return alwaysForward(schema)
    const { def, constr: Schema } = schema._zod
    // Both sides of a codec or a pipe must run in the same direction.
    if (def.type === 'pipe') return schema
    return new Schema(mapDefinition(schema, (child) => toEncoder(child, copies)))
  })
}

/** Returns a view of a schema that parses from input to output, even while its parent encodes. */
function alwaysForward (schema: ZodSchema): ZodSchema {
  const run: ZodRun = (payload, context) =>
    schema._zod.run(payload, { ...context, direction: 'forward' })
  const internals: unknown = Object.create(schema._zod, { run: { value: run, writable: true } })
  return Object.create(schema, { _zod: { value: internals } }) as ZodSchema
}

/** Copies the definition of a schema, replacing the schemas that it contains. */
function mapDefinition (
  { _zod: { def, innerType } }: ZodSchema, replace: (child: ZodSchema) => ZodSchema
): ZodDefinition {
  const copy = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.some(isZodSchema) ? value.map(copy) : value
    return isZodSchema(value) ? replace(value) : value
  }
  const fields = Object.fromEntries(keysOf(def).map((key) => [key, copy(def[key])]))
  const defaultValue = Object.getOwnPropertyDescriptor(def, 'defaultValue')
  if (defaultValue !== undefined) Object.defineProperty(fields, 'defaultValue', defaultValue)
  // Recursion passes through `lazy` or a getter in `shape`, so both are copied on demand.
  if (def.type === 'lazy') fields.getter = () => copy(innerType)
  if (def.type === 'object') fields.shape = mapLazily(def.shape as object, copy)
  return fields as ZodDefinition
}

function mapLazily (source: object, convert: (value: unknown) => unknown): object {
  const result = {}
  for (const [key, value] of Object.entries(source)) {
    Object.defineProperty(result, key, {
      enumerable: true, configurable: true, get: () => convert(value)
    })
  }
  return result
}
