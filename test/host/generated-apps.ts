// Random Fastify apps, and the requests to try on them.
import type { IncomingMessage } from 'node:http'
import * as fc from 'fast-check'
import Fastify, { type FastifyInstance, type RouteOptions } from 'fastify'
import websock from '../../src/index.ts'
import { createStrategy, STRATEGY_KINDS, type StrategyKind } from './strategies.ts'

/** Each route URL, with paths that it may match. */
const URLS: Record<string, string[]> = {
  '*': ['/', '/x/y'],
  '/*': ['/', '/x/y'],
  '': [''],
  '/': ['', '/'],
  '/a': ['/a'],
  '/a/': ['/a/', '/a'],
  '/A': ['/A', '/a'],
  '//a': ['//a', '/a'],
  '/a*': ['/abc'],
  '/a/*': ['/a/', '/a/1/2'],
  '/a/1': ['/a/1'],
  '/a/:id': ['/a/1', '/a/long-value', '/a/%zz'],
  '/a/:id?': ['/a', '/a/1'],
  '/:name': ['/a', '/1'],
  '/:name?': ['', '/', '/a'],
  '/:id(^\\d+$)': ['/1', '/12'],
  '/:id(^[1a]$)': ['/1', '/a'],
  '/:id(^(a+)+$)': ['/aa'],
  '/:from-:to': ['/1-2'],
  '/a::b': ['/a:b'],
  '/ä': ['/%C3%A4'],
  '/*/a': ['/x/a']
}

/** The values of each constraint, and the header that its strategy reads. */
const CONSTRAINTS = {
  host: { header: 'host', values: ['a.example', 'b.example'] },
  version: { header: 'accept-version', values: ['1.0.0', '2.0.0'] },
  tenant: { header: 'x-tenant', values: ['a', 'b'] }
}
type ConstraintName = keyof typeof CONSTRAINTS

const ON_ROUTE_HOOKS = {
  'adds a prefix' (route: RouteOptions) { route.url = `/v1${route.url}` },
  'adds a host' (route: RouteOptions) {
    route.constraints = { host: 'a.example', ...route.constraints }
  },
  'turns PUT into GET' (route: RouteOptions) {
    if (route.method === 'PUT') route.method = 'GET'
  },
  'rejects /a/1' (route: RouteOptions) {
    if (route.url.endsWith('/a/1')) throw new Error('this URL is reserved')
  },
  'edits the options afterwards' (route: RouteOptions) {
    queueMicrotask(() => Object.assign(route, { url: '/edited', constraints: { host: 'edited' } }))
  },
  'requires a name' (route: RouteOptions) {
    if (!('name' in (route.config ?? {}))) throw new Error('every route needs a name')
  }
}

const REWRITES = {
  'removes /api': ({ url = '' }: IncomingMessage) => url.replace(/^\/api\//, '/'),
  'consumes a header' ({ url = '', headers }: IncomingMessage) {
    const prefix = headers['x-prefix'] ?? ''
    delete headers['x-prefix']
    return `${prefix}${url}`
  }
}

const keyOf = <T extends object>(table: T) => fc.constantFrom(...Object.keys(table) as [keyof T])
const sometimes = <T>(value: fc.Arbitrary<T>) => fc.oneof(fc.constant(undefined), value)
const rarely = <T>(value: fc.Arbitrary<T>) =>
  fc.oneof({ weight: 3, arbitrary: fc.constant(undefined) }, { weight: 1, arbitrary: value })
const valueOf = (name: ConstraintName) => rarely(fc.constantFrom(...CONSTRAINTS[name].values))

const strategy = fc.record({
  kind: fc.constantFrom(...STRATEGY_KINDS),
  mustMatchWhenDerived: fc.boolean()
})

const route = fc.record({
  kind: fc.constantFrom('websocket', 'websocket', 'websocket', 'GET', 'GET', 'all', 'PUT'),
  url: keyOf(URLS),
  prefix: rarely(fc.constantFrom('/p', '/p/', '/:space')),
  prefixTrailingSlash: rarely(fc.constantFrom('slash', 'no-slash', 'both')),
  constraints: fc.record({
    host: valueOf('host'), version: valueOf('version'), tenant: valueOf('tenant')
  }),
  hasMessageSchema: rarely(fc.constant(true))
})

const request = fc.record({
  /** Selects one of the app's routes, and one of the paths of its URL. */
  route: fc.nat(100),
  path: fc.nat(100),
  before: rarely(fc.constantFrom('/api', '/')),
  after: rarely(fc.constantFrom('/', ';a=b', '?a=b')),
  prefixHeader: rarely(fc.constant('/p')),
  /** Replaces the values that the selected route asks for. */
  constraints: fc.record({
    host: valueOf('host'), version: valueOf('version'), tenant: valueOf('tenant')
  })
})

export const appPlan = fc.record({
  routerOptions: fc.record({
    ignoreTrailingSlash: fc.boolean(),
    ignoreDuplicateSlashes: fc.boolean(),
    caseSensitive: fc.boolean(),
    useSemicolonDelimiter: fc.boolean(),
    allowUnsafeRegex: fc.boolean(),
    maxParamLength: fc.constant(5)
  }, { requiredKeys: [], noNullPrototype: true }),
  rewriteUrl: sometimes(keyOf(REWRITES)),
  strategies: fc.record({
    host: rarely(strategy), version: rarely(strategy), tenant: sometimes(strategy)
  }),
  onRoute: sometimes(keyOf(ON_ROUTE_HOOKS)),
  routes: fc.array(route, { minLength: 1, maxLength: 6 }),
  requests: fc.array(request, { minLength: 1, maxLength: 6 })
})

export type AppPlan = typeof appPlan extends fc.Arbitrary<infer Plan> ? Plan : never
type RoutePlan = AppPlan['routes'][number]

/**
 * Builds the app. Every route names itself in a cookie. Without the plugin, a
 * WebSocket route is a plain GET route. `rejected` lists the routes that Fastify did not accept.
 */
export async function buildPlannedApp (plan: AppPlan, hasPlugin: boolean) {
  const strategies = Object.entries(plan.strategies).flatMap(([name, given]) => {
    if (given === undefined) return []
    const { header } = CONSTRAINTS[name as ConstraintName]
    const { kind, mustMatchWhenDerived } = given
    const created = Object.assign(createStrategy(kind, name, header), { mustMatchWhenDerived })
    return [{ kind, key: kind === 'renamed' ? `${name}Strategy` : name, created }]
  })
  const constraints = Object.fromEntries(
    strategies.filter(({ kind }) => kind !== 'added').map(({ key, created }) => [key, created])
  )
  const app = Fastify({
    routerOptions: { ...plan.routerOptions, constraints: constraints as never },
    ...plan.rewriteUrl && { rewriteUrl: REWRITES[plan.rewriteUrl] }
  })
  for (const { kind, created } of strategies) {
    if (kind === 'added') app.addConstraintStrategy(created)
  }
  if (hasPlugin) await app.register(websock, { longPolling: true, drain: { timeoutMs: 1 } })
  if (plan.onRoute !== undefined) app.addHook('onRoute', ON_ROUTE_HOOKS[plan.onRoute])

  const rejected: number[] = []
  for (const [index, planned] of plan.routes.entries()) {
    await app.register(async (child) => {
      try {
        declare(child, plan, index, hasPlugin)
      } catch {
        rejected.push(index)
      }
    }, { prefix: planned.prefix ?? '' })
  }
  return { app, rejected }
}

function declare (app: FastifyInstance, plan: AppPlan, index: number, hasPlugin: boolean): void {
  const planned = plan.routes[index] as RoutePlan
  const { kind, url, prefixTrailingSlash, hasMessageSchema } = planned
  const name = `${kind} ${index}`
  const options = {
    config: { name },
    constraints: constraintsOf(plan, planned),
    ...prefixTrailingSlash && { prefixTrailingSlash },
    ...hasPlugin && kind === 'websocket' && {
      websocketHandler: { handleIn () {} },
      ...hasMessageSchema && { schema: { websocket: { receive: { type: 'object' } } } }
    },
    async onRequest (_request: unknown, reply: { header: (...args: string[]) => unknown }) {
      // A polling client receives only the cookies of the 101.
      reply.header('set-cookie', name)
    },
    handler: async () => name
  }
  const method = { websocket: 'get', GET: 'get', all: 'all', PUT: 'put' } as const
  app[method[kind]](url, options as never)
}

function constraintsOf (plan: AppPlan, { constraints }: RoutePlan): Record<string, string> {
  return Object.fromEntries(Object.entries(constraints).flatMap(([name, value]) => {
    const exists = name !== 'tenant' || plan.strategies.tenant !== undefined
    return exists && value !== undefined ? [[name, value]] : []
  }))
}

/** Returns the path and the headers of each request. Most of them aim at a route. */
export function requestsOf (plan: AppPlan) {
  return plan.requests.map(({ before = '', after = '', prefixHeader, ...request }) => {
    const target = plan.routes[request.route % plan.routes.length] as RoutePlan
    const paths = URLS[target.url] as string[]
    const prefix = (plan.onRoute === 'adds a prefix' ? '/v1' : '') +
      (target.prefix ?? '').replace(':', '').replace(/\/$/, '')
    const path = `${prefix}${paths[request.path % paths.length]}` || '/'
    const headers: Record<string, string> = { host: 'a.example' }
    for (const name of Object.keys(CONSTRAINTS) as ConstraintName[]) {
      const value = request.constraints[name] ?? target.constraints[name]
      if (value !== undefined) headers[CONSTRAINTS[name].header] = value
    }
    if (prefixHeader !== undefined) headers['x-prefix'] = prefixHeader
    return { path: `${before}${path}${after}`, headers }
  })
}

/** False for the apps that Installation excepts from exact routing beside other listeners. */
export function isRoutedExactly (plan: AppPlan): boolean {
  const unevaluated: Array<StrategyKind | undefined> = ['added', 'async']
  const hasUnevaluatedStrategy = Object.values(plan.strategies)
    .some((given) => unevaluated.includes(given?.kind))
  const movesPrefixRoot = plan.onRoute === 'adds a prefix' &&
    plan.routes.some(({ prefix, url }) => prefix !== undefined && url === '/')
  return !hasUnevaluatedStrategy && !movesPrefixRoot
}
