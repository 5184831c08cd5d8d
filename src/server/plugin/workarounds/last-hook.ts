import { isDeepStrictEqual } from 'node:util'
import type { RouteOptions } from 'fastify'

type Hook = (...args: never[]) => unknown
type HookName = 'onRequest' | 'preValidation' | 'preHandler' | 'onSend' | 'onError'

const UNSUPPORTED = 'fastify-websock cannot add its checks to a route in this version of ' +
  'Fastify: update fastify-websock, or use an earlier Fastify'

/** The functions that stand for our hooks in the options of any route. */
const placeholders = new WeakSet<object>()

/**
 * Adds hooks that run after all other hooks of the route. Call it before Fastify reads `handler`.
 *
 * An app can edit a route's hooks until all plugins are loaded, and must not find ours there, or
 * `route.preHandler ??= check` would add nothing. No hook runs at that moment. But Fastify then
 * reads `onTimeout` first and `onRequestAbort` last, so ours are listed only between those reads.
 *
 * If Fastify has missed one of them, the route fails every request.
 */
export function addLastHooks (route: RouteOptions, hooks: Partial<Record<HookName, Hook>>): void {
  const all = Object.entries(hooks).map(([name, hook]) => new LastHook(route, name, hook))
  // These two become neighbours, so a spread of the route reads nothing between them.
  onRead(route, 'onTimeout', () => { for (const hook of all) hook.show() })
  onRead(route, 'onRequestAbort', () => { for (const hook of all) hook.hide() })
  const { handler } = route
  route.handler = function (request, reply) {
    if (!all.every(({ isInstalled }) => isInstalled)) throw new Error(UNSUPPORTED)
    return handler.call(this, request, reply)
  }
}

class LastHook {
  readonly route: RouteOptions
  readonly name: string
  readonly hook: Hook
  isInstalled = false
  /**
   * Becomes the hook only when Fastify binds it. If a plugin sees it and wraps it, that wrapper is
   * not last, so calling the placeholder does nothing.
   */
  readonly #placeholder = Object.assign((...args: unknown[]) => skipHook(args), {
    bind: (instance: unknown): Hook => {
      this.isInstalled = true
      return this.hook.bind(instance)
    }
  })

  /** The app's own value of the option. Never mutated, because routes can share an array. */
  #declared: unknown

  constructor (route: RouteOptions, name: string, hook: Hook) {
    this.route = route
    this.name = name
    this.hook = hook
    placeholders.add(this.#placeholder)
  }

  show (): void {
    this.hide()
    this.#declared = Reflect.get(this.route, this.name)
    Reflect.set(this.route, this.name, this.#buildList())
  }

  /** Restores the app's value, unless the option has been edited since `show`. */
  hide (): void {
    if (!isDeepStrictEqual(Reflect.get(this.route, this.name), this.#buildList())) return
    if (this.#declared === undefined) Reflect.deleteProperty(this.route, this.name)
    else Reflect.set(this.route, this.name, this.#declared)
  }

  #buildList (): unknown[] {
    const others = listOf(this.#declared ?? []).filter((hook) => !placeholders.has(hook))
    return [...others, this.#placeholder]
  }
}

/** Calls `listener` whenever an option is read, and makes it the last key of the route. */
function onRead (route: RouteOptions, name: string, listener: () => void): void {
  let value: unknown = Reflect.get(route, name)
  Reflect.deleteProperty(route, name)
  Object.defineProperty(route, name, {
    enumerable: true,
    configurable: true,
    get () {
      listener()
      return value
    },
    set (given: unknown) { value = given }
  })
}

/** Calls a hook's `done` callback, passing the payload on for an onSend hook. */
function skipHook (args: readonly unknown[]): void {
  const done = args.at(-1) as (error?: null, payload?: unknown) => void
  if (args.length === 4) done(null, args[2])
  else done()
}

/** Normalizes a route's hook option, which may be absent, a function or an array. */
export function listOf<T> (hooks: T | T[] | undefined): T[] {
  return hooks === undefined ? [] : Array.isArray(hooks) ? hooks : [hooks]
}
