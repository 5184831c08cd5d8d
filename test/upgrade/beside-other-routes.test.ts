import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { connect as connectHttp2, type ClientHttp2Session } from 'node:http2'
import { Agent, get } from 'node:https'
import { promisify } from 'node:util'
import swagger from '@fastify/swagger'
import type { FastifyReply, FastifyRequest, RouteOptions } from 'fastify'
import fp from 'fastify-plugin'
import t from 'tap'
import websock, { type WebsocketHandler } from '../../src/index.ts'
import { ask, Client, connect, refused } from '../helpers/client.ts'
import {
  connectRaw, connectRawTls, exchange, handshake, parseAnswers, text
} from '../helpers/raw.ts'
import {
  buildApp, echo, HTTPS, listen, startServer, type App, type Teardown
} from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const HOUR = 3_600_000
const ours = { websocketHandler: echo }
const { cert: ca } = HTTPS
const big = Buffer.alloc(3 * 1024 * 1024, 'x')

/** Registers the plugin in an encapsulated context, next to ordinary routes outside it. */
async function startEncapsulated (t: Teardown) {
  const { app } = buildApp(t)
  app.get('/outside', () => ({ page: true }))
  app.get('/big', (_request, reply) => reply.send(big))
  const onRequest = async (_request: unknown, reply: { code: any }) => reply.code(401).send('no')
  app.get('/refusing', { onRequest }, () => 'never')
  await app.register(async (child) => {
    await child.register(websock, { closeTimeoutMs: HOUR, upgradeTimeoutMs: HOUR })
    child.get('/inside', ours)
  })
  return listen(app)
}

void t.test('routes outside the plugin respond to upgrades and leak no socket', async (t) => {
  const server = await startEncapsulated(t)
  const outside = await Promise.all(
    Array.from({ length: 50 }, () => refused(server.url('/outside')))
  )
  const expected = { status: 200, body: '{"page":true}', headers: { connection: 'close' } }
  t.match(outside, Array(50).fill(expected))
  t.equal((await refused(server.url('/big'))).body.length, big.length)
  t.match(await refused(server.url('/refusing')), { status: 401, body: 'no' })
  t.equal((await refused(server.url('/nowhere'))).status, 404)
  await until(async () => await countConnections(server.app) === 0, 'all sockets are closed')
})

void t.test('WebSocket routes work in an encapsulated context', async (t) => {
  const server = await startEncapsulated(t)
  t.equal(await ask(t, server.url('/inside'), 'hi'), 'hi')
  t.equal((await refused(server.url('/inside'), { origin: 'https://evil.example' })).status, 403)
})

void t.test('an upgrade may be pipelined after a request outside the plugin', async (t) => {
  const client = await connectRaw(t, (await startEncapsulated(t)).port)
  client.write('GET /big HTTP/1.1\r\nHost: a\r\n\r\n' + handshake('/inside'))
  await t.resolves(client.until(({ text }) => text.includes('xHTTP/1.1 101 ')))
})

void t.test('an h2c offer outside the plugin keeps its HTTP connection alive', async (t) => {
  const server = await startEncapsulated(t)
  const client = await connectRaw(t, server.port)
  client.write(handshake('/outside', { Upgrade: 'h2c' }))
  await client.until(({ text }) => text.includes('}'))
  t.equal(await countConnections(server.app), 1)
})

function countConnections ({ server }: App): Promise<number> {
  return promisify(server.getConnections).call(server)
}

void t.test('@fastify/websocket routes work alongside those of this plugin', async (t) => {
  const theirs = (socket: { on: any, send: any }) => {
    socket.on('message', (data: Buffer) => socket.send(data.toString()))
  }
  const server = await startServer(t, (app) => {
    app.get('/own', ours)
    app.get('/theirs', { websocket: true }, theirs)
    app.route({ method: 'GET', url: '/both', handler: () => 'plain', wsHandler: theirs })
    app.get('/hooked', {
      websocket: true, onRequest: async (_request, reply) => reply.code(401).send('no')
    }, () => {})
    app.get('/slow', { websocket: true, onRequest: () => {} }, () => {})
  }, { websock: { upgradeTimeoutMs: 50, closeTimeoutMs: HOUR } })
  const clients = []
  for (const path of ['/own', '/theirs', '/both']) {
    const client = await connect(t, server.url(path))
    t.equal(await client.ask('hi'), 'hi', path)
    const raw = await connectRaw(t, server.port)
    raw.write(Buffer.concat([Buffer.from(handshake(path)), text('early')]))
    await raw.until((raw) => raw.frames().length === 1)
    t.equal(String(raw.frames()[0]?.payload), 'early', path)
    raw.socket.destroy()
    clients.push(client)
  }
  t.equal(await (await fetch(server.http('/both'))).text(), 'plain')
  t.equal((await fetch(server.http('/theirs'))).status, 404)
  t.match(await refused(server.url('/hooked')), { status: 401, body: 'no' })
  t.equal((await refused(server.url('/slow'))).status, 503)
  await server.app.close()
  for (const client of clients) t.strictSame(await client.closed, { code: 1012, reason: '' })
})

/** Builds an app that does not listen. `ends` records why each connection ended. */
async function buildForInject (t: Teardown): Promise<{ app: App, ends: string[] }> {
  const { app } = buildApp(t)
  const ends: string[] = []
  // If this timer kept the process alive, the test file would hang.
  await app.register(websock, { closeTimeoutMs: HOUR })
  app.get('/ws', { websocketHandler: { ...echo, terminate: ({ type }) => { ends.push(type) } } })
  app.get('/hooked', { preHandler: async (_request, reply) => reply.code(401).send(), ...ours })
  await app.ready()
  return { app, ends }
}

void t.test('injectWS rejects with the status of a failed upgrade', async (t) => {
  const { app } = await buildForInject(t)
  const evil = { headers: { origin: 'https://evil.example' } }
  for (const [path, request, status] of [
    ['/hooked', {}, 401], ['/nowhere', {}, 404], ['/ws', evil, 403]
  ] as const) {
    const message = `Unexpected server response: ${status}`
    await t.rejects(app.injectWS(path, request), { message })
  }
})

void t.test('an injectWS client exchanges messages and closes without delay', async (t) => {
  const { app, ends } = await buildForInject(t)
  const client = new Client(await app.injectWS('/ws'))
  t.equal(await client.ask('hi'), 'hi')
  client.close(4000)
  t.equal((await client.closed).code, 4000)
  await app.close()
  t.strictSame(ends, ['remote'])
})

void t.test('app.close() closes injectWS clients and rejects new ones', async (t) => {
  const { app, ends } = await buildForInject(t)
  const client = new Client(await app.injectWS('/ws'))
  await app.close()
  t.equal((await client.closed).code, 1012)
  t.strictSame(ends, ['shutdown'])
  await t.rejects(app.injectWS('/ws'), { message: 'Unexpected server response: 503' })
})

async function startTls (t: Teardown): Promise<{ port: number, url: (path: string) => string }> {
  const { app } = buildApp(t, { fastify: { https: HTTPS } as object })
  await app.register(websock, { closeTimeoutMs: HOUR, upgradeTimeoutMs: HOUR })
  app.get('/ws', ours)
  app.get('/page', ({ protocol }) => ({ protocol }))
  app.get('/big', {
    onRequest: async (_request, reply) => reply.code(403).send(big), websocketHandler: {}
  })
  const { port } = await listen(app)
  return { port, url: (path) => `wss://127.0.0.1:${port}${path}` }
}

void t.test('accepts an upgrade over TLS', async (t) => {
  const { url } = await startTls(t)
  t.equal(await ask(t, url('/ws'), 'hi', { ca, origin: 'https://127.0.0.1' }), 'hi')
})

void t.test('delivers a complete rejection over TLS', async (t) => {
  const { url } = await startTls(t)
  const refusal = await refused(url('/ws'), { ca, origin: 'https://evil.example' })
  t.match(refusal, { status: 403, headers: { connection: 'close' } })
  t.equal((await refused(url('/big'), { ca })).body.length, big.length)
})

void t.test('handles h2c offers over TLS as plain requests', async (t) => {
  const { port } = await startTls(t)
  const agent = new Agent({ ca, keepAlive: true, maxSockets: 1 })
  t.teardown(() => agent.destroy())
  const headers = { Connection: 'Upgrade, HTTP2-Settings', Upgrade: 'h2c' }
  for (let i = 0; i < 3; i++) {
    const request = get({ agent, port, host: '127.0.0.1', path: '/page', headers })
    const [response] = await once(request, 'response') as [IncomingMessage]
    t.equal(Buffer.concat(await response.toArray() as Buffer[]).toString(), '{"protocol":"https"}')
  }
  const raw = await connectRawTls(t, port)
  raw.write(handshake('/page', { Upgrade: 'h2c' }))
  await raw.write('GET /page HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n').ended
  const page = { status: 200, body: '{"protocol":"https"}' }
  t.match(parseAnswers(raw.text), [page, page])
})

void t.test('responds to HTTP/2 requests for a WebSocket route', async (t) => {
  for (const kind of ['TLS', 'clear'] as const) {
    const fastify = { http2: true, ...kind === 'TLS' && { https: { ...HTTPS, allowHTTP1: true } } }
    const { app } = buildApp(t, { fastify: fastify as object })
    await app.register(websock)
    app.get('/ws', { ...ours })
    app.get('/both', { ...ours, handler: () => 'plain' })
    app.get('/verdict', async (request) => (await app.websock.validateUpgrade(request))?.code)
    const { port } = await listen(app)
    const authority = `${kind === 'TLS' ? 'https' : 'http'}://127.0.0.1:${port}`
    const session = connectHttp2(authority, { ca, rejectUnauthorized: false })
    t.teardown(() => session.destroy())
    for (const method of ['GET', 'HEAD']) {
      const answer = await request(session, '/ws', method)
      t.match(answer, { status: 426, upgrade: undefined }, `${kind} ${method}`)
    }
    t.match(await request(session, '/ws', 'POST'), { status: 404 })
    t.match(await request(session, '/both'), { status: 200, body: 'plain' })
    t.match(await request(session, '/verdict'), { body: 'FST_WEBSOCK_UPGRADE_REQUIRED' })
    if (kind === 'TLS') t.equal(await ask(t, `wss://127.0.0.1:${port}/ws`, 'hi', { ca }), 'hi')
    session.close()
    await app.close()
  }
})

async function request (session: ClientHttp2Session, path: string, method = 'GET') {
  const stream = session.request({ ':path': path, ':method': method })
  stream.end()
  const signal = AbortSignal.timeout(20_000)
  const [headers] = await once(stream, 'response', { signal }) as [Record<string, unknown>]
  return {
    status: headers[':status'],
    upgrade: headers['upgrade'],
    body: Buffer.concat((await stream.toArray()) as Buffer[]).toString()
  }
}

void t.test('@fastify/swagger omits routes that have only a websocketHandler', async (t) => {
  for (const isFirst of [false, true]) {
    const { app } = buildApp(t)
    if (isFirst) await app.register(swagger, { openapi: {} })
    await app.register(websock)
    if (!isFirst) await app.register(swagger, { openapi: {} })
    const schema = { querystring: { type: 'object', properties: {} } }
    app.get('/ws', { ...ours })
    app.get('/typed', { schema, ...ours } as never)
    app.get('/shown', { schema: { ...schema, hide: false }, ...ours } as never)
    app.get('/both', { ...ours, handler: () => 'plain' })
    await app.ready()
    const { paths } = (app as unknown as { swagger: () => { paths: object } }).swagger()
    t.strictSame(Object.keys(paths).sort(), ['/both', '/shown'])
    t.strictSame(Object.keys(schema), ['querystring'], 'the schema is not modified')
  }
})

const plugin = (build: (app: App) => unknown) => fp(async (app) => { build(app as unknown as App) })

void t.test('another plugin may wrap the handlers of routes', async (t) => {
  for (const isFirst of [false, true]) {
    for (const isAsync of [false, true]) {
      const { app } = buildApp(t)
      let sent = 0
      const wrapping = plugin((app) => app.addHook('onRoute', (route) => {
        const { handler } = route
        route.handler = isAsync
          ? async function (...args) { return handler.apply(this, args) as unknown }
          : function (...args) { return handler.apply(this, args) as unknown }
      }))
      if (isFirst) await app.register(wrapping)
      await app.register(websock)
      if (!isFirst) await app.register(wrapping)
      app.addHook('onSend', async () => { sent++; await new Promise(setImmediate) })
      app.get('/ws', { websocketHandler: echo })
      app.get('/both', { websocketHandler: echo, handler: () => 'plain' })
      const server = await listen(app)
      t.equal(await ask(t, server.url('/ws'), 'hi'), 'hi')
      t.equal(sent, 1, 'onSend hooks run once')
      for (const method of ['GET', 'HEAD']) {
        const signal = AbortSignal.timeout(20_000)
        const answer = await fetch(server.http('/ws'), { method, signal })
        t.strictSame([answer.status, answer.headers.get('upgrade')], [426, 'websocket'], method)
      }
      t.equal(await (await fetch(server.http('/both'))).text(), 'plain')
    }
  }
})

void t.test('runs route hooks that another plugin adds later, in order', async (t) => {
  const { app } = buildApp(t)
  const calls: string[] = []
  await app.register(websock, { checkOrigin: () => { calls.push('request checks'); return true } })
  const hooks = {
    onRequest: async () => { calls.push('onRequest') },
    onSend: async (_request: FastifyRequest, reply: FastifyReply) => {
      calls.push('onSend')
      reply.header('x-later', '1')
    }
  }
  await app.register(plugin((app) => {
    app.addHook('onRoute', (route: RouteOptions) => {
      for (const [name, hook] of Object.entries(hooks)) {
        Object.assign(route, { [name]: [...[route[name as 'onSend'] ?? []].flat(), hook] })
      }
    })
    app.addHook('onRoute', (route: RouteOptions) => {
      for (const [name, hook] of Object.entries(hooks)) {
        (route[name as 'onSend'] as unknown[]).push(hook)
      }
    })
  }))
  app.get('/ws', {
    websocketHandler: { init: (_args, ws) => { calls.push('init'); return ws.push('open') } }
  })
  const server = await listen(app)
  const client = await connect(t, server.url('/ws'), { origin: 'https://a.example' })
  await client.next()
  t.equal(client.response.headers['x-later'], '1')
  t.strictSame(calls, ['onRequest', 'onRequest', 'request checks', 'onSend', 'onSend', 'init'])
})

void t.test('does not write a 101 into a response that a hook has started', async (t) => {
  const phases = ['onRequest', 'preHandler', 'onSend'] as const
  const server = await startServer(t, (app) => {
    for (const phase of phases) {
      app.get(`/${phase}`, {
        websocketHandler: echo,
        [phase]: async (_request: FastifyRequest, reply: FastifyReply) => {
          if (reply.raw.headersSent) return
          reply.raw.writeHead(200, { 'content-length': 10 })
          reply.raw.write('begin')
          setImmediate(() => reply.raw.end(' end.'))
        }
      })
    }
  })
  for (const phase of phases) {
    const answer = await exchange(t, server.port, handshake(`/${phase}`))
    t.match(answer, { status: 200, body: 'begin end.' }, phase)
  }
})

void t.test('attachValidation does not let an invalid request reach init', async (t) => {
  const inits: unknown[] = []
  const server = await startServer(t, (app) => app.get('/:n', {
    attachValidation: true,
    schema: { params: { type: 'object', properties: { n: { type: 'integer' } } } },
    handler: (request: FastifyRequest) =>
      `plain ${(request.validationError as { statusCode?: number } | undefined)?.statusCode}`,
    websocketHandler: {
      init: ({ params }, ws) => {
        // Copied, because Fastify's params object has a prototype of its own.
        inits.push({ ...params as object })
        return ws.push('open')
      }
    } satisfies WebsocketHandler
  } as never))
  t.match((await refused(server.url('/x'))).json(), { statusCode: 400, code: 'FST_ERR_VALIDATION' })
  t.equal(await (await fetch(server.http('/x'))).text(), 'plain 400')
  await (await connect(t, server.url('/1'))).next()
  t.strictSame(inits, [{ n: 1 }])
})
