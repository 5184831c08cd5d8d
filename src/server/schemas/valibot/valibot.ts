import { isAsyncFunction } from '../../foreign-value.ts'
import { guardCallback, replaceFunction, runParse } from '../callbacks.ts'
import { Budget } from '../limits/budget.ts'
import type { Source, StandardSchema, Validate } from '../standard-schema.ts'
import { meter, meterCache, meterEntry, validateMetered } from './meter.ts'
import { isPart, type Part } from './parts.ts'

const UNAWAITED = 'valibot does not await an async function or schema inside a synchronous one: ' +
  'use its async forms throughout an `input`, or do that work in the handler'

/** The properties that hold a function of the app. */
const CALLBACKS = ['requirement', 'operation', 'check']

/** `length` is also 0 for a function with a default or a rest parameter, or with `arguments`. */
const IGNORES_VALUE = /^(async\s*)?\(\)\s*=>/

const guarded = new WeakSet<object>()

let isValidating = false
/** What the getters without a parameter have returned during the running validation. */
let targets: Map<Part, unknown> | undefined

/**
 * Builds the function that validates with a schema of valibot. Its synchronous parts take a promise
 * for `true` or for a value, and abandon it. So their callbacks are wrapped in place, like zod's.
 */
export function buildValibotValidate (schema: StandardSchema, source: Source): Validate {
  guard(schema)
  const standard = schema['~standard']
  const run: Validate = (value) => standard.validate(value)
  const validate: Validate = (value) => {
    isValidating = true
    try {
      return validateMetered(run, value, source === 'app' ? undefined : new Budget(value))
    } finally {
      isValidating = false
      targets = undefined
    }
  }
  // As an async parse, because an async action may parse with a guarded schema of zod.
  return (value) => runParse(true, validate, value, undefined)
}

/** Throws for a part that is declared as async, and that nothing awaits. */
function guard (root: unknown): void {
  if (!isPart(root)) return
  meterEntry(root)
  const parts = new Set([root])
  // The loop also visits the parts that it adds.
  for (const part of parts) {
    if (guarded.has(part)) continue
    const children = childrenOf(part)
    if (part.async === false) guardSynchronous(part, children)
    if (part.type === 'lazy') guardTargets(part)
    if (part.entries !== undefined) guardGetters(part.entries)
    meter(part)
    meterCache(part)
    for (const child of children) parts.add(child)
  }
  for (const part of parts) guarded.add(part)
}

function guardSynchronous (part: Part, children: readonly Part[]): void {
  // A pipe and a wrapper such as `optional` may pass a promise on to an async parent.
  const isContainer = !('pipe' in part || 'wrapped' in part)
  const hasAsyncCallback = CALLBACKS.some((key) => isAsyncFunction(part[key]))
  if (hasAsyncCallback || (isContainer && children.some(isAsync))) throw new TypeError(UNAWAITED)
  for (const key of CALLBACKS) guardCallback(part, key, false)
}

/**
 * The getter may depend on the value, or on what the app loads later. It may also create its schema
 * each time, and wrapping one for each value of a message would take seconds.
 */
function guardTargets (lazy: Part): void {
  replaceFunction<(value: unknown) => unknown>(lazy, 'getter', (getter) => {
    const isFixed = IGNORES_VALUE.test(String(getter))
    const guarding = (value: unknown): unknown => {
      const known = targets?.get(lazy)
      if (known !== undefined) return known
      const given = getter(value)
      // The getter of `lazyAsync` may return a promise.
      const target = given instanceof Promise ? given.then(guardTarget) : guardTarget(given)
      if (isFixed && isValidating) (targets ??= new Map()).set(lazy, target)
      return target
    }
    // The length tells those who search a schema whether they can call it without a value.
    return Object.defineProperty(guarding, 'length', { value: getter.length })
  })
}

/** The getter of a field may create its schema each time. */
function guardGetters (entries: object): void {
  if (guarded.has(entries)) return
  guarded.add(entries)
  for (const [key, { get }] of Object.entries(Object.getOwnPropertyDescriptors(entries))) {
    if (get === undefined) continue
    Reflect.defineProperty(entries, key, { get: () => guardTarget(get.call(entries)) })
  }
}

function guardTarget (target: unknown): unknown {
  guard(target)
  return target
}

function isAsync (part: Part): boolean {
  return part.async === true || (Array.isArray(part.pipe) && part.pipe.some(isAsync))
}

/** It reads no getter of a field, which may create schemas without end. */
function childrenOf (part: Part): Part[] {
  const children: Part[] = []
  const add = (value: unknown): void => { if (isPart(value)) children.push(value) }
  for (const value of Object.values(part)) {
    if (Array.isArray(value)) value.forEach(add)
    else add(value)
  }
  for (const key of Object.keys(part.entries ?? {})) {
    add(Object.getOwnPropertyDescriptor(part.entries, key)?.value)
  }
  return children
}
