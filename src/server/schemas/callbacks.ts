import { isPromise } from 'node:util/types'
import { FST_WEBSOCK_ASYNC } from '../errors.ts'
import { ignoreRejection } from '../foreign-value.ts'

/*
 * Only a call shows whether a refinement or a transform returns a promise. zod abandons that
 * promise in a synchronous parse, and its rejection would end the process. So the callbacks are
 * wrapped in place.
 */

export type Callback = (...args: never[]) => unknown

/** The kind of our running parse. Undefined inside a callback, and in the app's own parses. */
let current: 'sync' | 'async' | undefined

/** Schemas share their callbacks' holders. */
const wrappers = new WeakSet<Callback>()

/** Runs one of our parses, up to its first `await`. */
export function runParse<Value, Context, Outcome> (
  isAsync: boolean, run: (value: Value, context: Context) => Outcome, value: Value, context: Context
): Outcome {
  const outer = current
  current = isAsync ? 'async' : 'sync'
  try {
    return run(value, context)
  } finally {
    current = outer
  }
}

/**
 * Wraps a callback, so that its promise is always handled. In our parse, it throws
 * FST_WEBSOCK_ASYNC for a promise that nothing would await.
 *
 * @param isAwaited False if the library ignores the promise even in an async parse.
 */
export function guardCallback (holder: object, key: string, isAwaited = true): void {
  if (wrappers.has(Reflect.get(holder, key) as Callback)) return
  replaceFunction(holder, key, (callback: Callback): Callback => {
    function guarded (this: unknown, ...args: never[]): unknown {
      const parse = current
      let result: unknown
      current = undefined
      try {
        // A callback may be a function without `apply`, such as a type of ArkType.
        result = Reflect.apply(callback, this, args)
      } finally {
        current = parse
      }
      // Not every thenable: a transform may return a query builder, which `then` would start.
      if (typeof result !== 'object' || !isPromise(result)) return result
      // zod takes a promise of another realm, as in Jest, for a value, and so for `true`.
      const promise = result instanceof Promise ? result : Promise.resolve(result)
      ignoreRejection(promise)
      if (parse === undefined || (parse === 'async' && isAwaited)) return promise
      throw new FST_WEBSOCK_ASYNC('a refinement or transform of the schema')
    }
    wrappers.add(guarded)
    return guarded
  })
}

/** Replaces a function in place. A frozen object stays as it is. */
export function replaceFunction<Fn extends Callback> (
  holder: object, key: string, wrap: (own: Fn) => Fn
): void {
  const own = Reflect.get(holder, key) as Fn | undefined
  if (typeof own !== 'function') return
  // zod reads properties of its own functions, and the prototype shows an `async` callback.
  const wrapper = Object.assign(wrap(own), own)
  Reflect.set(holder, key, Object.setPrototypeOf(wrapper, Object.getPrototypeOf(own) as object))
}
