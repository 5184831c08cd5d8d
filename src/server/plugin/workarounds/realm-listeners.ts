import { subscribe } from 'node:diagnostics_channel'
import type { FastifyInstance } from 'fastify'

type Subscriber = (message: unknown) => void

const CHANNEL = 'fastify.initialization'
const isMainRealm = subscribe instanceof Function

/**
 * Calls `listener` with each new Fastify instance. In a `vm` context, that lasts only while
 * something else refers to `listener`.
 */
export function watchNewInstances (listener: (instance: FastifyInstance) => unknown): void {
  const subscriber: Subscriber = (message) => {
    const { fastify } = message as { fastify: FastifyInstance }
    // Other versions of Fastify in this process publish on this channel too.
    if (!Array.isArray(fastify.supportedMethods)) return
    // The apps of later test files would refer to this context, and so keep it in memory.
    if (isMainRealm || !isOfAnotherContext(fastify)) listener(fastify)
  }
  // A variable of this module would be collected after `jest.resetModules()`.
  if (!isMainRealm) Object.assign(listener, { subscriber })
  subscribeInRealm(CHANNEL, subscriber)
}

/**
 * Subscribes to a diagnostics channel. It never unsubscribes: doing so while the channel publishes
 * can skip another subscriber.
 *
 * Jest loads this module again for each test file, in a `vm` context (a realm) that shares Node's
 * channels. A plain subscription would keep all modules of every finished file in memory. In such a
 * context, the subscription therefore lasts only while something else refers to `subscriber`.
 */
export function subscribeInRealm (channel: string, subscriber: Subscriber): void {
  subscribe(channel, isMainRealm ? subscriber : forwardWeakly(subscriber))
}

/** True if the object was created neither in this module's realm nor in the main one. */
function isOfAnotherContext (value: unknown): boolean {
  return !(value instanceof Object || value instanceof runInMainRealm<ObjectConstructor>('Object'))
}

/** Every function and `WeakRef` refers to the realm that created it, so the main realm must. */
function forwardWeakly (subscriber: Subscriber): Subscriber {
  const MainWeakRef = runInMainRealm<WeakRefConstructor>('WeakRef')
  const buildForward = runInMainRealm<(ref: WeakRef<Subscriber>) => Subscriber>(
    '(ref) => (message) => ref.deref()?.(message)'
  )
  return buildForward(new MainWeakRef(subscriber))
}

/** It does not import `node:vm`, which a test may have mocked. */
function runInMainRealm<T> (code: string): T {
  return process.getBuiltinModule('node:vm').runInThisContext(code) as T
}
