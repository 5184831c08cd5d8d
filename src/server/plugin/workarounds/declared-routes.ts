import type { FastifyInstance, RouteOptions } from 'fastify'
import { watchReplacedConstraints } from './router-setup.ts'

type HookOptions = RouteOptions & { readonly routePath: string }

/** A GET route as Fastify's router has it. */
export interface DeclaredRoute {
  readonly urls: readonly string[]
  readonly constraints: Readonly<Record<string, unknown>>
  readonly route: RouteOptions
}

/** A route's options, with the URL and the path that they had in our onRoute hook. */
interface SeenRoute {
  readonly url: string
  readonly routePath: string
  readonly route: HookOptions
}

/**
 * Records what an app adds to Fastify's router.
 *
 * A route's options are read when the call that declares it ends. Before that, a later onRoute hook
 * can change the route. After that, a plugin that lists routes can edit the options to no effect.
 */
export class DeclaredRoutes {
  /** The built-in constraints whose strategies the app has replaced. */
  readonly replacedConstraints: ReadonlySet<string>
  readonly #routes: DeclaredRoute[] = []
  /** Those of the calls that are running. An onRoute hook can declare further routes. */
  readonly #seen: SeenRoute[] = []

  constructor (instance: FastifyInstance) {
    this.replacedConstraints = watchReplacedConstraints(instance)
    instance.addHook('onRoute', (route) => {
      this.#seen.push({ url: route.url, routePath: route.routePath, route })
    })
  }

  /** Runs a call that declares a route. */
  record (declare: () => unknown): unknown {
    const start = this.#seen.length
    try {
      return declare()
    } catch (error) {
      // The app may catch the error. A duplicate stays, because it may have a second, valid URL.
      const isDuplicate = (error as { code?: unknown } | null)?.code === 'FST_ERR_DUPLICATED_ROUTE'
      if (!isDuplicate && this.#seen.length > start) this.#seen.pop()
      throw error
    } finally {
      this.#takeSeen(start)
    }
  }

  /** Call it when the app is ready. It includes routes that were declared without `record`. */
  list (): readonly DeclaredRoute[] {
    this.#takeSeen(0)
    return this.#routes
  }

  #takeSeen (start: number): void {
    for (const seen of this.#seen.splice(start)) {
      const { route } = seen
      if (![route.method].flat().includes('GET')) continue
      this.#routes.push({ urls: urlsOf(seen), constraints: { ...route.constraints }, route })
    }
  }
}

/**
 * Fastify serves `/` of a prefix at two URLs. It runs the onRoute hooks for the first, whose path
 * is empty, and then writes the second into the same options.
 */
function urlsOf ({ url, routePath, route }: SeenRoute): string[] {
  return routePath === '' && route.routePath === '/' ? [url, route.url] : [route.url]
}
