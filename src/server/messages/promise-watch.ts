import { ignoreRejection } from '../foreign-value.ts'
import { isAsyncValibot } from './async-check.ts'
import { findCallbacks, type Callback, type CallbackSlot } from './zod-callbacks.ts'
import { isZodSchema } from './zod.ts'

/**
 * Each watched callback adds to the time of every message, and a `z.lazy` that creates a new schema
 * at each level has any number of them. Those nearest to the root are watched.
 */
const MAX_WATCHED_CALLBACKS = 100

/**
 * Wraps the validator or the serializer of a schema that must be synchronous. If a callback of zod
 * or valibot returns a promise all the same, it calls `onPromise`, and the rejection cannot end the
 * process. The result remains that of `apply`.
 *
 * `apply` runs the declared schema, whose callbacks are wrapped for the duration of each call. They
 * are looked up at the first message, because a `z.lazy` may depend on what the app loads as it
 * starts.
 */
export function watchForPromises<T> (
  apply: (message: unknown) => T, schema: object, onPromise: () => void
): (message: unknown) => T {
  if (!isZodSchema(schema) && !isAsyncValibot(schema)) return apply

  let isApplying = false
  const watch = (callback: Callback): Callback => function (this: unknown, ...args) {
    const result = callback.apply(this, args)
    // zod keeps a wrapper if it compiles the schema during a call.
    if (!(result instanceof Promise) || !isApplying) return result
    ignoreRejection(result)
    onPromise()
    // The library would derive further promises from it, and abandon them too.
    return new Promise(() => {})
  }

  let slots: ReadonlyArray<CallbackSlot & { readonly watched: Callback }> | undefined
  return (message) => {
    slots ??= findSlots(schema).map((slot) => ({ ...slot, watched: watch(slot.callback) }))
    for (const { holder, key, watched } of slots) holder[key] = watched
    isApplying = true
    try {
      return apply(message)
    } finally {
      isApplying = false
      for (const { holder, key, callback } of slots) holder[key] = callback
    }
  }
}

function findSlots (schema: object): CallbackSlot[] {
  const slots = isAsyncValibot(schema)
    ? [{ holder: schema as never, key: '~run', callback: schema['~run'] }]
    : findCallbacks(schema)
  return slots.filter(isWritable).slice(0, MAX_WATCHED_CALLBACKS)
}

/** An app may have frozen its schemas. */
function isWritable ({ holder, key }: CallbackSlot): boolean {
  return Object.getOwnPropertyDescriptor(holder, key)?.writable === true
}
