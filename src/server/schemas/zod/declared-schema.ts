import { isAsyncFunction } from 'node:util/types'
import type { MessageCompilers, ValidateFunction } from '../compilers.ts'
import { guardSecondParse } from './second-parse.ts'
import { isZodSchema, type ZodSchema } from './zod.ts'

type Run = ZodSchema['_zod']['run']

/**
 * Returns compilers for `copy`, which a procedure uses instead of the zod schema `declared`.
 *
 * Compatibility (0.6.0): a validator compiler may look a schema up by its identity, or read the
 * app's own properties from it. So it gets the declared schema, which parses like the copy for the
 * duration of each call of the validator.
 */
export function withDeclaredSchema (
  compilers: MessageCompilers, declared: object, copy: object
): MessageCompilers {
  if (copy === declared || !isZodSchema(declared) || !isZodSchema(copy)) return compilers
  const validator = (): ValidateFunction => {
    const validate: ValidateFunction =
      guardSecondParse(() => compilers.validator(declared, declared), declared, true)
    // An async validator may parse after its call has returned.
    if (isAsyncFunction(validate)) return compilers.validator(copy, copy)
    return Object.defineProperties(redirect(validate, declared, copy), {
      $async: { value: validate.$async },
      errors: { get: () => validate.errors }
    })
  }
  return { ...compilers, validator }
}

function redirect (
  validate: ValidateFunction, declared: ZodSchema, copy: ZodSchema
): ValidateFunction {
  return (value) => {
    const own = declared._zod.run
    // A refinement that uses the declared schema must find it unchanged.
    const runCopy: Run = (payload, context) =>
      whileReplaced(declared, own, () => copy._zod.run(payload, context))
    return whileReplaced(declared, runCopy, () => validate(value))
  }
}

function whileReplaced<T> (schema: ZodSchema, run: Run, call: () => T): T {
  const internals: { run: Run } = schema._zod
  const before = internals.run
  internals.run = run
  try {
    return call()
  } finally {
    internals.run = before
  }
}
