import type { RouteOptions } from 'fastify'

/**
 * Adds a hook that runs after all other hooks of the route. The property is an accessor, because
 * Fastify reads the list only when all plugins are loaded, and a plugin can edit it until then.
 *
 * A plugin may replace each hook of the list with a wrapper. The wrapped copy then becomes a no-op,
 * and a fresh copy of the hook is appended to the list.
 */
export function addLastHook (
  route: RouteOptions,
  name: 'onRequest' | 'preHandler' | 'onSend',
  hook: (...args: never[]) => unknown
): void {
  let hooks: unknown[] = [...listOf<unknown>(route[name])]
  let current = (): void => {}
  const build = () => function own (this: unknown, ...args: unknown[]): void {
    if (own === current) hook.apply(this, args as never[])
    else skipHook(args)
  }
  Object.defineProperty(route, name, {
    enumerable: true,
    configurable: true,
    get: () => {
      if (!hooks.includes(current)) current = build()
      const others = hooks.filter((other) => other !== current)
      // Always return the same array, because a plugin may push to it.
      hooks.splice(0, hooks.length, ...others, current)
      return hooks
    },
    set: (given: unknown) => { hooks = [...listOf(given)] }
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
