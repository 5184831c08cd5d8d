// An onRoute hook that protects a REST route protects a WebSocket route, in either order.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { FastifyReply, FastifyRequest, RouteOptions } from 'fastify'
import t, { type Test } from 'tap'
import websock from '../../src/index.ts'
import { ask, connect, refused } from '../helpers/client.ts'
import { statusError } from '../helpers/procedures/server.ts'
import { buildApp, echo, listen, type App } from '../helpers/server.ts'
import { turns } from '../helpers/until.ts'

type OnRoute = (this: App, route: any) => void

const MEMBER = { headers: { 'x-key': 'k' } }

async function check ({ headers }: FastifyRequest): Promise<void> {
  if (headers['x-key'] !== 'k') throw statusError(401)
}

async function audit (): Promise<void> {}

function wrapInCheck (route: RouteOptions): void {
  const { handler } = route
  route.handler = async function (request, reply) {
    await check(request)
    return handler.call(this, request, reply)
  }
}

async function start (t: Test, order: string, onRoute: OnRoute, routes: (app: App) => unknown) {
  const { app } = buildApp(t)
  if (order === 'before') app.addHook('onRoute', onRoute as never)
  await app.register(websock)
  if (order === 'after') app.addHook('onRoute', onRoute as never)
  await routes(app)
  return listen(app)
}

const PROTECTIONS: Record<string, { onRoute: OnRoute, options?: object, status?: number }> = {
  'wraps the handler': { onRoute: wrapInCheck },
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

  void t.test(`a wrapper sees the app's handler and its marks, ${order} the plugin`, async (t) => {
    const page = Object.assign(async () => 'private', { isPrivate: true })
    const { app, url } = await start(t, order, (route) => {
      if (route.handler.isPrivate === true) wrapInCheck(route)
    }, (app) => {
      app.get('/argument', { websocketHandler: echo }, page)
      app.route({ method: 'GET', url: '/option', websocketHandler: echo, handler: page })
    })
    for (const path of ['/argument', '/option']) {
      t.equal((await app.inject(path)).statusCode, 401)
      t.equal((await app.inject({ path, ...MEMBER })).body, 'private')
      t.equal((await refused(url(path))).status, 401)
      t.equal(await (await connect(t, url(path), MEMBER)).ask('hello'), 'hello')
    }
  })

  void t.test(`the copy of a route keeps its wrappers, ${order} the plugin`, async (t) => {
    const { url } = await start(t, order, function (route) {
      if (route.url !== '/admin' || route.method !== 'GET') return
      wrapInCheck(route)
      this.route({ ...route, url: '/v2/admin' })
    }, (app) => app.get('/admin', { websocketHandler: echo }))
    for (const path of ['/admin', '/v2/admin']) {
      t.equal((await refused(url(path))).status, 401)
      t.equal(await (await connect(t, url(path), MEMBER)).ask('hello'), 'hello')
    }
  })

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

void t.test('an earlier hook can turn a route into a WebSocket route', async (t) => {
  const { app, url } = await start(t, 'before', (route) => { route.websocketHandler = echo },
    (app) => app.get('/', async () => 'page'))
  t.equal(await ask(t, url('/'), 'hello'), 'hello')
  t.equal((await app.inject('/')).body, 'page')
})

void t.test('callbacks inherit the stores of hooks and of later wrappers only', async (t) => {
  const stores = ['hook', 'earlier', 'later'].map(() => new AsyncLocalStorage<string>())
  const [hook, earlier, later] = stores
  const read = (): string => stores.map((store) => store.getStore() ?? 'none').join()
  const lend = (store: AsyncLocalStorage<string>) => (route: RouteOptions): void => {
    const { handler } = route
    route.handler = async function (request: FastifyRequest, reply: FastifyReply) {
      await turns()
      return store.run('lent', () => handler.call(this, request, reply))
    }
  }
  const { app, url } = await start(t, 'before', lend(earlier!), (app) => {
    app.addHook('onRoute', lend(later!))
    app.addHook('onRequest', (_request, _reply, done) => hook!.run('lent', done))
    app.get('/', {
      onSend: () => turns(),
      handler: async () => read(),
      websocketHandler: {
        init: (_args, ws) => ws.push(read()),
        handleIn: (_message, _state, ws) => ws.push(read())
      }
    })
  })
  const client = await connect(t, url('/'))
  t.equal(await client.next(), 'lent,none,lent')
  t.equal(await client.ask('again'), 'lent,none,lent')
  t.equal((await app.inject('/')).body, 'lent,lent,lent', 'a plain request has them all')
})
