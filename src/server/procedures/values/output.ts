import { isObject } from '../../../wire/objects.ts'
import { FST_WEBSOCK_ASYNC } from '../../errors.ts'
import { isPlainObject, toJson } from '../../foreign-value.ts'
import { isAsyncValibot } from '../../schemas/async-check.ts'
import { buildCallCheck, Mismatch, rejectPromise, type Check } from '../../schemas/check.ts'
import type { MessageCompilers } from '../../schemas/compilers.ts'
import { withDeclaredSchema } from '../../schemas/zod/declared-schema.ts'
import { buildStandardCheck, buildStrip, isStandardSchema } from '../../schemas/strip.ts'
import { forbidPromises } from '../../schemas/zod/zod-callbacks.ts'
import {
  buildZodEncode, checksOf, hasZodCodec, isOverwrite, isZodSchema
} from '../../schemas/zod/zod.ts'
import { dropFields, type Parsed } from './drop-fields.ts'
import { checkValidator, isJsonSchema } from '../../schemas/schema-library.ts'
import { buildFindUndeclared, isArkType } from '../../schemas/undeclared-fields.ts'
import type { Warnings } from '../warnings.ts'

/** Applies a schema to a value that is to be sent. Throws if the value violates it. */
export type Strip = (value: unknown) => unknown

/** The verdict of a validator that accepts a value, but returns none. */
const ACCEPTED = Symbol('accepted')

/** A `lazy` is assumed to copy, because its getter may throw until the app has started. */
const COPYING_TYPES = new Set<unknown>([
  'object', 'strict_object', 'loose_object', 'object_with_rest', 'record', 'intersection', 'lazy',
  'array', 'tuple', 'strict_tuple', 'loose_tuple', 'tuple_with_rest'
])

const PROBLEMS = {
  unstripped: 'strips nothing, because the validator compiler returns no stripped copy: make it ' +
    'return `{ value }`',
  untransformed: 'is sent without the transform or default of its schema, because the validator ' +
    'compiler returns no parsed copy: to apply them, make it return `{ value }`'
}
const UNDECLARED = 'is sent unstripped, because ArkType keeps the fields that a schema does not ' +
  "declare: call `.onDeepUndeclaredKey('delete')` on the schema"

/** Compiles an `output`, a `message` or the schema of an error. `part` says which. */
export function buildOutputStrip (
  part: string, declared: object, ofRoute: MessageCompilers, warnings: Warnings, isJson: boolean
): Strip {
  if (isJsonSchema(declared)) return buildStrip(declared, ofRoute)
  if (isAsyncValibot(declared)) return () => { throw new FST_WEBSOCK_ASYNC('the schema') }
  const schema = forbidPromises(declared)
  const compilers = withDeclaredSchema(ofRoute, declared, schema)
  checkValidator(schema, compilers)
  if (hasZodCodec(schema)) return buildZodEncode(schema)

  const parse = isStandardSchema(schema) ? buildStandardCheck(schema, 'the schema') : undefined
  const check = parse !== undefined && !compilers.hasCustomValidator
    ? parse
    : buildStrippingCheck(schema, compilers, parse, isJson, (kind, path) => {
      warnings.warn(kind, part + path, PROBLEMS[kind])
    })
  const findUndeclared = isArkType(schema) ? buildFindUndeclared(schema, compilers) : undefined
  return (value) => {
    const stripped = check(value)
    if (stripped instanceof Mismatch) {
      throw stripped.cause instanceof FST_WEBSOCK_ASYNC ? stripped.cause : stripped.toError()
    }
    if (findUndeclared !== undefined && !warnings.isLogged('undeclared')) {
      const path = findUndeclared(stripped, value)
      if (path !== undefined) warnings.warn('undeclared', part + path, UNDECLARED)
    }
    return stripped
  }
}

/**
 * Fastify lets a validator return a boolean, or the value as it was, because its serializer strips.
 * A serializer would turn dates into strings, so here the schema's own `parse` strips instead.
 */
function buildStrippingCheck (
  schema: object, compilers: MessageCompilers, parse: Check | undefined, isJson: boolean,
  warn: (kind: keyof typeof PROBLEMS, path: string) => void
): Check {
  const validate = buildCallCheck(schema, compilers, () => ACCEPTED)
  const mayBeSame = mayTransformInPlace(schema)
  return (value) => {
    const verdict = validate(value)
    // A validator that is async for the sake of inputs need not keep a schema from being sent.
    if (verdict instanceof Promise && parse !== undefined) return parse(value)
    rejectPromise(verdict, 'the validator of the schema')
    if (verdict !== ACCEPTED && (verdict !== value || !isObject(value) || mayBeSame)) return verdict

    let parsed = parseIfPossible(parse, value)
    const shown = isJson ? applyToJson(value, parsed?.value) : value
    const hasToJson = !Object.is(shown, value)
    if (hasToJson) parsed = parseIfPossible(parse, shown)
    if (parsed === undefined) {
      if (hasToJson || (isObject(value) && verdict === ACCEPTED)) warn('unstripped', '')
      return value
    }
    const reduced = dropFields(shown, parsed.value, (rest) => parseIfPossible(parse, rest))
    if (reduced.untransformed !== undefined) warn('untransformed', reduced.untransformed)
    return reduced.value
  }
}

/**
 * A transform of the root may change the value in place, which must not happen twice. But a pipe
 * with an object or an array schema returns a copy.
 */
function mayTransformInPlace (schema: object): boolean {
  return mayTransform(schema) && !isCopying(schema)
}

/** Looks through unions and wrappers, such as `nullable`. */
function mayTransform (schema: unknown): boolean {
  if (typeof schema !== 'object' || schema === null) return false
  if (!isZodSchema(schema)) {
    const { wrapped, options } = schema as Readonly<Record<string, unknown>>
    return 'pipe' in schema || [wrapped, options].flat().some(mayTransform)
  }
  const { def } = schema._zod
  if (def.type === 'pipe' || checksOf(def).some(isOverwrite)) return true
  return [def.innerType, def.options].flat().some(mayTransform)
}

/** Looks through the pipes, wrappers and unions of zod and valibot. */
function isCopying (schema: unknown): boolean {
  if (typeof schema !== 'object' || schema === null) return false
  const def = (isZodSchema(schema) ? schema._zod.def : schema) as Readonly<Record<string, unknown>>
  if (COPYING_TYPES.has(def.type)) return true
  return [def.in, def.out, def.innerType, def.pipe, def.wrapped, def.options].flat().some(isCopying)
}

/**
 * Compatibility (0.6.0): the value itself was sent, so its `toJSON` could mask a declared field.
 * Applies it wherever the schema has made a copy. Returns `given` if that changes nothing.
 */
function applyToJson (given: unknown, copy: unknown): unknown {
  const isCopy = given !== copy && (isPlainObject(copy) || Array.isArray(copy))
  if (!isCopy || typeof given !== 'object' || given === null) return given
  const json = toJson(given)
  if (typeof json !== 'object' || json === null) return json
  const changed = Object.entries(copy).flatMap(([key, copied]): Array<[string, unknown]> => {
    const child: unknown = Reflect.get(json, key)
    const shown = applyToJson(child, copied)
    return Object.is(shown, child) ? [] : [[key, shown]]
  })
  if (changed.length === 0) return json
  const fields = Object.fromEntries(changed)
  return Array.isArray(json) ? Object.assign([...json], fields) : { ...json, ...fields }
}

/** Compatibility (0.6.0): a value that the validator accepts is sent, whatever its schema says. */
function parseIfPossible (parse: Check | undefined, given: unknown): Parsed | undefined {
  try {
    const value = parse?.(given)
    return parse === undefined || value instanceof Mismatch ? undefined : { value }
  } catch (error) {
    // The Standard Schema interface of some libraries, such as yup, is always async.
    if (error instanceof FST_WEBSOCK_ASYNC) return undefined
    throw error
  }
}
