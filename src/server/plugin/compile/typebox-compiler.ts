import { isDeepStrictEqual } from 'node:util'
import { REJECTING_REFINEMENT, toRefinement } from '../../schemas/json-schema/refinements.ts'
import type { ValidatorCompiler } from './strict-ajv.ts'

/** Compiles a schema with the app's compiler, and returns its result for the data. */
type Probe = (schema: object, data: unknown) => unknown

export function isTypeBoxCompiler (compiler: ValidatorCompiler): boolean {
  return compiler.name === 'TypeBoxValidatorCompiler'
}

/** Our limits are refinements, which had another form in early versions of TypeBox 1. */
export function rejectEarlyTypeBox (probe: Probe): void {
  if (isRejection(probe(REJECTING_REFINEMENT, null))) return
  throw new TypeError('its `TypeBoxValidatorCompiler` runs on TypeBox before 1.2, which would ' +
    'validate without limits: run `npm install typebox@latest`')
}

/** True for a compiler that can be given our limits, as `TypeBoxValidatorCompiler` can. */
export function actsLikeTypeBox (probe: Probe): boolean {
  try {
    return runsRefinements(probe) && onlyValidates(probe)
  } catch {
    // Another library may reject these schemas.
    return false
  }
}

function runsRefinements (probe: Probe): boolean {
  let hasRun = false
  const result = probe({ allOf: [toRefinement(() => (hasRun = true), '')] }, { field: 1 })
  return hasRun && !isRejection(result)
}

/**
 * TypeBox's `Convert`, `Default`, `Clean` and `Decode` need the app's own type. They would do
 * nothing with the copy that has our limits, which is mere JSON Schema.
 */
function onlyValidates (probe: Probe): boolean {
  const integer = { '~kind': 'Integer', type: 'integer' }
  const codec = { decode: () => 0, encode: () => 0 }
  const type = {
    '~kind': 'Object',
    type: 'object',
    properties: { filled: { ...integer, default: 1 }, decoded: { ...integer, '~codec': codec } }
  }
  const buildValid = (): object => ({ decoded: 1, removed: 1 })
  return isDeepStrictEqual(probe(type, buildValid()), { value: buildValid() }) &&
    isRejection(probe(type, { decoded: '1' }))
}

function isRejection (result: unknown): boolean {
  return (result as { error?: unknown } | undefined)?.error !== undefined
}
