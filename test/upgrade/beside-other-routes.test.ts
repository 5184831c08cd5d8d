import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { connect as connectHttp2, type ClientHttp2Session } from 'node:http2'
import { Agent, get } from 'node:https'
import swagger from '@fastify/swagger'
import type { FastifyReply, FastifyRequest, RouteOptions } from 'fastify'
import fp from 'fastify-plugin'
import t from 'tap'
import websock, { type WebsocketHandler } from '../../src/index.ts'
import { ask, connect, refused } from '../helpers/client.ts'
import {
  connectRaw, connectRawTls, exchange, handshake, parseAnswers, text
} from '../helpers/raw.ts'
import { buildApp, echo, HTTPS, listen, startServer, type App } from '../helpers/server.ts'

const HOUR = 3_600_000
const ours = { websocketHandler: echo }
const { cert: ca } = HTTPS
const big = Buffer.alloc(3 * 1024 * 1024, 'x')

void t.test('registered in a child, the plugin leaves routes outside unchanged', async (t) => {
  const { app } = buildApp(t)
  app.get('/outside', () => ({ page: true }))
  app.get('/big', (_request, reply) => reply.send(big))
  const onRequest = async (_request: unknown, reply: { code: any }) => reply.code(401).send('no')
  app.get('/refusing', { onRequest }, () => 'never')
  await app.register(async (child) => {
    await child.register(websock, { closeTimeoutMs: HOUR, upgradeTimeoutMs: HOUR })
    child.get('/inside', ours)
  })
  const server = await listen(app)
  const outside = await Promise.all(
    Array.from({ length: 50 }, () => refused(server.url('/outside')))
  )
  const expected = { status: 200, body: '{"page":true}', headers: { connection: 'close' } }
  t.match(outside, Array(50).fill(expected))
  t.equal((await refused(server.url('/big'))).body.length, big.length)
  t.match(await refused(server.url('/refusing')), { status: 401, body: 'no' })
  t.equal((await refused(server.url('/nowhere'))).status, 404)
  t.equal(await ask(t, server.url('/inside'), 'hi'), 'hi')
  t.equal((await refused(server.url('/inside'), { origin: 'https://evil.example' })).status, 403)
  const behind = await connectRaw(t, server.port)
  behind.write('GET /big HTTP/1.1\r\nHost: a\r\n\r\n' + handshake('/inside'))
  await behind.until(({ text }) => text.includes('xHTTP/1.1 101 '))
  behind.socket.destroy()
  const silent = await connectRaw(t, server.port)
  silent.write(handshake('/outside', { Upgrade: 'h2c' }))
  await silent.until(({ text }) => text.includes('}'))
  const open = await new Promise((resolve) =>
    app.server.getConnections((_error, count) => resolve(count)))
  t.equal(open, 2, 'the open websocket, and the HTTP connection that is kept alive')
})

void t.test('routes of @fastify/websocket work beside those of this plugin', async (t) => {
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

void t.test('injectWS opens our routes, closes both ends at once, and is refused', async (t) => {
  const { app } = buildApp(t)
  const ends: string[] = []
  // A timer of an hour that keeps the process alive would keep this file from its end.
  await app.register(websock, { closeTimeoutMs: HOUR })
  app.get('/ws', { websocketHandler: { ...echo, terminate: ({ type }) => { ends.push(type) } } })
  app.get('/hooked', { preHandler: async (_request, reply) => reply.code(401).send(), ...ours })
  await app.ready()
  const evil = { headers: { origin: 'https://evil.example' } }
  for (const [path, request, status] of [
    ['/hooked', {}, 401], ['/nowhere', {}, 404], ['/ws', evil, 403]
  ] as const) {
    const message = `Unexpected server response: ${status}`
    await t.rejects(app.injectWS(path, request), { message })
  }
  const signal = AbortSignal.timeout(20_000)
  const [closing, open] = [await app.injectWS('/ws'), await app.injectWS('/ws')]
  const answer = once(closing, 'message', { signal })
  closing.send('hi')
  t.equal(String((await answer)[0]), 'hi')
  const closed = once(closing, 'close', { signal })
  closing.close(4000)
  t.equal((await closed)[0], 4000)
  const shut = once(open, 'close', { signal })
  await app.close()
  t.equal((await shut)[0], 1012)
  t.strictSame(ends, ['remote', 'shutdown'])
  await t.rejects(app.injectWS('/ws'), { message: 'Unexpected server response: 503' })
})

void t.test('upgrades, refusals and plain requests work over TLS', async (t) => {
  const { app } = buildApp(t, { fastify: { https: HTTPS } as object })
  await app.register(websock, { closeTimeoutMs: HOUR, upgradeTimeoutMs: HOUR })
  app.get('/ws', ours)
  app.get('/page', ({ protocol }) => ({ protocol }))
  app.get('/big', {
    onRequest: async (_request, reply) => reply.code(403).send(big), websocketHandler: {}
  })
  const { port } = await listen(app)
  const url = (path: string) => `wss://127.0.0.1:${port}${path}`
  t.equal(await ask(t, url('/ws'), 'hi', { ca, origin: 'https://127.0.0.1' }), 'hi')
  const refusal = await refused(url('/ws'), { ca, origin: 'https://evil.example' })
  t.match(refusal, { status: 403, headers: { connection: 'close' } })
  t.equal((await refused(url('/big'), { ca })).body.length, big.length)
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

void t.test('an HTTP/2 request for a websocket route is answered', async (t) => {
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

void t.test('@fastify/swagger lists no route that has only a websocketHandler', async (t) => {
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
    t.strictSame(Object.keys(schema), ['querystring'], 'the schema of the application is not changed')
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

void t.test('hooks that another plugin adds to a route later run in their order', async (t) => {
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

void t.test('no 101 is written into an answer that a hook has begun', async (t) => {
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

void t.test('attachValidation lets no invalid request into init', async (t) => {
  const inits: unknown[] = []
  const server = await startServer(t, (app) => app.get('/:n', {
    attachValidation: true,
    schema: { params: { type: 'object', properties: { n: { type: 'integer' } } } },
    handler: (request: FastifyRequest) =>
      `plain ${(request.validationError as { statusCode?: number } | undefined)?.statusCode}`,
    websocketHandler: {
      init: ({ params }, ws) => { inits.push(params); return ws.push('open') }
    } satisfies WebsocketHandler
  } as never))
  t.match((await refused(server.url('/x'))).json(), { statusCode: 400, code: 'FST_ERR_VALIDATION' })
  t.equal(await (await fetch(server.http('/x'))).text(), 'plain 400')
  await (await connect(t, server.url('/1'))).next()
  t.strictSame(inits, [{ n: 1 }])
})
