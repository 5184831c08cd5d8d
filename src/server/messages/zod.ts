/*
 * A zod 4 schema has an input side (on the wire) and an output side (in the handler). A validator
 * only goes from input to output. This file covers the other cases, through the `_zod` property
 * that zod provides for libraries, so that zod need not be a dependency.
 */

interface ZodDefinition {
  readonly type: string
  readonly [key: string]: unknown
}

interface ZodPayload {
  readonly value: unknown
  readonly issues: ReadonlyArray<{ readonly code: string, readonly path?: readonly PropertyKey[] }>
}

interface ZodSchema {
  readonly _zod: {
    readonly def: ZodDefinition
    readonly constr: new (def: ZodDefinition) => ZodSchema
    /** The cached target of `z.lazy`. */
    readonly innerType?: ZodSchema
    readonly run: (payload: ZodPayload, context: object) => ZodPayload
  }
}

interface ZodCheck {
  readonly _zod: { readonly def: { readonly check?: string } }
}

// A `z.lazy` may create a new schema at each level, so a search cannot rely on finding a cycle.
const MAX_SEARCHED_SCHEMAS = 10_000

export function isZodSchema (value: unknown): value is ZodSchema {
  return (value as Partial<ZodSchema> | null | undefined)?._zod?.run !== undefined
}

/** True for a zod schema that contains a two-way transform, such as `z.codec`. */
export function hasZodCodec (schema: unknown): boolean {
  return contains(schema, (def) => def.reverseTransform !== undefined)
}

function contains (root: unknown, predicate: (def: ZodDefinition) => boolean): boolean {
  const schemas = new Set([root].filter(isZodSchema))
  for (const { _zod: { def, innerType } } of schemas) {
    if (predicate(def)) return true
    if (schemas.size > MAX_SEARCHED_SCHEMAS) break
    const children = [innerType, ...Object.values(def), ...Object.values(def.shape ?? {})].flat()
    for (const child of children.filter(isZodSchema)) schemas.add(child)
  }
  return false
}

/** Converts output to input, like `z.encode`. Throws when the value does not match. */
export function zodEncode (schema: object, value: unknown): unknown {
  const context = { direction: 'backward', async: false }
  const result = (schema as ZodSchema)._zod.run({ value, issues: [] }, context)
  const [issue] = result.issues
  if (issue === undefined) return result.value
  const path = ['message', ...issue.path ?? []].map(String).join('/')
  throw new TypeError(`${path} does not match its schema: ${issue.code}`)
}

/**
 * Returns a schema that validates the output side of a zod schema. The result of a one-way
 * transform has no schema, so any value is accepted there. Other schemas are returned unchanged.
 */
export function toOutputSchema (schema: object): object {
  const hasTransform = contains(schema, (def) =>
    def.type === 'pipe' || def.type === 'transform' || checksOf(def).some(isOverwrite))
  return hasTransform ? copyOutputSide(schema, new Map()) as object : schema
}

function checksOf ({ checks = [] }: ZodDefinition): readonly ZodCheck[] {
  return checks as readonly ZodCheck[]
}

/** zod stores a transform that keeps the type, such as `overwrite` or `trim`, as a check. */
function isOverwrite (check: ZodCheck): boolean {
  return check._zod.def.check === 'overwrite'
}

function copyOutputSide (value: unknown, copies: Map<ZodSchema, ZodSchema>): unknown {
  const copy = (child: unknown): unknown => copyOutputSide(child, copies)
  if (Array.isArray(value)) return value.some(isZodSchema) ? value.map(copy) : value
  if (!isZodSchema(value)) return value
  const { def, constr: Schema, innerType } = value._zod
  if (def.type === 'pipe') return copy(def.out)
  const known = copies.get(value)
  if (known !== undefined) return known

  // zod caches the target of `lazy` in a private key, which must not be carried over.
  const entries = Object.entries(def).filter(([key]) => !key.startsWith('_'))
  const fields = Object.fromEntries(entries.map(([key, child]) => [key, copy(child)]))
  // Recursion passes through `lazy` or a getter in `shape`, so both are copied on demand.
  if (def.type === 'lazy') fields.getter = () => copy(innerType)
  if (def.type === 'object') fields.shape = mapLazily(def.shape as object, copy)
  if (def.type === 'transform') fields.transform = (same: unknown) => same
  fields.checks = checksOf(def).filter((check) => !isOverwrite(check))
  const schema = new Schema(fields as ZodDefinition)
  copies.set(value, schema)
  return schema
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
