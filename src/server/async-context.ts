import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'

const TYPE = 'fastify-websock'

/**
 * Captures the async context, with its AsyncLocalStorage stores, in which it is created. Callbacks
 * run in that context instead of that of the code that happens to trigger them.
 */
export class AsyncContext {
  readonly #resource: AsyncResource

  constructor () {
    const resource = new AsyncResource(TYPE)
    this.#resource = KEEPS_ENTERED_STORES ? copyOf(resource) : resource
  }

  /** Calls a function in this context. A store set with `enterWith` does not outlast the call. */
  enter<Self, Arg, Result> (call: (this: Self, arg: Arg) => Result, self: Self, arg: Arg): Result {
    const resource = KEEPS_ENTERED_STORES ? copyOf(this.#resource) : this.#resource
    return enterResource.call(resource, call, self, arg) as Result
  }
}

const enterResource = AsyncResource.prototype.runInAsyncScope as (
  this: AsyncResource, call: unknown, self: unknown, arg: unknown
) => unknown

/**
 * True if `enterWith` mutates the resource, so that its store leaks into later calls. That is so in
 * Node 20 and 22, where stores are properties of the resource, but not from Node 24 on.
 */
const KEEPS_ENTERED_STORES = keepsEnteredStores()

function keepsEnteredStores (): boolean {
  const store = new AsyncLocalStorage<boolean>()
  const resource = new AsyncResource(TYPE)
  resource.runInAsyncScope(() => store.enterWith(true))
  const kept = resource.runInAsyncScope(() => store.getStore() === true)
  store.disable()
  return kept
}

/** Copies the ids and stores of a resource in Node 20 and 22, twice as fast as creating one. */
function copyOf (resource: AsyncResource): AsyncResource {
  return { ...resource } as AsyncResource
}
