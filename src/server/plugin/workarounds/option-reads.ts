import type { RouteOptions } from 'fastify'

/** `copied` means that all options were copied, so it is unknown whether this one is used. */
export type Usage = 'unread' | 'copied' | 'read'

/**
 * Observes whether anything uses an option of a route. Fastify accepts any option, and has no list
 * of those that plugins define. Replacing or deleting the option counts as reading it.
 */
export function watchReads (route: RouteOptions, name: string): () => Usage {
  let value: unknown = Reflect.get(route, name)
  let uses = 0
  let copies = 0
  const visible = { enumerable: true, configurable: true }
  Object.defineProperty(route, name, {
    ...visible,
    get () {
      uses++
      return value
    },
    set (given: unknown) {
      uses++
      value = given
    }
  })
  // Only a spread or `Object.assign` reads a key that nobody knows.
  Object.defineProperty(route, Symbol('fastify-websock.copies'), {
    ...visible, get: () => { copies++ }
  })
  return () => {
    if (uses > copies || !Object.hasOwn(route, name)) return 'read'
    return copies > 0 ? 'copied' : 'unread'
  }
}
