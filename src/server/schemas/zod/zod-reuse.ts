import { getOrAdd } from '../../maps.ts'
import { parseOf, withRun, type ZodPayload, type ZodSchema } from './zod.ts'

/*
 * Each member of a recursive union parses the children of a value. zod then reuses its result for
 * them, or each level would double the work. `zod-run.ts` runs the fields that have callbacks
 * before zod sees their object, so it has to reuse their outcomes itself.
 */

/** What the fields of an object that have callbacks have returned. Each may be a promise. */
export type Outcomes = readonly ZodPayload[]

export interface VisitContext {
  readonly visits: Visits
  /** The number of pipes that the current value has come through since the parse became late. */
  readonly latePipes: number
}

interface Visit {
  readonly outcomes: Outcomes
  readonly latePipes: number
}

/** The values that recursive object schemas have visited in one parse. */
export class Visits {
  /** True once the parse has returned, and so only continues after a promise. */
  isLate = false
  /** Weak, because zod keeps the context of a schema's latest parse. */
  #bySchema: Map<ZodSchema, WeakMap<object, Visit>> | undefined

  /**
   * Returns the outcomes of an earlier visit, unless that has come through fewer late pipes. An
   * async transform can lead back to an enclosing value, whose outcomes would wait for themselves.
   */
  find (schema: ZodSchema, value: object, latePipes: number): Outcomes | undefined {
    const visit = this.#bySchema?.get(schema)?.get(value)
    return visit !== undefined && visit.latePipes >= latePipes ? visit.outcomes : undefined
  }

  add (schema: ZodSchema, value: object, visit: Visit): void {
    this.#bySchema ??= new Map()
    getOrAdd(this.#bySchema, schema, () => new WeakMap()).set(value, visit)
  }
}

/** Returns a view of the second schema of a pipe, which keeps `latePipes` up to date. */
export function countLatePipe (out: ZodSchema): ZodSchema {
  return withRun(out, (payload, context) => {
    const { visits, latePipes } = context as VisitContext
    return out._zod.run(payload, visits.isLate ? { ...context, latePipes: latePipes + 1 } : context)
  })
}

/**
 * True if zod reuses its result when an object with these fields meets a value again.
 *
 * Versions before 4.5 and `zod/mini` reuse nothing, so a callback may change its value. A search
 * for recursion would also expand a `z.lazy` that never ends. So this asks zod, by parsing one
 * value twice with fields that do nothing.
 */
export function isMemoized (
  { _zod: { constr: Schema } }: ZodSchema, fields: ReadonlyArray<readonly [string, ZodSchema]>
): boolean {
  const idle = fields.map(([key, field]) => [key, withRun(field, (payload) => payload)] as const)
  const parse = parseOf(new Schema({ type: 'object', shape: Object.fromEntries(idle) }))
  const value = {}
  const context = { async: false, jitless: true }
  const first = parse({ value, issues: [] }, context)
  const second = parse({ value, issues: [] }, context)
  return first.value === second.value
}
