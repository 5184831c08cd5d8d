import { isAsyncFunction } from '../../foreign-value.ts'
import { referenceChainOf, type Located } from './references.ts'
import { cloneSchema, type SchemaObject } from './subschemas.ts'

/*
 * `Type.Refine` stores its checks in an array under a key that is not enumerable. TypeBox's
 * compiler applies them, and Ajv does not.
 *
 * A refined `Type.Ref` or `Type.Cyclic` therefore looks like a bare reference, and `dereference`
 * skips it. That suits serializers and AsyncAPI. A validator must add the skipped refinements to
 * whatever it compiles in place of the reference.
 */

const REFINE = '~refine'

/** The items of a `~refine` array. */
export type Refinements = readonly unknown[]

/** Accepts nothing in TypeBox, and everything in a validator that ignores refinements. */
export const REJECTING_REFINEMENT = toRefinement(() => false, '')

export function isRefined (schema: SchemaObject): boolean {
  return refinementsOf(schema).length > 0
}

export function hasAsyncRefinement (schema: SchemaObject): boolean {
  return refinementsOf(schema).flatMap((each) => Object.values<unknown>(Object(each)))
    .some(isAsyncFunction)
}

/** The refinements of the references that `dereference` skips, innermost first. */
export function skippedRefinementsOf (located: Located): Refinements {
  const references = referenceChainOf(located).slice(0, -1)
  return references.reverse().flatMap(({ schema }) => refinementsOf(schema))
}

/** Returns a copy that has these refinements after its own. Without any, it returns the schema. */
export function withRefinements (schema: SchemaObject, added: Refinements): SchemaObject {
  if (added.length === 0) return schema
  const value = [...refinementsOf(schema), ...added]
  return Object.defineProperty(cloneSchema(schema, []), REFINE, { value })
}

/** Returns a schema that has only this refinement. */
export function toRefinement (check: (value: unknown) => boolean, message: string): SchemaObject {
  return withRefinements({}, [{ check, error: () => message }])
}

function refinementsOf (schema: SchemaObject): Refinements {
  const refinements = schema[REFINE]
  return Array.isArray(refinements) ? refinements : []
}
