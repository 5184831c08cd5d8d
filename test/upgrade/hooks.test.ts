import { Readable } from 'node:stream'
import cookie from '@fastify/cookie'
import type { FastifyReply, FastifyRequest } from 'fastify'
import t from 'tap'
import websock from '../../src/index.ts'
import { connect, refused } from '../helpers/client.ts'
import { connectRaw, exchange, handshake, openRaw, text } from '../helpers/raw.ts'
import { buildApp, listen, startServer, type App, type Teardown } from '../helpers/server.ts'
import { gate } from '../helpers/until.ts'

const PHASES = ['onRequest', 'preParsing', 'preValidation', 'preHandler'] as const
const PLACES = ['before the plugin', 'after the plugin', 'in a child', 'on the route'] as const

type Next = (error?: Error) => void
type Hook = (request: FastifyRequest, reply: FastifyReply, next: Next) => unknown

/** Fastify tells callback hooks from async ones by the number of their parameters. */
function buildHook (phase: string, hook: Hook, isAsync: boolean): never {
  const hasPayload = /^(preParsing|onSend|preSerialization|onError)$/.test(phase)
  const built = isAsync
    ? async (request: FastifyRequest, reply: FastifyReply) => hook(request, reply, () => {})
    : (request: FastifyRequest, reply: FastifyReply, ...rest: unknown[]) =>
        hook(request, reply, rest.at(-1) as Next)
  const value = 2 + Number(hasPayload) + Number(!isAsync)
  return Object.defineProperty(built, 'length', { value }) as never
}

async function start (t: Teardown, phase: string, place: typeof PLACES[number], hook: never) {
  const { app, logs } = buildApp(t)
  const add = (instance: App) => instance.addHook(phase as 'onRequest', hook)
  if (place === 'before the plugin') add(app)
  await app.register(websock, { closeTimeoutMs: 3_600_000 })
  if (place === 'after the plugin') add(app)
  await app.register(async (child) => {
    if (place === 'in a child') add(child as App)
    child.get('/ws', {
      ...(place === 'on the route' ? { [phase]: hook } : {}),
      websocketHandler: { init: (_args, ws) => ws.push('open') }
    })
  }, { prefix: '/api' })
  return { logs, ...await listen(app) }
}

const teapot = () => Object.assign(new Error('no tea'), { statusCode: 418, code: 'TEA' })
const answer = (reply: FastifyReply) =>
  reply.code(402).header('x-by', 'hook').header('set-cookie', ['a=1', 'b=2']).send({ pay: 'up' })

const RESPONDERS: Readonly<Record<string, readonly [hook: Hook, isAsync?: true]>> = {
  responds: [(_request, reply) => { answer(reply) }],
  'responds later': [(_request, reply) => { setImmediate(() => answer(reply)) }],
  'responds and returns the reply': [(_request, reply) => answer(reply), true],
  'writes to reply.raw': [(_request, reply) => {
    reply.hijack()
    reply.raw.writeHead(402, { 'x-by': 'hook', 'set-cookie': ['a=1', 'b=2'] }).end('{"pay":"up"}')
  }]
}

const FAILURES: typeof RESPONDERS = {
  throws: [() => { throw teapot() }],
  fails: [(_request, _reply, next) => next(teapot())],
  rejects: [() => { throw teapot() }, true]
}
const TEAPOT = { statusCode: 418, code: 'TEA', message: 'no tea' }

void t.test('a hook in any phase can respond to the upgrade or fail it', async (t) => {
  for (const phase of [...PHASES, 'onSend']) {
    const behaviours =
      Object.entries(phase === 'onSend' ? FAILURES : { ...RESPONDERS, ...FAILURES })
    for (const place of PLACES) {
      for (const [how, [hook, isAsync = false]] of behaviours) {
        const name = `${phase} ${place} ${how}`
        let calls = 0
        // An onSend hook runs for the 101, and again for the error response.
        const first: Hook = (...args) => (++calls === 1 ? hook(...args) : args[2]())
        const server = await start(t, phase, place, buildHook(phase, first, isAsync))
        const reply = await refused(server.url('/api/ws'))
        t.equal(reply.headers.connection, 'close', name)
        if (how in FAILURES) t.match([reply.status, reply.json()], [418, TEAPOT], name)
        else {
          t.match([reply.status, reply.json()], [402, { pay: 'up' }], name)
          t.match(reply.headers, { 'x-by': 'hook', 'set-cookie': ['a=1', 'b=2'] })
        }
        await server.app.close()
      }
    }
  }
})

/** Starts a server that records the calls of every hook, in four places each. */
async function startRecordingHooks (t: Teardown) {
  const calls: string[] = []
  const { app } = buildApp(t)
  const hooksOf = (place: string) =>
    Object.fromEntries(
      [...PHASES, 'preSerialization', 'onSend', 'onError', 'onResponse'].map((phase) =>
        [phase, buildHook(phase, () => { calls.push(`${phase} ${place}`) }, true)])
    )
  const addAll = (instance: App, place: string) => {
    for (const [phase, hook] of Object.entries(hooksOf(place))) {
      instance.addHook(phase as 'onRequest', hook)
    }
  }
  addAll(app, 'before')
  await app.register(websock, { maxConnections: 1 })
  addAll(app, 'after')
  await app.register(async (child) => {
    addAll(child as App, 'child')
    child.setErrorHandler((error: Error & { statusCode: number }, _request, reply) => {
      reply.code(error.statusCode).send({ said: error.message })
    })
    child.get('/ws', {
      ...hooksOf('route'),
      websocketHandler: { init: (_args, ws) => { calls.push('init'); return ws.push('open') } }
    })
    child.get('/other', { websocketHandler: {} })
  })
  return { calls, ...await listen(app) }
}

/** The calls that `startRecordingHooks` records for these phases. */
function callsOf (...phases: string[]): string[] {
  const places = ['before', 'after', 'child', 'route']
  return phases.flatMap((phase) => places.map((place) => `${phase} ${place}`))
}

const ERROR_PHASES = ['onError', 'preSerialization', 'onSend', 'onResponse']

void t.test('runs each hook once and in order, with init before onResponse', async (t) => {
  const { calls, url } = await startRecordingHooks(t)
  await (await connect(t, url('/ws'))).next()
  t.strictSame(calls, [...callsOf(...PHASES, 'onSend'), 'init', ...callsOf('onResponse')])
})

void t.test('checks the origin right after the onRequest hooks', async (t) => {
  const { calls, url } = await startRecordingHooks(t)
  t.equal((await refused(url('/ws'), { origin: 'http://evil.example' })).status, 403)
  t.strictSame(calls, callsOf('onRequest', ...ERROR_PHASES))
})

void t.test('checks maxConnections after the preHandler hooks', async (t) => {
  const { calls, url } = await startRecordingHooks(t)
  await connect(t, url('/other'))
  calls.length = 0
  t.equal((await refused(url('/ws'))).status, 503)
  t.strictSame(calls, callsOf(...PHASES, ...ERROR_PHASES))
})

void t.test('rejections go through the nearest error handler', async (t) => {
  const server = await startServer(t, async (app) => {
    app.setErrorHandler((error: Error & { code: string }, _request, reply) => {
      reply.code(499).send(`root ${error.code}`)
    })
    app.get('/ws', { websocketHandler: {} })
    await app.register(async (child) => {
      child.setErrorHandler(async (error: Error & { code: string }) => {
        throw Object.assign(new Error(`child ${error.code}`), { code: error.code })
      })
      child.get('/child', { websocketHandler: {} })
      child.get('/hook', {
        preHandler: async () => { throw teapot() },
        websocketOptions: { checkOrigin: false },
        websocketHandler: {}
      })
    })
    await app.register(async (child) => {
      child.setErrorHandler((error, _request, reply) => { reply.send(error) })
      child.get('/same', { websocketHandler: {} })
    })
  })
  for (const [path, code] of [
    ['/ws', 'FST_WEBSOCK_ORIGIN_REFUSED'], ['/child', 'FST_WEBSOCK_ORIGIN_REFUSED'],
    ['/hook', 'TEA'], ['/same', 'FST_WEBSOCK_ORIGIN_REFUSED']
  ] as const) {
    const { status, body } = await refused(server.url(path), { origin: 'http://evil.example' })
    t.strictSame([status, body], [499, `root ${code}`], path)
  }
  const plain = await fetch(server.http('/ws'))
  t.strictSame([plain.status, plain.headers.get('upgrade')], [499, 'websocket'], 'headers are kept')
})

void t.test('delivers a 3 MiB error body in full, even after early frames', async (t) => {
  const whole = 'x'.repeat(3 * 1024 * 1024)
  const chunks = Array.from({ length: 48 }, () => Buffer.alloc(64 * 1024, 'x'))
  for (const body of [() => Readable.from(chunks), () => Buffer.from(whole)]) {
    const hook = buildHook('preHandler', (_request, reply) => reply.code(403).send(body()), true)
    const server = await start(t, 'preHandler', 'on the route', hook)
    const refusal = await refused(server.url('/api/ws'))
    t.ok(refusal.status === 403 && refusal.body === whole)
    const frames = Array.from({ length: 2000 }, () => text('early'))
    const packet = Buffer.concat([Buffer.from(handshake('/api/ws')), ...frames])
    const early = await exchange(t, server.port, packet)
    t.ok(early.status === 403 && early.body.replaceAll(/[^x]+/g, '') === whole, 'with frames')
  }
})

void t.test('the 101 carries the headers and cookies that hooks have set', async (t) => {
  const { app } = buildApp(t)
  await app.register(cookie)
  await app.register(websock)
  app.addHook('onRequest', async (_request, reply) => {
    reply.headers({
      'x-one': 1,
      'x-name': 'Zoë',
      'content-security-policy': "default-src 'self'",
      'x-list': ['a', 'b']
    })
    for (const name of [
      'connection', 'upgrade', 'keep-alive', 'transfer-encoding', 'te', 'trailer', 'content-length',
      'content-type', 'sec-websocket-accept', 'sec-websocket-protocol', 'sec-websocket-extensions',
      'proxy-connection', 'content-encoding', 'content-language', 'content-location',
      'content-range', 'sec-websocket-version', 'sec-websocket-key'
    ]) reply.header(name, 'no')
    reply.header('set-cookie', ['a=1', 'b=2'])
    reply.raw.setHeader('x-raw', 'yes')
  })
  app.addHook('preHandler', async (_request, reply) => {
    reply.setCookie('session', 's 1', { httpOnly: true })
  })
  app.addHook('onSend', async (_request, reply) => { reply.header('x-sent', 'late') })
  app.get('/ws', { websocketHandler: { init: (_args, ws) => ws.push('open') } })
  const server = await listen(app)
  const client = await openRaw(t, server.port, { path: '/ws' })
  const [line, ...headers] = client.text.slice(0, client.text.indexOf('\r\n\r\n')).split('\r\n')
  t.equal(line, 'HTTP/1.1 101 Switching Protocols')
  t.strictSame(headers.sort(), [
    'Connection: Upgrade', 'Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=',
    'Upgrade: websocket', "content-security-policy: default-src 'self'", 'set-cookie: a=1',
    'set-cookie: b=2', 'set-cookie: session=s%201; HttpOnly; SameSite=Lax', 'x-list: a',
    'x-list: b', 'x-name: Zoë', 'x-one: 1', 'x-raw: yes', 'x-sent: late'
  ])
})

void t.test('responds with 500 if a hook sets an invalid header', async (t) => {
  for (const [name, value] of [
    ['x-split', 'a\r\nx-evil: 1'],
    ['x-list', ['good', 'a\nx-evil: 1']],
    ['set-cookie', 'a=1\r\n\r\nevil'],
    ['x bad', 'name'],
    ['x-wide', '\u{1f600}']
  ] as const) {
    const server = await startServer(t, (app) => app.get('/ws', {
      onRequest: async (_request, reply) => { reply.header(name, value).header('x-good', '1') },
      websocketHandler: {}
    }))
    const reply = await refused(server.url('/ws'))
    t.match([reply.status, reply.json()], [500, { error: 'Internal Server Error' }], name)
    t.notOk('x-evil' in reply.headers)
    t.notMatch((await exchange(t, server.port, handshake('/ws'))).body, 'evil: ')
  }
})

void t.test('frames sent with the handshake and during slow hooks arrive in order', async (t) => {
  for (const phase of [...PHASES, 'onSend']) {
    const [entered, released] = [gate(), gate()]
    const hook = buildHook(phase, async () => { entered.open(); await released.opened }, true)
    const server = await startServer(t, (app) => {
      app.addHook(phase as 'onRequest', hook)
      app.get('/ws', {
        websocketHandler: { handleIn: ({ data }, _state, ws) => ws.push(String(data)) }
      })
    })
    const numbers = Array.from({ length: 600 }, (_, i) => String(i))
    const frames = numbers.map(text)
    const client = await connectRaw(t, server.port)
    client.write(Buffer.concat([Buffer.from(handshake('/ws')), ...frames.slice(0, 200)]))
    await entered.opened
    client.write(Buffer.concat(frames.slice(200, 400)))
    released.open()
    client.write(Buffer.concat(frames.slice(400)))
    await client.until((client) => client.frames().length === 600)
    t.strictSame(client.frames().map(({ payload }) => String(payload)), numbers, phase)
  }
})
