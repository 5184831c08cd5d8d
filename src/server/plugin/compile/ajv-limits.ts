import { COUNT_KEYWORD, findDuplicate, hasScalarItems } from '../../schemas/json-schema/meter.ts'
import type { SchemaObject } from '../../schemas/json-schema/subschemas.ts'
import { MAX_ISSUES } from '../../schemas/limits/budget.ts'
import type { Ajv } from './app-keywords.ts'

/*
 * Changes the code that our Ajv generates, so that its work and its errors grow no faster than a
 * message. In that code, `vErrors` is the list of errors, and `errors` is its length.
 */

/** The part of Ajv's `KeywordCxt` that is used here. Its names of variables convert to strings. */
interface KeywordContext {
  readonly gen: {
    name (prefix: string): object
    const (prefix: string, code: string): object
    scopeValue (prefix: string, value: { ref: unknown }): object
    assign (name: object, value: object, hasSideEffects: boolean): void
    code (code: string): void
    if (condition: string, body: () => void): void
  }
  readonly data: object
  readonly schema: unknown
  readonly parentSchema: SchemaObject
  readonly allErrors: boolean
  subschema (...args: unknown[]): unknown
  setParams (params: object): void
  fail (condition: object): void
}

type Generate = (context: KeywordContext, ruleType?: string) => void

/** More than a reply lists, because a plugin such as ajv-errors merges several into one. */
const MAX_ERRORS = 10 * MAX_ISSUES

/** Each of these fails as soon as one of its subschemas does. */
const CONTAINER_KEYWORDS = [
  'additionalItems', 'additionalProperties', 'allOf', 'items', 'patternProperties', 'properties',
  'propertyNames'
]

export function addLimits (ajv: Ajv): void {
  // JTD has other keywords.
  if (ajv.getKeyword('uniqueItems') === false) return
  ajv.addKeyword({
    keyword: COUNT_KEYWORD,
    code: (context: KeywordContext) => context.gen.code(callWithData(context, context.schema))
  })
  extend(ajv, ['uniqueItems'], (context, generate) => {
    if (context.schema === true && !hasScalarItems(context.parentSchema)) failOnDuplicate(context)
    else generate()
  })
  extend(ajv, CONTAINER_KEYWORDS, (context, generate) => {
    if (context.allErrors) skipAfterManyErrors(context)
    generate()
  })
  extend(ajv, ['anyOf', 'oneOf'], (context, generate) => {
    if (COUNT_KEYWORD in context.parentSchema) dropLaterErrors(context)
    generate()
  })
  extend(ajv, ['contains'], (context, generate) => {
    dropLaterErrors(context)
    generate()
  })
}

/** Returns the code of a call. Ajv may inline or remove `data`, so no string may refer to it. */
function callWithData ({ gen, data }: KeywordContext, callee: unknown): string {
  const value = gen.name('value')
  gen.code(`let ${value}`)
  gen.assign(value, data, true)
  return `${gen.scopeValue('func', { ref: callee })}(${value})`
}

/** Each Ajv has its own copy of a definition. To replace it would change the order of errors. */
function extend (
  ajv: Ajv,
  keywords: readonly string[],
  around: (context: KeywordContext, generate: () => void) => void
): void {
  for (const keyword of keywords) {
    const definition = ajv.getKeyword(keyword) as { code?: Generate }
    const { code } = definition
    // A plugin of the app has removed the keyword, or replaced it with a function.
    if (code === undefined) continue
    definition.code = (context, ruleType) => around(context, () => code(context, ruleType))
  }
}

/** Ajv's own code compares each item with every other one. */
function failOnDuplicate (context: KeywordContext): void {
  const { gen } = context
  const pair = gen.const('pair', callWithData(context, findDuplicate))
  context.setParams({ i: gen.const('i', `${pair}?.[0]`), j: gen.const('j', `${pair}?.[1]`) })
  context.fail(pair)
}

/** The container has failed by then, so the verdict stays the same. */
function skipAfterManyErrors (context: KeywordContext): void {
  const limit = declareLimit(context)
  const subschema = context.subschema.bind(context)
  context.subschema = (...args) => context.gen.if(`errors < ${limit}`, () => subschema(...args))
}

/** These keywords keep the errors of every failed attempt, and each `$ref` copies all of them. */
function dropLaterErrors (context: KeywordContext): void {
  const limit = declareLimit(context)
  const subschema = context.subschema.bind(context)
  context.subschema = (...args) => {
    context.gen.code(`if (errors > ${limit}) errors = vErrors.length = ${limit}`)
    return subschema(...args)
  }
}

/** Ajv would remove a `gen.const` that only strings of code refer to. */
function declareLimit ({ gen }: KeywordContext): object {
  const limit = gen.name('limit')
  gen.code(`const ${limit} = errors + ${MAX_ERRORS}`)
  return limit
}
