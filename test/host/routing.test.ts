// What the generated apps do not show: which of the app's functions a lookup calls, and how.
import { channel } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { IncomingMessage } from 'node:http'
import { connect as connectHttp2 } from 'node:http2'
import t from 'tap'
import websock from '../../src/index.ts'
import { post, RawConnection, TYPE } from '../helpers/polling/server.ts'
import {
  buildApp, echo, listen, startServer, type App, type ServerOptions, type Teardown
} from '../helpers/server.ts'
import { OTHER, otherListener, upgradeStatus } from './other-listener.ts'
import { createStrategy, strategyOf } from './strategies.ts'

const ours = { websocketHandler: echo }
const websockOptions = { longPolling: true, drain: { timeoutMs: 1 } }
const page = async () => 'page'

const fromQuery = (name: string) => strategyOf(name, ({ url = '' }) =>
  new URL(url, 'http://localhost').searchParams.get(name) ?? undefined)

/** Starts an app with long polling and another 'upgrade' listener. */
function start (t: Teardown, routes: (app: App) => unknown, fastify: object = {}) {
  return startServer(t, (app) => {
    app.server.on('upgrade', otherListener)
    return routes(app)
  }, { fastify, websock: websockOptions } as ServerOptions)
}

void t.test('a catch-all route serves every path but that of the WebSocket', async (t) => {
  for (const method of ['get', 'all'] as const) {
    const { port, http } = await start(t, (app) => {
      app.get('/ws', ours)
      app[method]('*', page)
    })
    t.equal(await (await fetch(http('/some/where'))).text(), 'page')
    t.equal(await upgradeStatus(t, port, '/ws'), 101)
    t.equal(await upgradeStatus(t, port, '/some/where'), OTHER)
  }
})

void t.test('an added strategy matches any value, and runs only in Fastify', async (t) => {
  let calls = 0
  const { port, http } = await start(t, (app) => {
    app.addConstraintStrategy(strategyOf('version', ({ url = '' }) => {
      calls++
      return url.split('=')[1]
    }))
    app.get('/ws', { constraints: { version: 'v0' } }, page)
    app.get('/ws', { constraints: { version: 'v1' }, ...ours })
    app.get('/ws', { constraints: { version: 'v2' }, ...ours })
  }, { rewriteUrl: ({ url = '' }: IncomingMessage) => url.replace('/api/', '/') })
  t.equal(await upgradeStatus(t, port, '/hot-reload'), OTHER)
  t.equal(calls, 0)
  t.equal(await upgradeStatus(t, port, '/api/ws?version=v2'), 101)
  t.equal((await post(http('/api/ws?version=v1'), 'open ')).status, 200)
  t.equal(calls, 2)
})

void t.test('a replaced host strategy decides for a route with a URL of its own', async (t) => {
  const { port, http } = await start(t, (app) => {
    app.addConstraintStrategy(strategyOf('host', ({ headers }) => headers.host?.split('.')[0]))
    app.get('/rooms/:room', { constraints: { host: 'chat' }, ...ours })
    app.get('/admin', { constraints: { host: 'admin' } }, page)
  })
  t.equal(await upgradeStatus(t, port, '/rooms/lobby', { Host: 'chat.example' }), 101)
  t.equal(await upgradeStatus(t, port, '/rooms/lobby', { Host: 'admin.example' }), 404)
  t.equal(await upgradeStatus(t, port, '/admin', { Host: 'admin.example' }), OTHER)
  t.equal((await post(http('/rooms/lobby'), 'open ', { host: 'chat.example' })).status, 200)
})

void t.test('an asynchronous strategy matches any value', async (t) => {
  const { port } = await start(t, (app) => {
    app.get('/ws', { constraints: { tenant: 'a' }, ...ours })
    app.post('/orders', { constraints: { tenant: 'a' } }, page)
  }, { routerOptions: { constraints: { tenant: createStrategy('async', 'tenant', 'x-tenant') } } })
  t.equal(await upgradeStatus(t, port, '/ws', { 'x-tenant': 'a' }), 101)
  t.equal(await upgradeStatus(t, port, '/ws', { 'x-tenant': 'b' }), 404)
  t.equal(await upgradeStatus(t, port, '/orders', { 'x-tenant': 'a' }), OTHER)
})

void t.test('a strategy that Fastify has rejected changes nothing', async (t) => {
  const { port } = await start(t, (app) => {
    app.get('/ws', { constraints: { host: 'a.example' }, ...ours })
    t.throws(() => app.addConstraintStrategy(fromQuery('host')), /already exists a route/)
  })
  t.equal(await upgradeStatus(t, port, '/ws', { Host: 'a.example' }), 101)
  t.equal(await upgradeStatus(t, port, '/ws', { Host: 'b.example' }), OTHER)
})

void t.test('an app that is older than the import keeps its constraints', async (t) => {
  // As with fastify-cli, the library does not see the app until it is registered.
  const initialization = Object.assign(channel('fastify.initialization'), { publish () {} })
  const { app } = buildApp(t)
  Reflect.deleteProperty(initialization, 'publish')
  app.addConstraintStrategy(fromQuery('version'))
  app.get('/page', { constraints: { version: 'v1', host: 'a.example' } }, page)
  await app.register(websock)
  app.get('/ws', { constraints: { version: 'v1', host: 'a.example' }, ...ours })
  app.server.on('upgrade', otherListener)
  const { port } = await listen(app)
  t.equal(await upgradeStatus(t, port, '/ws?version=v1', { Host: 'a.example' }), 101)
  t.equal(await upgradeStatus(t, port, '/ws?version=v1', { Host: 'b.example' }), OTHER)
})

void t.test('an upgrade for which the app throws goes to the other listener', async (t) => {
  const tenantOf = ({ headers }: IncomingMessage) => (headers['x-tenant'] as string).toLowerCase()
  for (const fastify of [
    { rewriteUrl: (request: IncomingMessage) => `${request.url}?tenant=${tenantOf(request)}` },
    { routerOptions: { constraints: { tenant: strategyOf('tenant', tenantOf) } } }
  ]) {
    const { port, logs } = await start(t, (app) => {
      app.get('/ws', ours)
      if ('routerOptions' in fastify) app.get('/page', { constraints: { tenant: 'a' } }, page)
    }, fastify)
    t.equal(await upgradeStatus(t, port, '/hot-reload'), OTHER)
    t.equal(await upgradeStatus(t, port, '/hot-reload'), OTHER)
    t.equal(await upgradeStatus(t, port, '/ws', { 'x-tenant': 'A' }), 101)
    t.strictSame(logs.map(({ level, err }) => [level, err?.type]), [[40, 'TypeError']])
    t.match(logs[0]?.msg, /`rewriteUrl` or a constraint strategy threw/)
  }
})

void t.test('rewriteUrl gets the root instance and a request that it cannot change', async (t) => {
  const seen: unknown[] = []
  function rewriteUrl (this: unknown, request: IncomingMessage & { originalUrl?: string }) {
    const { originalUrl, socket } = request
    seen.push(this === app, request instanceof IncomingMessage, originalUrl, socket.remoteAddress)
    request.headers.host = 'changed'
    Object.assign(request, { method: 'PUT', tenant: 'a' }).destroy()
    return '/changed'
  }
  const { app } = buildApp(t, { fastify: { rewriteUrl } })
  await app.register(async (child) => {
    await child.register(websock)
    child.get('/ws', ours)
  })
  app.server.on('upgrade', ({ method, url, headers, destroyed, ...others }: IncomingMessage) => {
    seen.push(method, url, headers.host, destroyed, 'tenant' in others || 'originalUrl' in others)
  })
  app.server.on('upgrade', otherListener)
  t.equal(await upgradeStatus(t, (await listen(app)).port, '/hot'), OTHER)
  t.strictSame(seen, [true, true, '/hot', '127.0.0.1', 'GET', '/hot', '127.0.0.1', false, false])
})

void t.test('a falsy rewriteUrl is ignored', async (t) => {
  const { port } = await start(t, (app) => app.get('/ws', ours), { rewriteUrl: false })
  t.equal(await upgradeStatus(t, port, '/ws'), 101)
})

void t.test('a lookup leaves an HTTP/2 request unchanged', async (t) => {
  const { http } = await start(t, (app) => {
    app.get('/chat/ws', ours)
    app.get('/shop/orders', page)
    app.post('/shop/orders', async () => 'stored')
  }, { http2: true, rewriteUrl: ({ url = '' }: IncomingMessage) => url.replace(/^\/[^/]+/, '') })
  const session = connectHttp2(http('/'))
  async function send (path: string, body?: string) {
    const stream = session.request({ ':method': 'POST', ':path': path, accept: TYPE })
    const [headers] = await once(stream.end(body), 'response')
    return { status: headers[':status'], body: (await stream.toArray()).join('') }
  }
  t.equal((await send('/en/chat/ws', 'open ')).status, 200)
  t.strictSame(await send('/en/shop/orders'), { status: 200, body: 'stored' })
  session.close()
})

void t.test('a polling client never reaches another listener', async (t) => {
  const rewriteUrl = ({ method }: IncomingMessage) => method === 'POST' ? '/ws' : '/elsewhere'
  const { http } = await start(t, (app) => app.get('/ws', ours), { rewriteUrl })
  t.equal((await post(http('/'), 'open ')).status, 404)
})

void t.test('a strategy under another key applies to every polling request', async (t) => {
  const { http } = await start(t, (app) => {
    app.get('/ws', { constraints: { tenant: 'a' }, ...ours })
  }, { routerOptions: { constraints: { byQuery: fromQuery('tenant') } } })
  const connection = await RawConnection.open(http('/ws?tenant=a'))
  t.equal((await connection.send(0, Buffer.alloc(0))).status, 200)
  t.equal((await connection.via(http('/ws')).send(0, Buffer.alloc(0))).status, 404)
  t.equal((await post(http('/ws?tenant=b'), 'open ')).status, 404)
})

void t.test('a plugin that edits route options after the start hides no route', async (t) => {
  const routes: object[] = []
  const { port } = await start(t, (app) => {
    app.addHook('onRoute', (route) => { routes.push(route) })
    app.get('/ours', ours)
    app.get('/raw', { websocket: true }, () => {})
    app.route({ method: 'GET', url: '/both', handler: page, wsHandler () {} })
  })
  for (const route of routes) {
    for (const key of ['websocketHandler', 'websocket', 'wsHandler']) {
      Reflect.deleteProperty(route, key)
    }
  }
  for (const path of ['/ours', '/raw', '/both']) {
    t.equal(await upgradeStatus(t, port, path), 101, path)
  }
})
