import { isDeepStrictEqual } from 'node:util'
import { isPlainObject } from '../foreign-value.ts'
import { buildCheck, Mismatch, type Check } from './check.ts'
import type { MessageCompilers } from './compilers.ts'
import { isZodSchema, toOutputSchema } from './zod.ts'

/**
 * Builds the function that validates an info from another node. It returns the info to deliver, or
 * throws if the info does not match.
 *
 * A published info already has the schema's output type, so transforms must not run on it again.
 */
export function buildInfoCheck (
  schema: object, compilers: MessageCompilers
): (info: unknown) => unknown {
  const check = isZodSchema(schema)
    ? buildZodCheck(schema, compilers)
    : skipTransforms(buildCheck(schema, compilers))
  return (info) => {
    const result = check(info)
    if (!(result instanceof Mismatch)) return result
    // A JSON Schema describes the JSON form: a `Date` matches `{ type: 'string' }`.
    if (!(check(JSON.parse(JSON.stringify(info))) instanceof Mismatch)) return info
    throw new TypeError(`an info does not match its schema: ${result.message}`)
  }
}

/**
 * Parses the output side of the schema, which applies everything except transforms.
 *
 * Compatibility (0.4.0): programs rely on defaults, coercion and stripping for the infos of workers
 * and of older nodes. They may also publish the input form, such as a string for a date codec.
 */
function buildZodCheck (schema: object, compilers: MessageCompilers): Check {
  const outputSchema = toOutputSchema(schema)
  const checkOutput = buildCheck(outputSchema, compilers)
  if (outputSchema === schema) return checkOutput
  const checkInput = buildCheck(schema, compilers)
  return (info) => {
    const output = checkOutput(info)
    if (!(output instanceof Mismatch)) return output
    const decoded = checkInput(info)
    return decoded instanceof Mismatch ? output : decoded
  }
}

/**
 * Other libraries have no common way to skip transforms, so this detects them from the result.
 *
 * Trimming, stripping and fallbacks are safe to repeat: parsing their result changes nothing more.
 * A transform such as `cents / 100` changes it again, so such an info is delivered as published.
 *
 * Compatibility (0.4.0): programs rely on the defaults, coercion and stripping of the parsed info.
 */
function skipTransforms (check: Check): Check {
  return (info) => {
    const parsed = check(info)
    if (parsed instanceof Mismatch || !hasReplacedValue(info, parsed)) return parsed
    const isSafeToRepeat = isDeepStrictEqual(check(parsed), parsed)
    return isSafeToRepeat ? parsed : info
  }
}

/**
 * Whether parsing has replaced a value with another of the same type. Added and removed fields do
 * not count. Neither does a change of type, which shows that the value was still in its input form.
 */
function hasReplacedValue (published: unknown, parsed: unknown): boolean {
  if (published === parsed || typeOf(published) !== typeOf(parsed)) return false
  if (Array.isArray(published) && Array.isArray(parsed)) {
    return published.length !== parsed.length ||
      published.some((item, index) => hasReplacedValue(item, parsed[index]))
  }
  if (isPlainObject(published) && isPlainObject(parsed)) {
    return Object.keys(published).some((key) => hasReplacedValue(published[key], parsed[key]))
  }
  return !isDeepStrictEqual(published, parsed)
}

/** Unlike `typeof`, this tells null, arrays, dates, maps and sets apart. */
function typeOf (value: unknown): string {
  return Object.prototype.toString.call(value)
}
