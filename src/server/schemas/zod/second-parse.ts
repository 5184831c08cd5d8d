import { isAsyncFunction } from 'node:util/types'
import { ignoreRejection, isThenable } from '../../foreign-value.ts'
import type { ValidateFunction } from '../compilers.ts'
import { isZodSchema, type ZodSchema } from './zod.ts'

type Run = ZodSchema['_zod']['run']
type Apply<T> = (value: unknown) => T

/*
 * If a parse throws or returns a promise, zod's `~standard.validate` parses a second time,
 * asynchronously, and returns a promise. A synchronous validator may take that promise for success
 * and drop it, so its rejection would end the process.
 *
 * So `validate` is wrapped in place. A compiler that does not call it parses as it always does.
 */

interface Standard { readonly validate: (...args: unknown[]) => unknown }

/** What the wrapper of one schema's `validate` shares with the validators of that schema. */
interface Watch {
  isActive: boolean
  thrown: Thrown | undefined
}

/** What the async parse has thrown before it could return a promise. */
interface Thrown {
  readonly error: unknown
  /** True if the compiler's function listens to the rejected promise. */
  hasListener: boolean
}

const watches = new WeakMap<ZodSchema, Watch>()

/**
 * Compiles the validator or the serializer of a schema. With zod, the promise of a second parse
 * cannot end the process, and what that parse has thrown is thrown if the result ignores it.
 *
 * @param mayAwait True if the caller awaits a promise that the validator returns.
 */
export function guardSecondParse<T> (
  compile: () => Apply<T>, schema: object, mayAwait: boolean
): Apply<T> {
  // Before compiling, because a compiler may keep the function.
  const watch = isZodSchema(schema) ? watchValidate(schema) : undefined
  const apply = compile()
  // An async validator awaits the promise itself.
  if (watch === undefined || isAsyncFunction(apply)) return apply

  const guarded: Apply<T> = (value) => {
    // A callback may validate with the same schema, for example through `createCaller`.
    const { isActive, thrown } = watch
    start(watch)
    try {
      const result = apply(value)
      if (watch.thrown === undefined) return result
      if (isThenable(result)) {
        if (mayAwait) return result
        ignoreRejection(result)
      } else if (watch.thrown.hasListener || isDeliberate(result, value)) {
        return result
      }
      throw watch.thrown.error
    } catch (error) {
      // A validator that throws for the promise would hide why there is one.
      if (watch.thrown !== undefined) addCause(error, watch.thrown.error)
      throw error
    } finally {
      watch.isActive = isActive
      watch.thrown = thrown
    }
  }
  return Object.defineProperties(guarded, {
    $async: { value: (apply as ValidateFunction).$async },
    errors: { get: () => (apply as ValidateFunction).errors }
  })
}

function start (watch: Watch): void {
  watch.isActive = true
  watch.thrown = undefined
}

/** True if a validator has rejected the value, or returns a new one, which may hold the promise. */
function isDeliberate (result: unknown, given: unknown): boolean {
  const { error, value = given } = Object(result) as { error?: unknown, value?: unknown }
  return result === false || (error !== undefined && error !== null) || value !== given
}

function addCause (error: unknown, cause: unknown): void {
  if (!(error instanceof Error) || error === cause || 'cause' in error) return
  // Not enumerable, like the `cause` of the constructor.
  Reflect.defineProperty(error, 'cause', { value: cause, writable: true, configurable: true })
}

/** Returns undefined for a frozen schema. */
function watchValidate (schema: ZodSchema): Watch | undefined {
  if (watches.has(schema) || !Object.isExtensible(schema)) return watches.get(schema)
  const standard = Reflect.get(schema, '~standard') as Standard
  const { validate } = standard
  const watch: Watch = { isActive: false, thrown: undefined }
  watches.set(schema, watch)
  Reflect.set(standard, 'validate', (...args: unknown[]) => {
    if (!watch.isActive) return validate.apply(standard, args)
    const result = whileWatched(schema, watch, () => validate.apply(standard, args))
    if (!(result instanceof Promise)) return result
    ignoreRejection(result)
    if (watch.thrown !== undefined) noteListener(result, watch.thrown)
    return result
  })
  return watch
}

/** `then`, `catch` and `await` all read a promise's `constructor` immediately. */
function noteListener (promise: Promise<unknown>, thrown: Thrown): void {
  void Object.defineProperty(promise, 'constructor', {
    get () {
      thrown.hasListener = true
      return Promise
    }
  })
}

/** Notes what the async parse throws during a call, which zod would turn into a rejection. */
function whileWatched ({ _zod: internals }: ZodSchema, watch: Watch, call: () => unknown): unknown {
  let own = internals.run
  const watched: Run = (payload, context: { readonly async?: boolean } | undefined) => {
    // Only the outermost parse is watched, also if the schema is recursive.
    Reflect.set(internals, 'run', own)
    watch.isActive = false
    try {
      return own(payload, context as object)
    } catch (error) {
      if (context?.async === true) watch.thrown = { error, hasListener: false }
      throw error
    } finally {
      // The function may be replaced during its first call, for example with a compiled one.
      own = internals.run
      watch.isActive = true
      Reflect.set(internals, 'run', watched)
    }
  }
  Reflect.set(internals, 'run', watched)
  try {
    return call()
  } finally {
    Reflect.set(internals, 'run', own)
  }
}
