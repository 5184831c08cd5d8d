import { reachableFrom } from './bundle.ts'
import type { MessageCompilers, ValidateFunction } from '../compilers.ts'
import { hasAsyncRefinement, isRefined } from './refinements.ts'
import { isLibrarySchema, someSubschema, type SchemaObject } from './subschemas.ts'

const IGNORED_REFINEMENT = 'it has a `Type.Refine` that checks nothing, because Ajv ignores it. ' +
  'Set `TypeBoxValidatorCompiler` of @fastify/type-provider-typebox as the validator compiler, ' +
  'or move the check into the handler'
const ASYNC_REFINEMENT = 'TypeBox does not await its async `Type.Refine`, which would accept ' +
  'everything: make that check in the handler'

/**
 * Returns compilers that throw if Ajv has compiled a refinement of TypeBox, or if one is async.
 *
 * Only the compiled function shows who validates: a compiler of the app may use TypeBox for some
 * schemas and Ajv for others, and one that modifies data is replaced by our own Ajv.
 */
export function requireRefinements (compilers: MessageCompilers): MessageCompilers {
  return {
    ...compilers,
    validator (part, whole) {
      if (!isLibrarySchema(part) && someSubschema(part as SchemaObject, hasAsyncRefinement)) {
        throw new TypeError(ASYNC_REFINEMENT)
      }
      const validate = compilers.validator(part, whole)
      if (!isCompiledByAjv(validate)) return validate
      // The app's compiler may have translated the refinements. Fastify's may have compiled the
      // copy that `addSchema` has made of this schema, which has lost them.
      const compiled = compilers.hasCustomValidator ? validate.schema : part as SchemaObject
      if (usesRefinement(compiled, compilers)) throw new TypeError(IGNORED_REFINEMENT)
      return validate
    }
  }
}

function isCompiledByAjv (
  validate: ValidateFunction
): validate is ValidateFunction & { readonly schema: SchemaObject } {
  const { schemaEnv, schema } = Object(validate) as { schemaEnv?: unknown, schema?: unknown }
  return schemaEnv !== undefined && typeof schema === 'object'
}

/** A refinement in a definition that nothing refers to does not count. */
function usesRefinement (root: SchemaObject, compilers: MessageCompilers): boolean {
  // Most schemas have none, and resolving their references would delay startup.
  if (!someSubschema(root, isRefined)) return false
  return reachableFrom([compilers.locate(root)]).some(({ schema }) => isRefined(schema))
}
