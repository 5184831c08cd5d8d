import { compactIntegerKeys } from '../../../wire/integer-keys.ts'
import { isObject } from '../../../wire/objects.ts'
import { MAX_ISSUES, readsFor, type Budget } from '../limits/budget.ts'
import type { Result } from '../standard-schema.ts'

/* Limits what one parse of zod 3 costs. `_parse` of each schema is wrapped in place. */

export interface Parser {
  readonly _def: {
    readonly typeName: string
    /** The fields of an object. */
    readonly shape?: () => object
    /** The declared items of a tuple. */
    readonly items?: readonly unknown[]
    readonly unknownKeys?: string
    readonly catchall?: Parser
  }
  _parse (this: Parser, input: Input): Outcome
  safeParse (value: unknown, params: { errorMap: typeof keepMessage }): {
    readonly data?: unknown
    readonly error?: Result
  }
}

interface Input {
  readonly data: unknown
  /** Each member of a union, and the schema inside a `catch`, has a `common` of its own. */
  readonly parent: { readonly common: Common }
}

interface Common {
  readonly contextualErrorMap: unknown
  readonly issues: Array<{ readonly message: string, unionErrors?: unknown }>
  /** Our note on a union's member with a wrong type, whose issues the union does not report. */
  isLost?: boolean
}

interface Outcome { readonly status: 'valid' | 'dirty' | 'aborted', readonly value?: unknown }

/** zod runs no refinement or transform on this. */
const ABORTED: Outcome = { status: 'aborted' }

/** These run several schemas on one value. */
const FORKS = new Set(['ZodUnion', 'ZodIntersection'])
const WITH_FIELDS = new Set(['ZodObject', 'ZodRecord'])
const COPIERS = new Set([...WITH_FIELDS, 'ZodIntersection'])

interface Parse {
  readonly budget: Budget | undefined
  /** The number of forks around the schema that is running. */
  forks: number
  /** How many of those are intersections. */
  intersections: number
  root: Common | undefined
}

let running: Parse = { budget: undefined, forks: 0, intersections: 0, root: undefined }

/** zod passes its error map to every schema, so this one marks our parses. */
function keepMessage (_issue: unknown, { defaultError }: { defaultError: string }): object {
  return { message: defaultError }
}

/** Without a budget, it rejects nothing that zod accepts. */
export function parseMetered (schema: Parser, value: unknown, budget: Budget | undefined): Result {
  const outer = running
  running = { budget, forks: 0, intersections: 0, root: undefined }
  try {
    const { data, error } = schema.safeParse(value, { errorMap: keepMessage })
    if (budget?.refusal !== undefined) return { issues: [{ message: budget.refusal }] }
    return error ?? { value: data }
  } finally {
    running = outer
  }
}

export function meter (schema: Parser): void {
  const { _parse: parse, _def: { typeName } } = schema
  // Its target is wrapped, and a second wrapper would take stack.
  if (typeName === 'ZodLazy') return
  const forks = FORKS.has(typeName) ? 1 : 0
  const intersections = typeName === 'ZodIntersection' ? 1 : 0
  Reflect.set(schema, '_parse', function (this: Parser, input: Input): Outcome {
    if (input.parent.common.contextualErrorMap !== keepMessage) return parse.call(this, input)
    if (shouldSkip(this, input)) return ABORTED
    running.forks += forks
    running.intersections += intersections
    const outcome = parse.call(this, input)
    running.forks -= forks
    running.intersections -= intersections
    if (intersections > 0) running.budget?.spendMerge(outcome.value, running.intersections > 0)
    if (outcome.status === 'aborted') noteAbort(input.parent.common)
    if (COPIERS.has(typeName) && isObject(outcome.value)) compactIntegerKeys(outcome.value)
    // Or each intersection above would still merge it.
    return intersections > 0 && isRefused(input.parent.common) ? ABORTED : outcome
  })
}

function shouldSkip (schema: Parser, { data, parent: { common } }: Input): boolean {
  const { budget, forks, intersections } = running
  running.root ??= common
  if (common.isLost === true || common.issues.length >= MAX_ISSUES) return true
  if (forks > 1) budget?.spendReads(readsOf(schema, data))
  if (intersections > 0 && WITH_FIELDS.has(schema._def.typeName)) budget?.spendCopy(data)
  return isRefused(common)
}

function isRefused (common: Common): boolean {
  const { budget } = running
  if (budget?.refusal === undefined) return false
  // zod throws for a failure without an issue.
  common.issues.push({ message: budget.refusal })
  return true
}

/** The reads of a schema, without those of the schemas inside it. */
function readsOf ({ _def: def }: Parser, value: unknown): number {
  if (typeof value === 'string') return readsFor(value) - 1
  if (!isObject(value)) return 0
  switch (def.typeName) {
    case 'ZodArray': return Array.isArray(value) ? value.length : 0
    case 'ZodTuple':
      return Array.isArray(value) ? Math.max(1, value.length - (def.items?.length ?? 0)) : 0
    case 'ZodMap': case 'ZodSet':
      return value instanceof Map || value instanceof Set ? value.size : 0
    case 'ZodRecord': return Array.isArray(value) ? 0 : Object.keys(value).length
    case 'ZodObject': {
      const listsKeys = def.unknownKeys !== 'strip' || def.catchall?._def.typeName !== 'ZodNever'
      if (!listsKeys || Array.isArray(value)) return 1
      return Math.max(1, Object.keys(value).length - Object.keys(def.shape?.() ?? {}).length)
    }
    default: return 0
  }
}

function noteAbort (common: Common): void {
  if (running.forks > 0 && common !== running.root) common.isLost = true
  const last = common.issues.at(-1)
  // They would keep every failed attempt below a union in memory.
  if (last?.unionErrors !== undefined) last.unionErrors = []
}
