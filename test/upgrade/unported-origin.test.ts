// The origin check on the routes of @fastify/websocket.
import type { FastifyRequest } from 'fastify'
import mercurius from 'mercurius'
import t, { type Test } from 'tap'
import websock, { type WebsocketOptions } from '../../src/index.ts'
import { connect, refused } from '../helpers/client.ts'
import { buildApp, listen, startServer, type App } from '../helpers/server.ts'

const FRIEND = 'https://app.example.com'
const STRANGER = 'https://elsewhere.example'
const protocols = ['graphql-transport-ws']
const schema = 'type Query { a: Int }'
const ignore = (): void => {}

type Declare = (app: App, options?: { websocketOptions?: WebsocketOptions }) => unknown

const ROUTES: Record<string, Declare> = {
  '`websocket: true`': (app, options) => app.get('/', { ...options, websocket: true }, ignore),
  '`wsHandler`': (app, options) =>
    app.route({ ...options, method: 'GET', url: '/', handler: () => 'plain', wsHandler: ignore }),
  Mercurius: (app, options = {}) => app.register(mercurius, {
    schema, path: '/', subscription: true, additionalRouteOptions: options
  })
}

async function admitsOnly (t: Test, url: string, allowed: string, other: string): Promise<void> {
  t.equal((await refused(url, { protocols, origin: other })).status, 403)
  await connect(t, url, { protocols, origin: allowed })
  await connect(t, url, { protocols })
}

for (const [name, declare] of Object.entries(ROUTES)) {
  void t.test(`${name} rejects a page of another host by default`, async (t) => {
    const { url, http, logs } = await startServer(t, declare)
    await admitsOnly(t, url('/'), http(''), STRANGER)
    t.strictSame(logs, [])
  })

  void t.test(`${name} has the plugin's option, at both URLs of a prefix`, async (t) => {
    const { app } = buildApp(t)
    app.register(websock, { checkOrigin: [FRIEND] })
    app.register(async (child: App) => { declare(child) }, { prefix: '/live' })
    const { url, http } = await listen(app)
    for (const path of ['/live', '/live/']) await admitsOnly(t, url(path), FRIEND, http(''))
  })

  void t.test(`${name} can override the option for its own route`, async (t) => {
    const { url, http } = await startServer(t, (app) => {
      declare(app, { websocketOptions: { checkOrigin: [FRIEND] } })
      app.get('/other', { websocket: true }, ignore)
    })
    await admitsOnly(t, url('/'), FRIEND, http(''))
    await admitsOnly(t, url('/other'), http(''), FRIEND)
  })

  void t.test(`${name} can turn the check off, with one warning`, async (t) => {
    const { url, logs } =
      await startServer(t, (app) => declare(app, { websocketOptions: { checkOrigin: false } }))
    await connect(t, url('/'), { protocols, origin: STRANGER })
    t.equal(logs.length, 1)
    t.match(logs[0], { level: 40, msg: /^GET:\/: checkOrigin is false/ })
  })

  void t.test(`${name} fails the startup for options that would have no effect`, async (t) => {
    for (const [websocketOptions, code] of [
      [{ maxMessageBytes: 100 }, 'FST_WEBSOCK_UNKNOWN_OPTION'],
      [{ checkOrigin: ['example.com'] }, 'FST_WEBSOCK_INVALID_OPTION']
    ] as const) {
      await t.rejects(startServer(t, (app) => declare(app, { websocketOptions })), {
        code, message: 'of GET:/, which has no `websocketHandler`'
      })
    }
  })

  for (const order of ['before', 'after']) {
    void t.test(`an onRoute hook ${order} the plugin can set the options of ${name}`, async (t) => {
      const { app } = buildApp(t)
      const seen = new WeakSet<FastifyRequest>()
      const checkOrigin = async (origin: string, request: FastifyRequest) =>
        seen.has(request) && origin === FRIEND
      const addHook = () => app.addHook('onRoute', (route) => {
        if (route.method !== 'GET') return
        route.config = {}
        route.onRequest = async (request) => { seen.add(request) }
        route.websocketOptions = { checkOrigin }
      })
      if (order === 'before') addHook()
      await app.register(websock)
      if (order === 'after') addHook()
      await declare(app)
      const { url, http } = await listen(app)
      await admitsOnly(t, url('/'), FRIEND, http(''))
    })
  }
}

void t.test('a later onRoute hook sees the route without the check', async (t) => {
  const { url } = await startServer(t, (app) => {
    app.addHook('onRoute', (route) => {
      route.onRequest ??= async (_request, reply) => reply.code(401).send()
    })
    app.get('/', { websocket: true }, ignore)
  })
  t.equal((await refused(url('/'))).status, 401)
})

void t.test('a `checkOrigin` function that fails admits nobody', async (t) => {
  const fail = () => { throw new Error('no table origins') }
  for (const checkOrigin of [fail, async () => fail()]) {
    const { url } = await startServer(t, (app) => app.get('/', { websocket: true }, ignore), {
      websock: { checkOrigin }
    })
    t.equal((await refused(url('/'), { origin: FRIEND })).status, 500)
  }
})

void t.test('the origin of protocol version 8 is checked', async (t) => {
  const { url, http } = await startServer(t, (app) => app.get('/', { websocket: true }, ignore))
  t.equal((await refused(url('/'), { origin: STRANGER, protocolVersion: 8 })).status, 403)
  await connect(t, url('/'), { origin: http(''), protocolVersion: 8 })
})

for (const subscription of [true, false]) {
  void t.test(`HTTP requests are not checked, with subscription: ${subscription}`, async (t) => {
    const additionalRouteOptions = { websocketOptions: { checkOrigin: [FRIEND] } }
    const { app } = await startServer(t, (app) =>
      app.register(mercurius, { schema, subscription, additionalRouteOptions }))
    for (const request of [
      { method: 'GET', url: '/graphql?query={a}' },
      { method: 'POST', url: '/graphql', payload: { query: '{a}' } }
    ] as const) {
      const response = await app.inject({ ...request, headers: { origin: STRANGER } })
      t.strictSame(response.json(), { data: { a: null } })
    }
  })
}

void t.test('Mercurius before the plugin, which would skip the check, fails', async (t) => {
  const { app } = buildApp(t)
  app.register(mercurius, { schema, subscription: true })
  app.register(websock)
  await t.rejects(async () => app.ready(), { code: 'FST_WEBSOCK_FOREIGN_PLUGIN' })
})
