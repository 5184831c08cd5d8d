import { compactIntegerKeys } from '../../../wire/integer-keys.ts'
import { isObject } from '../../../wire/objects.ts'
import { isPlainObject } from '../../foreign-value.ts'
import { replaceFunction } from '../callbacks.ts'
import { MAX_ISSUES, type Budget } from '../limits/budget.ts'
import { readsOf } from './reads.ts'
import type { ZodDefinition, ZodIssue, ZodPayload, ZodRun, ZodSchema } from './zod.ts'

/*
 * Limits what one of our parses costs, without changing its verdict or its first issues. zod's own
 * `abortEarly` passes over records and failed checks.
 *
 * The wrappers are added in place, and do nothing in the app's own parses.
 */

/** The message of the issue that stands for what was skipped. */
export const SKIPPED = 'has more issues'

const CONTAINERS = new Set(['array', 'map', 'object', 'record', 'set', 'tuple'])
/** The issue of a union holds those of all its members, which only an `error` function reads. */
const MAX_DETAILED_UNIONS = 1000
const ISSUES_PER_PENDING = 8

/** A running collection. */
interface Items {
  readonly payload: ZodPayload
  /** Once an item is pending, a record or a map holds back the issues of the later ones. */
  issueCount: number
  isStopped: boolean
}

/** The state of one parse. */
export class Meter {
  readonly budget: Budget | undefined
  /** The innermost running container. */
  container: ZodPayload | undefined
  /** Set while the next schema to run is that of an item. */
  items: Items | undefined
  isInUnion = false
  isInIntersection = false
  /** After an `await`, any container may belong to an intersection that has returned a promise. */
  hasAsyncIntersection = false
  /** Only a union or an intersection inside another can multiply the work. */
  countsReads = false
  failedUnions = 0
  /** What the innermost union holds of its failed members, in pending steps. */
  failedMembers = 0

  /** @param budget Undefined for a value of the app. */
  constructor (budget: Budget | undefined) {
    this.budget = budget
  }
}

export interface MeteredContext { readonly websock: { readonly meter: Meter } }

type Outcome = ReturnType<ZodRun>
/** Runs a schema in one of our parses. */
type Step = (run: ZodRun, payload: ZodPayload, context: object, meter: Meter) => Outcome

const metered = new WeakSet<ZodSchema>()

/**
 * Wraps a schema, if it affects the cost. The plain fields of an object stay as fast as they are.
 *
 * @param isItem True if it is directly inside a collection.
 */
export function meterSchema (schema: ZodSchema, isItem: boolean): void {
  if (metered.has(schema)) return
  const { _zod: internals } = schema
  const step = stepOf(internals.def)
  if (step === undefined && !isItem) return
  metered.add(schema)
  const isContainer = CONTAINERS.has(internals.def.type)
  // Without checks both are the same, and zod replaces `parse` with a faster one after a first use.
  const isBare = internals.run === internals.parse

  replaceFunction<ZodRun>(internals, 'run', (own) => (payload, context) => {
    const run = isBare ? internals.parse : own
    const meter = (context as Partial<MeteredContext> | undefined)?.websock?.meter
    if (meter === undefined) return run(payload, context)
    const { container, items } = meter
    // Only the item itself may be skipped: a transform around a part of it would get raw data.
    if (items !== undefined && stops(items, meter)) return payload
    const { value } = payload
    meter.items = undefined
    try {
      const outcome = step?.(run, payload, context, meter) ?? run(payload, context)
      if (outcome instanceof Promise) {
        // No collection sees these issues until the promise settles.
        if (isContainer) meter.budget?.spendPending(1 + pendingFor(payload))
        else if (items !== undefined) meter.budget?.spendPending()
      } else if (items !== undefined && typeof value === 'object') {
        // zod discards some issues of keys and of missing values, but none of an object.
        items.issueCount += outcome.issues.length
      } else if (meter.isInUnion) {
        meter.failedMembers += pendingFor(outcome)
      } else if (container === undefined) {
        // After an `await`, no collection is running that could stop at these issues.
        meter.budget?.spendPending(pendingFor(outcome))
      }
      return outcome
    } finally {
      meter.container = container
      meter.items = items
    }
  })
}

/** The pending steps that take as much memory as the issues, without those of countless keys. */
function pendingFor ({ issues }: ZodPayload): number {
  return Math.min(issues.length, MAX_ISSUES) / ISSUES_PER_PENDING
}

/** True if the value, and not the schema, decides how many parts can fail. */
export function isCollection ({ type, catchall }: ZodDefinition): boolean {
  if (type !== 'object') return CONTAINERS.has(type)
  const others = (catchall as ZodSchema | undefined)?._zod.def.type
  return others !== undefined && others !== 'never' && others !== 'unknown'
}

function stepOf (def: ZodDefinition): Step | undefined {
  if (CONTAINERS.has(def.type)) return buildContainerStep(def)
  if (def.type === 'intersection') return runIntersection
  if (def.type !== 'union' || (def.discriminator !== undefined && def.unionFallback !== true)) {
    return undefined
  }
  return (def.options as unknown[]).length > 1 ? runUnion : undefined
}

function buildContainerStep (def: ZodDefinition): Step {
  const hasItems = isCollection(def)
  let fields: Fields | undefined
  const finish = (payload: ZodPayload): ZodPayload => {
    if (payload.issues.length > 0) limitIssues(payload)
    if (fields?.mayHaveIntegerKeys === true && isPlainObject(payload.value)) {
      compactIntegerKeys(payload.value)
    }
    return payload
  }
  return (run, payload, context, meter) => {
    fields ??= readFields(def)
    if (meter.isInUnion && failsByTag(payload, fields.tags, context)) return payload
    if (meter.countsReads) meter.budget?.spendReads(readsOf(def, payload.value))
    if (meter.isInIntersection || meter.hasAsyncIntersection) meter.budget?.spendCopy(payload.value)
    if (meter.budget?.refusal !== undefined) return discard(payload)
    if (isSettled(meter.container, meter)) return markSkipped(payload)
    meter.container = payload
    if (hasItems) meter.items = { payload, issueCount: 0, isStopped: false }
    const outcome = run(payload, context)
    return outcome instanceof Promise ? outcome.then(finish) : finish(outcome)
  }
}

function runUnion (run: ZodRun, payload: ZodPayload, context: object, meter: Meter): Outcome {
  if (!isObject(payload.value)) return run(payload, context)
  const { isInUnion, failedMembers } = meter
  meter.countsReads ||= isInUnion || meter.isInIntersection
  meter.isInUnion = true
  meter.failedMembers = 0
  try {
    const outcome = run(payload, context)
    if (outcome instanceof Promise) meter.budget?.spendPending(meter.failedMembers)
    const issue = outcome instanceof Promise ? undefined : outcome.issues[0]
    if (issue?.errors !== undefined && ++meter.failedUnions > MAX_DETAILED_UNIONS) issue.errors = []
    return outcome
  } finally {
    meter.isInUnion = isInUnion
    meter.failedMembers = failedMembers
  }
}

function runIntersection (
  run: ZodRun, payload: ZodPayload, context: object, meter: Meter
): Outcome {
  const { isInIntersection } = meter
  meter.countsReads ||= isInIntersection || meter.isInUnion
  if (meter.budget?.refusal !== undefined) return discard(payload)
  const finish = (merged: ZodPayload): ZodPayload => {
    meter.budget?.spendMerge(merged.value, isInIntersection || meter.hasAsyncIntersection)
    return meter.budget?.refusal === undefined ? merged : discard(merged)
  }
  meter.isInIntersection = true
  try {
    const outcome = run(payload, context)
    if (!(outcome instanceof Promise)) return finish(outcome)
    meter.hasAsyncIntersection = true
    return outcome.then(finish)
  } finally {
    meter.isInIntersection = isInIntersection
  }
}

type Tag = readonly [key: string, schema: ZodSchema]

interface Fields {
  /** The fields of an object, or the items of a tuple, that allow only literals. */
  readonly tags: readonly Tag[]
  readonly mayHaveIntegerKeys: boolean
}

/** It calls the getters of fields, so it must not run before zod would. */
function readFields ({ type, shape, items, catchall }: ZodDefinition): Fields {
  const fields = Object.entries((shape ?? items ?? {}) as Record<string, ZodSchema>)
  const isOpen = catchall !== undefined && (catchall as ZodSchema)._zod.def.type !== 'never'
  return {
    tags: fields.filter(([, { _zod: { def } }]) => def.type === 'literal' || def.type === 'enum'),
    mayHaveIntegerKeys: type === 'record' || isOpen || fields.some(([key]) => /^\d+$/.test(key))
  }
}

/**
 * A union never reports the issues of a member with a wrong or missing literal. So that member need
 * not read the rest of the value, which may be the whole document.
 */
function failsByTag (
  { value, issues }: ZodPayload, tags: readonly Tag[], context: object
): boolean {
  if (!isObject(value)) return false
  for (const [key, { _zod: tag }] of tags) {
    if (tag.values?.has(value[key]) !== false) continue
    const failed = tag.parse({ value: value[key], issues: [] }, context) as ZodPayload
    for (const issue of failed.issues) issues.push(Object.assign(issue, { path: [key] }))
    return failed.issues.length > 0
  }
  return false
}

/** True once a collection needs no further item. */
function stops (items: Items, meter: Meter): boolean {
  if (items.isStopped) return true
  if (items.issueCount < MAX_ISSUES && !isSettled(items.payload, meter)) return false
  markSkipped(items.payload)
  return (items.isStopped = true)
}

/** True if the rest of a container can change neither its verdict nor the reply. */
function isSettled (container: ZodPayload | undefined, { budget }: Meter): boolean {
  if (budget?.refusal !== undefined) return true
  return container !== undefined && container.issues.length >= MAX_ISSUES &&
    isFinal(container.issues.at(-1) as ZodIssue)
}

/** Each level above would extend the path of every issue. */
function limitIssues (payload: ZodPayload): void {
  if (payload.issues.length <= MAX_ISSUES + 1 || !payload.issues.some(isFinal)) return
  payload.issues.length = MAX_ISSUES
  markSkipped(payload)
}

/** An intersection forgives the keys that only one of its sides rejects. */
function isFinal ({ code, path = [] }: ZodIssue): boolean {
  return code === 'invalid_key' ? path.length > 1 : code !== 'unrecognized_keys' || path.length > 0
}

/** A recent zod merges the values of an intersection's sides even if they have failed. */
function discard (payload: ZodPayload): ZodPayload {
  return markSkipped(Object.assign(payload, { value: undefined }))
}

/** Nothing forgives this issue, and it keeps all callbacks from the unfinished value. */
function markSkipped (payload: ZodPayload): ZodPayload {
  payload.issues.push({ code: 'custom', message: SKIPPED, path: [], continue: false })
  return payload
}
