import { buildCheck, Mismatch } from './check.ts'
import type { MessageCompilers } from './compilers.ts'
import { toOutputSchema } from './zod.ts'

/**
 * Builds the function that validates an info from another node, and throws if it does not match.
 *
 * The info is returned as it was published, just as subscribers on the publishing node get it. It
 * already has the schema's output type, so transforms must not be applied to it again.
 */
export function buildInfoCheck (
  schema: object, compilers: MessageCompilers
): (info: unknown) => unknown {
  const check = buildCheck(toOutputSchema(schema), compilers)
  return (info) => {
    const result = check(info)
    if (!(result instanceof Mismatch)) return info
    // A JSON Schema describes the JSON form: a `Date` matches `{ type: 'string' }`.
    if (!(check(JSON.parse(JSON.stringify(info))) instanceof Mismatch)) return info
    throw new TypeError(`an info does not match its schema: ${result.message}`)
  }
}
