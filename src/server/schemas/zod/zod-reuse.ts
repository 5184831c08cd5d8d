import { isObject } from '../../../wire/objects.ts'
import { getOrAdd } from '../../maps.ts'
import { parseOf, withRun, type ZodPayload, type ZodSchema } from './zod.ts'

/*
 * Each member of a recursive union parses the children of a value. zod then reuses its result for
 * them, or each level would double the work. `zod-run.ts` runs the fields that have callbacks
 * before zod sees their object, so it has to reuse their outcomes itself.
 */

type Run = ZodSchema['_zod']['run']

/** The types whose results zod reuses. */
const CONTAINERS = new Set(['object', 'array', 'tuple', 'record', 'map', 'set'])

/** What a container, or an object's fields with callbacks, have returned. Each may be a promise. */
export type Outcomes = ZodPayload[]

export interface VisitContext {
  readonly visits: Visits
  /** The number of pipes that the current value has come through since the parse became late. */
  readonly latePipes: number
}

interface Visit {
  readonly outcomes: Outcomes
  readonly latePipes: number
}

/** The values that recursive schemas have visited in one parse. */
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
 * True for a container of zod 4.5 or 4.6. These take a value whose first visit is still pending for
 * a reference cycle, and then skip its issues or throw.
 */
export function mistakesPendingVisit ({ _zod: { def, version } }: ZodSchema): boolean {
  return CONTAINERS.has(def.type) && [5, 6].includes(version.minor)
}

/** Delays each further visit of a value until the first has finished, as zod 4.7 does. */
export function awaitFirstVisit (schema: ZodSchema, run: Run): Run {
  return (payload, context) => {
    const { value } = payload
    if (!isObject(value)) return run(payload, context)
    const { visits, latePipes } = context as VisitContext
    const first = visits.find(schema, value, latePipes)?.[0]
    if (first instanceof Promise) return first.then(() => run(payload, context)) as never
    const outcome = run(payload, context)
    // Without that key, zod reuses nothing, and the visits can run concurrently.
    if (outcome instanceof Promise && '~memo' in context) {
      visits.add(schema, value, { outcomes: [outcome], latePipes })
    }
    return outcome
  }
}

/**
 * True if zod reuses its result when an object with these fields meets a value again.
 *
 * Versions before 4.5 reuse nothing, so a callback may change its value. Neither does `zod/mini`,
 * until classic zod has created an object or another container. A search for recursion would also
 * expand a `z.lazy` that never ends. So this asks zod, by parsing one value twice with fields that
 * do nothing.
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
