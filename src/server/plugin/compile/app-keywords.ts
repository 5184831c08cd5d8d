import type { ValidateFunction } from '../../schemas/compilers.ts'
import { forEachChild, type SchemaObject } from '../../schemas/json-schema/subschemas.ts'

/*
 * An app's own Ajv usually coerces, which is wrong for messages, and its options cannot be read or
 * changed through a validator compiler. So messages are validated by an Ajv of ours that asks the
 * app's compiler about everything the app may have customized: formats and non-standard keywords.
 */

/** The part of Ajv's API that is used here. */
export interface Ajv {
  readonly RULES: { readonly keywords: Readonly<Record<string, boolean | undefined>> }
  readonly formats: Readonly<Record<string, unknown>>
  addFormat (name: string, format: unknown): unknown
  addKeyword (definition: object): unknown
  getKeyword (keyword: string): unknown
  removeKeyword (keyword: string): unknown
}

type CompileWithApp = (schema: object) => ValidateFunction

/** Ajv's own `format`, and the keywords of ajv-formats that depend on it. */
const FORMAT_KEYWORDS = [
  'format', 'formatMinimum', 'formatMaximum', 'formatExclusiveMinimum', 'formatExclusiveMaximum'
]

/** These depend on standard keywords beside them, so they cannot be evaluated separately. */
const CONTEXTUAL_KEYWORDS = new Set([
  'discriminator', 'maxContains', 'minContains', 'prefixItems', 'unevaluatedItems',
  'unevaluatedProperties'
])

/** Makes an Ajv delegate formats and unknown keywords to the app's validator compiler. */
export class AppKeywords {
  readonly #ajv: Ajv
  readonly #compileWithApp: CompileWithApp
  readonly #delegated = new Set<string>()

  constructor (ajv: Ajv, compileWithApp: CompileWithApp) {
    this.#ajv = ajv
    this.#compileWithApp = compileWithApp
    for (const keyword of FORMAT_KEYWORDS) {
      ajv.removeKeyword(keyword)
      this.#delegate(keyword)
    }
  }

  /** Delegates the unknown keywords of a schema. Call it before the schema is compiled. */
  addKeywordsOf (schema: SchemaObject): void {
    for (const keyword of Object.keys(schema)) {
      const isKnown = this.#ajv.RULES.keywords[keyword] === true
      if (!isKnown && !CONTEXTUAL_KEYWORDS.has(keyword)) this.#delegate(keyword)
    }
    forEachChild(schema, (child) => this.addKeywordsOf(child))
  }

  #delegate (keyword: string): void {
    this.#ajv.addKeyword({
      keyword,
      compile: (_value: unknown, parent: SchemaObject, context: CompileContext) => {
        // The app's keyword may replace a value, as `transform` of ajv-keywords does. For a key,
        // Ajv would generate an assignment to a constant.
        const definition = this.#ajv.getKeyword(keyword) as { modifying?: boolean }
        definition.modifying = context.propertyName === undefined
        return context.schemaEnv.root.meta === true ? () => true : this.#compile(keyword, parent)
      }
    })
    this.#delegated.add(keyword)
  }

  /** The delegated keywords of one schema may depend on each other, so the first checks all. */
  #compile (keyword: string, parent: SchemaObject): ValidateFunction {
    const delegated = Object.entries(parent).filter(([name]) => this.#delegated.has(name))
    if (delegated[0]?.[0] !== keyword) return () => true
    const { type } = parent
    const validateWithApp: (data: unknown, context: unknown) => unknown = this.#compileWithApp({
      ...type !== undefined && { type },
      ...Object.fromEntries(delegated)
    })
    const validate: ValidateFunction = (data: unknown, context?: unknown) => {
      // The app's validator would coerce this value in place. Our Ajv reports the wrong type.
      if (type !== undefined && !hasType(data, type)) return true
      const result = validateWithApp(data, context)
      const [error] = (validateWithApp as ValidateFunction).errors ?? []
      validate.errors = error === undefined ? null : [{ ...error }]
      return result !== false && !(result as { error?: unknown } | null | undefined)?.error
    }
    return validate
  }
}

function hasType (data: unknown, type: unknown): boolean {
  const allowed = [type].flat()
  if (data === null) return allowed.includes('null')
  if (Array.isArray(data)) return allowed.includes('array')
  return allowed.includes(typeof data) || (Number.isInteger(data) && allowed.includes('integer'))
}

interface CompileContext {
  /** `meta` is true while Ajv compiles the meta-schema, for which it ignores formats. */
  readonly schemaEnv: { readonly root: { readonly meta?: boolean } }
  /** Set inside `propertyNames`. */
  readonly propertyName?: unknown
}
