import { ignoreRejection } from '../foreign-value.ts'
import { getOrAdd } from '../maps.ts'
import { rejectPromise } from './check.ts'
import {
  checksOf, contains, mapDefinition, type ZodCheck, type ZodDefinition, type ZodSchema
} from './zod.ts'

/*
 * Any refinement or transform of a zod schema may return a promise, and only calling it shows
 * whether it does. zod abandons that promise in a synchronous parse, and sometimes in an async one,
 * as when two refinements fail. Its rejection would then end the process.
 *
 * So a procedure uses a copy of such a schema, whose callbacks are wrapped. The parts without a
 * callback are shared with the original.
 */

type Callback = (...args: never[]) => unknown
type Wrap = (callback: Callback) => Callback

const CALLBACK_KEYS = ['fn', 'transform', 'reverseTransform']

/** True for a zod schema that contains a refinement or a transform. */
export function hasZodCallback (schema: unknown): schema is ZodSchema {
  return contains(schema, (def) =>
    def.type === 'custom' || def.transform !== undefined || checksOf(def).some(isCustom))
}

/** Returns a schema that throws FST_WEBSOCK_ASYNC as soon as a callback returns a promise. */
export function forbidPromises (schema: object): object {
  if (!hasZodCallback(schema)) return schema
  return copyWith(schema, new Map(), (callback) => (...args) => {
    const result = callback(...args)
    if (result instanceof Promise) rejectPromise(result, 'a refinement or transform of the schema')
    return result
  })
}

/**
 * Builds a function that parses a payload once: synchronously, unless a callback returns a promise
 * or throws. Every promise that it creates is handled.
 */
export function buildZodRun (schema: ZodSchema): ZodSchema['_zod']['run'] {
  const { _zod: { run } } = copyWith(schema, new Map(), handlePromise)
  return (payload, context) => run(payload, { ...context, async: true })
}

/** Turns a throw into a rejection, because it would abandon the promises of earlier fields. */
function handlePromise (callback: Callback): Callback {
  return (...args) => {
    let result: unknown
    try {
      result = callback(...args)
    } catch (error) {
      result = Promise.reject(error)
    }
    if (result instanceof Promise) ignoreRejection(result)
    return result
  }
}

/** Copies the schemas that lead to a callback. Wraps the callbacks, and the `run` of each copy. */
function copyWith (schema: ZodSchema, copies: Map<ZodSchema, ZodSchema>, wrap: Wrap): ZodSchema {
  return getOrAdd(copies, schema, () => {
    // `z.instanceof` changes its schema after creating it, so a copy would report other issues.
    if (!hasZodCallback(schema) || isInstanceCheck(schema)) return schema
    const { def, constr: Schema } = schema._zod
    const copiedDef = mapDefinition(schema, (child) => copyWith(child, copies, wrap))
    const copy = new Schema(Object.assign(copiedDef, wrapCallbacks(def, wrap)))
    Object.assign(copy._zod, { run: wrap(copy._zod.run), parent: schema })
    return copy
  })
}

function wrapCallbacks (def: ZodDefinition, wrap: Wrap): object {
  const callbacks = CALLBACK_KEYS
    .filter((key) => typeof def[key] === 'function' && (key !== 'fn' || def.type === 'custom'))
    .map((key) => [key, wrap(def[key] as Callback)] as const)
  const checks = checksOf(def).map((check) => {
    if (!isCustom(check)) return check
    const internals: unknown =
      Object.create(check._zod, { check: { value: wrap(check._zod.check) } })
    return Object.create(check, { _zod: { value: internals } }) as ZodCheck
  })
  return { ...Object.fromEntries(callbacks), checks }
}

function isCustom (check: ZodCheck): boolean {
  return check._zod.def.check === 'custom'
}

function isInstanceCheck ({ _zod }: ZodSchema): boolean {
  return (_zod as { bag?: { Class?: unknown } }).bag?.Class !== undefined &&
    checksOf(_zod.def).length === 0
}
