import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'

/**
 * Captures the async context, with its AsyncLocalStorage stores, in which it is created. Callbacks
 * run in that context instead of that of the code that happens to trigger them.
 */
export class AsyncContext {
  readonly #resource = createResource()

  /** Calls a function in this context. A store set with `enterWith` does not outlast the call. */
  enter<Self, Arg, Result> (call: (this: Self, arg: Arg) => Result, self: Self, arg: Arg): Result {
    const resource =
      KEEPS_ENTERED_STORES ? this.#resource.runInAsyncScope(createResource) : this.#resource
    return enterResource.call(resource, call, self, arg) as Result
  }
}

const enterResource = AsyncResource.prototype.runInAsyncScope as (
  this: AsyncResource, call: unknown, self: unknown, arg: unknown
) => unknown

/** With `--no-async-context-frame`, `enterWith` changes the resource, so each call needs a copy. */
const KEEPS_ENTERED_STORES = keepsEnteredStores()

function keepsEnteredStores (): boolean {
  const storage = new AsyncLocalStorage<boolean>()
  const resource = createResource()
  resource.runInAsyncScope(() => storage.enterWith(true))
  const isKept = resource.runInAsyncScope(() => storage.getStore() === true)
  storage.disable()
  return isKept
}

function createResource (): AsyncResource {
  return new AsyncResource('fastify-websock')
}
