import { isAsyncFunction } from '../../foreign-value.ts'
import { QUICK, search } from '../search.ts'
import { checkDefinitionsOf } from './guard.ts'
import { childrenOf, contains, type ZodDefinition, type ZodSchema } from './zod.ts'

// The cases in which zod before 4.7 accepts an invalid `input`.

const ASYNC_FORMAT = 'zod before 4.7 accepts every string for an async `z.stringFormat`: ' +
  'update zod to 4.7, or use `refine`'
const ASYNC_RECURSION = 'zod 4.5 and 4.6 can accept invalid input if a recursive schema with an ' +
  'async function visits a value twice: update zod to 4.7, or use `z.discriminatedUnion`'

/** Throws for the cases that a schema shows. A function may return a promise without `async`. */
export function rejectUnsafeInput (schema: ZodSchema): void {
  if (schema._zod.version.minor >= 7) return
  if (contains(schema, hasAsyncFormat, QUICK) === true) throw new TypeError(ASYNC_FORMAT)
  if (mistakesPendingVisits(schema) && hasAsyncFunction(schema) &&
    search(schema, childrenOf, isAsyncRecursiveUnion, QUICK) === true) {
    throw new TypeError(ASYNC_RECURSION)
  }
}

/** Throws if an async parse with this context has skipped the checks of a value. */
export function rejectSkippedChecks (schema: ZodSchema, context: object): void {
  const { '~memo': memo } = context as { readonly '~memo'?: { readonly backEdges?: unknown } }
  if (memo?.backEdges !== undefined && mistakesPendingVisits(schema)) {
    throw new TypeError(ASYNC_RECURSION)
  }
}

/** These versions take a value whose first visit is still pending for a reference cycle. */
function mistakesPendingVisits ({ _zod: { version } }: ZodSchema): boolean {
  return version.minor === 5 || version.minor === 6
}

/** True for a union that tries several members, each of which leads back to it. */
function isAsyncRecursiveUnion (union: ZodSchema): boolean {
  const { def } = union._zod
  if (def.type !== 'union' || def.discriminator !== undefined) return false
  // Members for different types, such as an array and an object, never visit the same value.
  const recursiveObjects = childrenOf(union).filter((member) => member._zod.def.type === 'object' &&
    search(member, childrenOf, (schema) => schema === union, QUICK) === true)
  return recursiveObjects.length > 1 && hasAsyncFunction(union)
}

function hasAsyncFunction (schema: ZodSchema): boolean {
  const isAsync = (def: ZodDefinition): boolean =>
    checkDefinitionsOf(def).some(({ fn, transform }) => isAsyncFunction(fn ?? transform))
  return contains(schema, isAsync, QUICK) === true
}

function hasAsyncFormat (def: ZodDefinition): boolean {
  return checkDefinitionsOf(def)
    .some(({ check, fn }) => check === 'string_format' && isAsyncFunction(fn))
}
