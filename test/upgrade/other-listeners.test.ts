import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import t from 'tap'
import websock from '../../src/index.ts'
import { ask, refused } from '../helpers/client.ts'
import { connectRaw, exchange, handshake } from '../helpers/raw.ts'
import { buildApp, echo, listen, type App, type Teardown } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

const HOUR = 3_600_000
const ours = { websocketHandler: echo }
const EVIL = { origin: 'https://evil.example' }

/** Starts an app with another 'upgrade' listener, which responds with 499. */
async function start (
  t: Teardown, build: (app: App) => unknown, { fastify = {}, isBefore = false } = {}
) {
  const { app } = buildApp(t, { fastify })
  const listener = (_request: IncomingMessage, socket: Duplex): void => {
    socket.end('HTTP/1.1 499 Other\r\nContent-Length: 0\r\nConnection: close\r\n\r\n')
  }
  const hooks: string[] = []
  app.addHook('onRequest', async ({ url }) => { hooks.push(url) })
  if (isBefore) app.server.on('upgrade', listener)
  await app.register(websock, { closeTimeoutMs: HOUR })
  if (!isBefore) app.server.on('upgrade', listener)
  await build(app)
  return { hooks, ...await listen(app) }
}

/** Requests that match a route of this plugin. Those in FOREIGN do not. */
const OWNED: ReadonlyArray<readonly [path: string, headers?: Record<string, string>]> = [
  ['/rooms/1'], ['/rooms/1?a=b'], ['/rooms/'], ['/all/of/it'], ['/outer/inner'], ['/outer/inner/'],
  ['/host', { host: 'a.example' }], ['/version', { 'accept-version': '1.x' }]
]
const FOREIGN: typeof OWNED = [
  ['/rooms/plain'], ['/rooms/1/2'], ['/outer'], ['/page'], ['/post'], ['/host'], ['/Rooms/1'],
  ['/rooms/%zz'], ['/'], ['/socket.io/?EIO=4'],
  ['/host', { host: 'b.example' }], ['/version', { 'accept-version': '2.x' }]
]

void t.test('handles only the upgrades that Fastify routes to a WebSocket route', async (t) => {
  const server = await start(t, async (app) => {
    app.get('/rooms/:room', ours)
    app.get('/rooms/plain', () => 'plain')
    app.get('/all/*', ours)
    app.get('/host', { constraints: { host: 'a.example' }, ...ours })
    app.get('/version', { constraints: { version: '1.2.0' }, ...ours })
    app.get('/page', () => 'page')
    app.post('/post', () => 'post')
    await app.register(async (child) => {
      await child.register(async (inner) => { inner.get('/', ours) }, { prefix: '/inner' })
    }, { prefix: '/outer' })
  })
  for (const [rows, expected] of [[OWNED, 403], [FOREIGN, 499]] as const) {
    for (const [path, headers = {}] of rows) {
      const { status } = await refused(server.url(path), { headers, ...EVIL })
      t.equal(status, expected, `${path} ${JSON.stringify(headers)}`)
    }
  }
  t.equal(server.hooks.length, OWNED.length, 'no hook runs for an upgrade of another listener')
})

void t.test('route matching respects the router options and rewriteUrl', async (t) => {
  const rewriteUrl = ({ url = '/', method }: IncomingMessage): string =>
    method === 'GET' ? url.replace(/^\/v1/, '') : url
  const kind = {
    name: 'kind',
    storage: () => {
      const kinds = new Map<string, unknown>()
      return {
        get: (value: string) => kinds.get(value) ?? null,
        set: (value: string, store: unknown) => { kinds.set(value, store) }
      }
    },
    deriveConstraint: ({ headers }: IncomingMessage) => headers['x-kind'],
    validate: () => {}
  }
  const ofKind = { routerOptions: { constraints: { kind } } }
  for (const [fastify, path, status, headers = {}] of [
    [{ routerOptions: { ignoreTrailingSlash: true } }, '/rooms/1/', 403],
    [{}, '/rooms/1/', 499],
    [{ routerOptions: { caseSensitive: false } }, '/ROOMS/1', 403],
    [{ routerOptions: { ignoreDuplicateSlashes: true } }, '//rooms//1', 403],
    [{ routerOptions: { maxParamLength: 3 } }, '/rooms/1234', 499],
    [{ rewriteUrl }, '/v1/rooms/1', 403],
    [{ rewriteUrl }, '/rooms/1', 403],
    [{ rewriteUrl }, '/v1/other', 499],
    [ofKind, '/kind', 403, { 'x-kind': 'a' }],
    [ofKind, '/kind', 499, { 'x-kind': 'b' }]
  ] as const) {
    const server = await start(t, (app) => {
      app.get('/rooms/:room', ours)
      if (fastify === ofKind) app.get('/kind', { constraints: { kind: 'a' }, ...ours })
    }, { fastify })
    const refusal = await refused(server.url(path), { headers, ...EVIL })
    t.equal(refusal.status, status, `${JSON.stringify(fastify)} ${path}`)
  }
})

void t.test('a route declared before the plugin takes precedence over a wildcard', async (t) => {
  const { app } = buildApp(t)
  app.get('/other', () => 'page')
  await app.register(websock)
  app.get('/*', ours)
  app.server.on('upgrade', (_request: IncomingMessage, socket: Duplex) => {
    socket.end('HTTP/1.1 499 Other\r\nContent-Length: 0\r\n\r\n')
  })
  const server = await listen(app)
  t.equal((await refused(server.url('/other'))).status, 499)
  t.equal(await ask(t, server.url('/else'), 'hi'), 'hi')
})

void t.test('upgrades to other protocols go to the other listeners, in either order', async (t) => {
  for (const isBefore of [false, true]) {
    const server = await start(t, (app) => { app.get('/ws', ours) }, { isBefore })
    const answer = await exchange(t, server.port, handshake('/ws', { Upgrade: 'tcp' }))
    t.equal(answer.status, 499)
  }
})

void t.test('closes an unanswered upgrade on timeout and on app.close()', async (t) => {
  for (const how of ['time', 'close'] as const) {
    const { app } = buildApp(t)
    const upgradeTimeoutMs = how === 'time' ? 30 : HOUR
    await app.register(websock, { upgradeTimeoutMs, closeTimeoutMs: 30 })
    const { opened: seen, open: see } = gate()
    app.server.on('upgrade', see)
    const raw = (await connectRaw(t, (await listen(app)).port)).write(handshake('/nowhere'))
    await seen
    if (how === 'close') await app.close()
    await raw.ended
    t.equal(raw.text, '', how)
  }
})

void t.test('destroys an unanswered upgrade that arrives during shutdown', async (t) => {
  const { app } = buildApp(t)
  await app.register(websock, { upgradeTimeoutMs: HOUR, closeTimeoutMs: 30 })
  const [entered, closing] = [gate(), gate()]
  app.get('/slow', async () => {
    entered.open()
    await closing.opened
    return 'done'
  })
  app.addHook('preClose', async () => closing.open())
  app.server.on('upgrade', () => {})
  const raw = await connectRaw(t, (await listen(app)).port)
  raw.write('GET /slow HTTP/1.1\r\nHost: a\r\n\r\n' + handshake('/nowhere'))
  await entered.opened
  await app.close()
  await raw.ended
  t.match(raw.text, /done$/)
})

/** Starts an app with another listener, which accepts only upgrades of `/kept`. */
async function startWithSelectiveListener (t: Teardown) {
  const { app } = buildApp(t)
  await app.register(websock, { upgradeTimeoutMs: 300 })
  const sockets = new Map<string, Duplex>()
  const closed: string[] = []
  app.server.on('upgrade', (request: IncomingMessage, socket: Duplex) => {
    const url = String(request.url)
    sockets.set(url, socket)
    socket.on('close', () => closed.push(url))
    if (url === '/kept') socket.write('HTTP/1.1 101 Switching Protocols\r\nUpgrade: other\r\n\r\n')
  })
  app.get('/ws', ours)
  return { server: await listen(app), sockets, closed }
}

void t.test('an upgrade that another listener accepts outlives the timeout', async (t) => {
  const { server, sockets, closed } = await startWithSelectiveListener(t)
  const kept = (await connectRaw(t, server.port)).write(handshake('/kept'))
  await kept.until(({ text }) => text.endsWith('\r\n\r\n'))
  await (await connectRaw(t, server.port)).write(handshake('/ignored')).ended
  sockets.get('/kept')?.write('still here')
  await kept.until(({ text }) => text.endsWith('still here'))
  await until(() => closed.length > 0, 'the ignored socket is closed')
  t.strictSame(closed, ['/ignored'])
  // The listener owns the socket, so the test must close it.
  sockets.get('/kept')?.destroy()
})

void t.test('survives a TCP reset while another listener holds the socket', async (t) => {
  const { server, sockets, closed } = await startWithSelectiveListener(t)
  const reset = (await connectRaw(t, server.port)).write(handshake('/reset'))
  await until(() => sockets.has('/reset'), 'the listener is not called')
  reset.socket.resetAndDestroy()
  await until(() => closed.includes('/reset'), 'the socket is not closed')
  t.strictSame(closed, ['/reset'])
  t.equal(await ask(t, server.url('/ws'), 'hi'), 'hi')
})
