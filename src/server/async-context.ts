import { AsyncResource } from 'node:async_hooks'

/**
 * Captures the async context, with its AsyncLocalStorage stores, in which it is created. Callbacks
 * run in that context instead of that of the code that happens to trigger them.
 */
export class AsyncContext {
  readonly #resource = new AsyncResource('fastify-websock')

  /** Calls a function in this context. A store set with `enterWith` does not outlast the call. */
  enter<Self, Arg, Result> (call: (this: Self, arg: Arg) => Result, self: Self, arg: Arg): Result {
    return enterResource.call(this.#resource, call, self, arg) as Result
  }
}

const enterResource = AsyncResource.prototype.runInAsyncScope as (
  this: AsyncResource, call: unknown, self: unknown, arg: unknown
) => unknown
