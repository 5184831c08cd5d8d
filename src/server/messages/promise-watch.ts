import { isAsyncFunction } from 'node:util/types'
import { ignoreRejection } from '../foreign-value.ts'
import { isAsyncValibot } from './async-check.ts'
import { findCallbacks, type Callback, type CallbackSlot } from './zod-callbacks.ts'
import { isZodSchema } from './zod.ts'

/*
 * Only a call shows whether a refinement or a transform returns a promise, and a synchronous parse
 * then abandons it. A route's compilers run the declared schema and not a copy, so its callbacks
 * are wrapped in place. Elsewhere, as in an HTTP route, a wrapper returns what its callback does.
 *
 * The wrappers stay, because restoring them would cost 150 ns per callback and message.
 */

const wrappers = new WeakSet<Callback>()

/** Set while a watched function runs. */
let onCurrentPromise: (() => void) | undefined

/**
 * Wraps the validator or the serializer of a schema that must be synchronous. If a callback of zod
 * or valibot returns a promise all the same, it calls `onPromise`, and the rejection cannot end the
 * process. The result remains that of `apply`.
 *
 * It reads the schema at the first message, because a `z.lazy` may depend on what the app loads as
 * it starts.
 */
export function watchForPromises<T> (
  apply: (message: unknown) => T, schema: object, onPromise: () => void
): (message: unknown) => T {
  if (!isZodSchema(schema) && !isAsyncValibot(schema)) return apply

  let isWrapped = false
  return (message) => {
    if (!isWrapped) {
      isWrapped = true
      wrapCallbacks(schema)
    }
    const outer = onCurrentPromise
    onCurrentPromise = onPromise
    try {
      return apply(message)
    } finally {
      onCurrentPromise = outer
    }
  }
}

function wrapCallbacks (schema: object): void {
  const slots: CallbackSlot[] = isAsyncValibot(schema)
    ? [{ holder: schema, key: '~run', callback: schema['~run'] }]
    : findCallbacks(schema)
  for (const { holder, key, callback } of slots) {
    // Schemas share their parts.
    if (wrappers.has(callback)) continue
    const wrapper = wrap(callback)
    wrappers.add(wrapper)
    // Unlike an assignment, this does not throw if the app has frozen its schema.
    Reflect.set(holder, key, wrapper)
  }
}

function wrap (callback: Callback): Callback {
  function watched (this: unknown, ...args: never[]): unknown {
    const result = callback.apply(this, args)
    if (!(result instanceof Promise) || onCurrentPromise === undefined) return result
    ignoreRejection(result)
    onCurrentPromise()
    // The library would derive further promises from it, and abandon them too.
    return new Promise(() => {})
  }
  // Both zod and this folder ask whether a callback is declared `async`.
  if (!isAsyncFunction(callback)) return watched
  return async function (this: unknown, ...args) {
    return await watched.apply(this, args)
  }
}
