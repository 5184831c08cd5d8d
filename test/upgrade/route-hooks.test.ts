// An onRoute hook that protects a REST route protects a WebSocket route, in either order.
import type { FastifyRequest, RouteOptions } from 'fastify'
import t, { type Test } from 'tap'
import websock from '../../src/index.ts'
import { connect, refused } from '../helpers/client.ts'
import { buildApp, echo, listen, type App } from '../helpers/server.ts'
import { statusError } from '../procedures/server.ts'

type OnRoute = (this: App, route: any) => void

const MEMBER = { headers: { 'x-key': 'k' } }

async function check ({ headers }: FastifyRequest): Promise<void> {
  if (headers['x-key'] !== 'k') throw statusError(401)
}

async function audit (): Promise<void> {}

async function start (t: Test, order: string, onRoute: OnRoute, routes: (app: App) => unknown) {
  const { app } = buildApp(t)
  if (order === 'before') app.addHook('onRoute', onRoute as never)
  await app.register(websock)
  if (order === 'after') app.addHook('onRoute', onRoute as never)
  await routes(app)
  return listen(app)
}

const PROTECTIONS: Record<string, { onRoute: OnRoute, options?: object, status?: number }> = {
  'sets a default hook': { onRoute (route) { route.onRequest ??= check } },
  'expects a function': {
    options: { onRequest: check },
    onRoute (route) {
      route.onRequest = typeof route.onRequest === 'function' ? [route.onRequest, audit] : [audit]
    }
  },
  'exempts hidden routes': {
    onRoute (route) { if (route.schema?.hide !== true) route.preHandler = check }
  },
  'exempts hidden routes for each request': {
    onRoute (route) {
      route.preHandler = async (request: any) => {
        if (request.routeOptions.schema?.hide !== true) await check(request)
      }
    }
  },
  'sets a default schema': {
    status: 400,
    onRoute (route) { route.schema ??= { headers: { type: 'object', required: ['x-key'] } } }
  },
  'exempts routes with a config': {
    onRoute (route) { if (route.config === undefined) route.preHandler = check }
  },
  'replaces the config': {
    onRoute (route) {
      route.config = { isPrivate: true }
      route.preHandler = check
    }
  }
}

for (const order of ['before', 'after']) {
  for (const [name, { onRoute, options, status = 401 }] of Object.entries(PROTECTIONS)) {
    void t.test(`a hook that ${name} protects a route, ${order} the plugin`, async (t) => {
      const { app, url } = await start(t, order, onRoute, (app) => {
        app.get('/rest', { ...options }, async () => 'private')
        app.get('/ws', { ...options, websocketHandler: echo })
      })
      t.equal((await app.inject('/rest')).statusCode, status)
      t.equal((await refused(url('/ws'))).status, status)
      t.equal((await refused(url('/ws'), { ...MEMBER, origin: 'https://a.example' })).status, 403)
      t.equal(await (await connect(t, url('/ws'), MEMBER)).ask('hello'), 'hello')
    })
  }

  void t.test(`a hook can set websocketOptions, ${order} the plugin`, async (t) => {
    const { url } = await start(t, order, (route: RouteOptions) => {
      route.websocketOptions = { checkOrigin: ['https://a.example'] }
    }, (app) => app.get('/', { websocketHandler: echo }))
    await connect(t, url('/'), { origin: 'https://a.example' })
    t.equal((await refused(url('/'), { origin: 'http://127.0.0.1' })).status, 403)
  })
}

void t.test('the origin is checked if a plugin replaces the hooks of a route later', async (t) => {
  const routes: RouteOptions[] = []
  const { url } = await start(t, 'after', (route) => routes.push(route), async (app) => {
    await app.register(async (child) => { child.get('/', { websocketHandler: echo }) })
    for (const route of routes) route.onRequest = check
  })
  t.equal((await refused(url('/'))).status, 401)
  t.equal((await refused(url('/'), { ...MEMBER, origin: 'https://a.example' })).status, 403)
})
