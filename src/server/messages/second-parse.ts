import { ignoreRejection, isThenable } from '../foreign-value.ts'
import { isZodSchema, type ZodSchema } from './zod.ts'

type Run = ZodSchema['_zod']['run']

/*
 * If a parse throws or returns a promise, zod's `~standard.validate` parses a second time,
 * asynchronously, and returns a promise. A synchronous validator takes that promise for success and
 * drops it, so its rejection would end the process.
 */

/** What has happened during one call of a validator. */
interface Attempt {
  /** What the async parse has thrown before it could return a promise. */
  thrown?: { readonly error: unknown }
  /** True if the validator has returned a promise that its caller awaits. */
  isAwaited: boolean
}

/**
 * Wraps the validator or the serializer of a zod schema, and returns that of another as it is.
 * Unless its result is awaited, the wrapper throws what the second parse has thrown, and that parse
 * never rejects.
 *
 * @param mayAwait True if the caller awaits a promise that the validator returns.
 */
export function guardSecondParse<T> (
  validate: (value: unknown) => T, schema: object, mayAwait: boolean
): (value: unknown) => T {
  if (!isZodSchema(schema)) return validate
  const internals: { run: Run } = schema._zod
  return (value) => {
    const attempt: Attempt = { isAwaited: false }
    let own = internals.run
    const guarded: Run = (payload, context: { readonly async?: boolean } | undefined) => {
      // Only the outermost parse is guarded, also if the schema is recursive.
      internals.run = own
      try {
        if (context?.async !== true) return own(payload, context as object)
        return parseAsync(() => own(payload, context), attempt) as never
      } finally {
        // zod may replace the function during its first call, for example with a compiled one.
        own = internals.run
        internals.run = guarded
      }
    }

    let result: T
    internals.run = guarded
    try {
      result = validate(value)
    } catch (error) {
      // A validator that rejects the promise would hide why there is one.
      throw attempt.thrown?.error ?? error
    } finally {
      internals.run = own
    }
    attempt.isAwaited = mayAwait && isThenable(result)
    if (attempt.thrown === undefined || attempt.isAwaited) return result
    if (isThenable(result)) ignoreRejection(result)
    throw attempt.thrown.error
  }
}

/** Returns the outcome of a parse. If that fails and nobody awaits it, it stays pending. */
function parseAsync (parse: () => unknown, attempt: Attempt): unknown {
  let outcome: unknown
  try {
    outcome = parse()
  } catch (error) {
    attempt.thrown = { error }
    outcome = Promise.reject(error)
  }
  if (!(outcome instanceof Promise)) return outcome
  return outcome.catch((error: unknown) => {
    if (attempt.isAwaited) throw error
    return new Promise(() => {})
  })
}
