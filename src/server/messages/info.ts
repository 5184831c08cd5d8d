import { isDeepStrictEqual } from 'node:util'
import { buildCheck, Mismatch, type Check } from './check.ts'
import type { MessageCompilers } from './compilers.ts'
import {
  hasAddedValue, hasConvertedValue, hasRemovedField, hasReplacedValue, isOnlyNormalized
} from './info-form.ts'
import { isZodSchema, toOutputSchema } from './zod.ts'

/**
 * Builds the function that validates an info from another node. It returns the info to deliver, or
 * throws if the info does not match.
 *
 * An info that was published in the schema's output type must not be transformed again.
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
    throw result.toError('an info does not match its schema: ')
  }
}

/**
 * Parses the output side of the schema, which applies everything except transforms.
 *
 * Compatibility (0.4.0): programs rely on defaults, coercion and stripping for the infos of workers
 * and of older nodes. They may also publish the input form, such as a string for a date.
 */
function buildZodCheck (schema: object, compilers: MessageCompilers): Check {
  const outputSchema = toOutputSchema(schema)
  const checkOutput = buildCheck(outputSchema, compilers)
  if (outputSchema === schema) return checkOutput
  const checkInput = buildCheck(schema, compilers)
  return (info) => {
    const output = checkOutput(info)
    const decoded = checkInput(info)
    if (decoded instanceof Mismatch) return output
    return output instanceof Mismatch || isInputForm(output, decoded, checkInput) ? decoded : output
  }
}

/**
 * Decides about an info that matches both sides of its schema. That is common, because the output
 * side of a one-way transform accepts anything. Without evidence, the info counts as an output.
 */
function isInputForm (output: unknown, decoded: unknown, checkInput: Check): boolean {
  if (hasConvertedValue(output, decoded) || hasAddedValue(output, decoded)) return true
  if (!isOnlyNormalized(output, decoded)) return false
  // A field that the input requires and the transform removes cannot be part of an output.
  return !hasRemovedField(output, decoded) || checkInput(decoded) instanceof Mismatch
}

/**
 * Other libraries have no common way to skip transforms, so this detects them from the result.
 *
 * Trimming, stripping and fallbacks are safe to repeat: parsing their result changes nothing more.
 * A transform such as `cents / 100` changes it again, so such an info is delivered as published,
 * unless another value has changed its type, which shows that the info was in its input form.
 *
 * Compatibility (0.4.0): programs rely on the defaults, coercion and stripping of the parsed info.
 */
function skipTransforms (check: Check): Check {
  return (info) => {
    const parsed = check(info)
    if (parsed instanceof Mismatch || !hasReplacedValue(info, parsed)) return parsed
    if (hasConvertedValue(info, parsed)) return parsed
    const isSafeToRepeat = isDeepStrictEqual(check(parsed), parsed)
    return isSafeToRepeat ? parsed : info
  }
}
