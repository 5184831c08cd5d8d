import { isRecord } from '../../../wire/objects.ts'
import type { MessageCompilers, ValidateFunction } from '../compilers.ts'
import { Budget, readsFor } from '../limits/budget.ts'
import { reachableFrom, type Rewrite } from './bundle.ts'
import { DuplicateFinder } from './duplicate-items.ts'
import type { Located } from './references.ts'
import { REJECTING_REFINEMENT, toRefinement } from './refinements.ts'
import { mayReread } from './rereading.ts'
import { cloneSchema, type SchemaObject } from './subschemas.ts'

/*
 * A schema that can read a part twice is compiled from a copy whose subschemas count their reads:
 * with a keyword in our Ajv, and with a refinement in TypeBox's compiler. The validator gets the
 * message itself, and so do the app's keywords and refinements.
 */

/** The keyword of our Ajv. Its value is a {@link Count}, and it is not enumerable. */
export const COUNT_KEYWORD = 'websockCount'

/** Spends what one subschema reads of a value. Throws once the budget is exceeded. */
type Count = (value: unknown) => true

/** What a schema needs for the messages of clients. */
export interface Meter {
  readonly rewrite: Rewrite | undefined
  /** Gives each validation a budget of its own. */
  readonly wrap: (validate: ValidateFunction) => ValidateFunction
}

interface Validation {
  readonly budget: Budget
  duplicates?: DuplicateFinder
}

const SCALARS = new Set<unknown>(['boolean', 'integer', 'null', 'number', 'string'])
const ON_STRINGS = ['format', 'maxLength', 'minLength', 'pattern']
const ON_ITEMS = ['additionalItems', 'contains', 'items', 'unevaluatedItems']
const ON_FIELDS =
  ['additionalProperties', 'patternProperties', 'propertyNames', 'unevaluatedProperties']
const ON_KEYS = [...ON_FIELDS, 'maxProperties', 'minProperties']
const COUNTED = [
  ...ON_STRINGS, ...ON_ITEMS, ...ON_KEYS, 'anyOf', 'oneOf', 'prefixItems', 'properties',
  'uniqueItems'
]
/** Each closed member of a union lists the keys of an object, which is cheap for a small one. */
const FREE_KEYS = 16

let current: Validation | undefined

/** Returns undefined for a schema that needs nothing, or whose validator we cannot extend. */
export function buildMeter (part: Located, compilers: MessageCompilers): Meter | undefined {
  const library = compilers.jsonValidator
  if (library === undefined) return undefined
  const rereads = mayReread(part)
  const lists = reachableFrom([part]).filter(({ schema }) => schema.uniqueItems === true)
  if (library === 'typebox') {
    if (!rereads && lists.length === 0) return undefined
    return { rewrite: rereads ? countInTypeBox : replaceUniqueItems, wrap }
  }
  if (!rereads && lists.every(({ schema }) => hasScalarItems(schema))) return undefined
  return { rewrite: rereads ? countInAjv : undefined, wrap }
}

/** Ajv's own `uniqueItems` is linear for these. */
export function hasScalarItems ({ items }: SchemaObject): boolean {
  return isRecord(items) && [items.type].flat().every((type) => SCALARS.has(type))
}

export function findDuplicate (items: readonly unknown[]): [i: number, j: number] | undefined {
  if (items.length < 2) return undefined
  const finder = current === undefined
    ? new DuplicateFinder()
    : (current.duplicates ??= new DuplicateFinder())
  return finder.find(items)
}

function wrap (validate: ValidateFunction): ValidateFunction {
  const limited: ValidateFunction = (message) => {
    const outer = current
    const budget = new Budget(message)
    current = { budget }
    try {
      const result = validate(message)
      limited.errors = validate.errors ?? null
      return result
    } catch (error) {
      if (budget.refusal === undefined) throw error
      limited.errors = [{ instancePath: '', message: budget.refusal }]
      return false
    } finally {
      current = outer
    }
  }
  // An async schema continues after `current` has been restored.
  return validate.$async === true ? validate : limited
}

function countInAjv (copy: Record<string, unknown>): Record<string, unknown> {
  const value = buildCount(copy)
  return value === undefined ? copy : Object.defineProperty(copy, COUNT_KEYWORD, { value })
}

/** TypeBox skips the refinements of a schema that has failed, so the count precedes the schema. */
function countInTypeBox (copy: Record<string, unknown>): Record<string, unknown> {
  const count = buildCount(copy)
  if (count === undefined) return copy
  return { allOf: [toRefinement(count, ''), replaceUniqueItems(copy)] }
}

/** TypeBox takes quadratic time to report many duplicates, and hashes nested lists again. */
function replaceUniqueItems (copy: Record<string, unknown>): Record<string, unknown> {
  if (copy.uniqueItems !== true) return copy
  const isUnique = toRefinement(
    (value) => !Array.isArray(value) || findDuplicate(value) === undefined,
    'must not have duplicate items'
  )
  // An app's compiler may pass some schemas to a validator that ignores refinements.
  const withoutRefinements = { if: REJECTING_REFINEMENT, then: { uniqueItems: true } }
  const allOf = [isUnique, withoutRefinements, ...[copy.allOf ?? []].flat()]
  return Object.assign(cloneSchema(copy, ['uniqueItems']), { allOf })
}

/** Returns undefined for a schema whose work does not depend on the size of the value. */
function buildCount (schema: SchemaObject): Count | undefined {
  const has = (keywords: readonly string[]): boolean => keywords.some((name) => name in schema)
  const applies = (keywords: readonly string[]): boolean =>
    keywords.some((name) => isRecord(schema[name]))
  if (!has(COUNTED)) return undefined
  const readsString = has(ON_STRINGS)
  const readsItems = applies(ON_ITEMS) || has(['uniqueItems'])
  const readsFields = applies(ON_FIELDS)
  const readsKeys = has(ON_KEYS)
  const readsOf = (value: unknown): number => {
    if (typeof value === 'string') return readsString ? readsFor(value) : 0
    if (Array.isArray(value)) return readsItems ? 1 + value.length : 1
    if (!isRecord(value)) return 0
    if (readsFields) return Object.keys(value).reduce((sum, key) => sum + readsFor(key), 1)
    return readsKeys ? Math.max(1, Object.keys(value).length - FREE_KEYS) : 1
  }
  return (value) => {
    const budget = current?.budget
    budget?.spendReads(readsOf(value))
    if (budget?.refusal !== undefined) throw new RangeError(budget.refusal)
    return true
  }
}
