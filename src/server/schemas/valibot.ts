import { isObject } from '../../wire/objects.ts'
import { isAsyncFunction } from '../foreign-value.ts'
import { guardCallback, replaceFunction, runParse } from './callbacks.ts'
import type { StandardSchema, Validate } from './standard-schema.ts'

/** A schema or an action. */
type Part = Readonly<Record<string, unknown>>

const UNAWAITED = 'valibot does not await an async function or schema inside a synchronous one: ' +
  'use its async forms throughout an `input`, or do that work in the handler'

/** The properties that hold a function of the app. */
const CALLBACKS = ['requirement', 'operation', 'check']

const guarded = new WeakSet<Part>()

/**
 * Builds the function that validates with a schema of valibot. Its synchronous parts take a promise
 * for `true` or for a value, and abandon it. So their callbacks are wrapped in place, like zod's.
 */
export function buildValibotValidate (schema: StandardSchema): Validate {
  guard(schema)
  const standard = schema['~standard']
  const validate: Validate = (value) => standard.validate(value)
  // As an async parse, because an async action may parse with a guarded schema of zod.
  return (value) => runParse(true, validate, value, undefined)
}

/** Throws for a part that is declared as async, and that nothing awaits. */
function guard (root: unknown): void {
  const parts = new Set([root].filter(isPart))
  // The loop also visits the parts that it adds.
  for (const part of parts) {
    if (guarded.has(part)) continue
    const children = childrenOf(part)
    if (part.async === false) guardSynchronous(part, children)
    if (part.type === 'lazy') guardTargets(part)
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

/** The getter may depend on the value, or on what the app loads later. */
function guardTargets (lazy: Part): void {
  replaceFunction<(value: unknown) => unknown>(lazy, 'getter', (getter) => {
    const guarding = (value: unknown): unknown => {
      const target = getter(value)
      guard(target)
      return target
    }
    // The length tells those who search a schema whether they can call it without a value.
    return Object.defineProperty(guarding, 'length', { value: getter.length })
  })
}

function isAsync (part: Part): boolean {
  return part.async === true || (Array.isArray(part.pipe) && part.pipe.some(isAsync))
}

/** It reads no getter of a field, which may create schemas without end. */
function childrenOf (part: Part): Part[] {
  const descriptors = [part, Object(part.entries) as object]
    .flatMap((holder) => Object.values(Object.getOwnPropertyDescriptors(holder)))
  return descriptors.flatMap(({ value }): unknown => value).filter(isPart)
}

function isPart (value: unknown): value is Part {
  return isObject(value) && '~run' in value
}
