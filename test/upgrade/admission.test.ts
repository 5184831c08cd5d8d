import { AsyncLocalStorage } from 'node:async_hooks'
import type { FastifyRequest } from 'fastify'
import t from 'tap'
import websock, { type WebsockOptions } from '../../src/index.ts'
import { connect, refused, type Client } from '../helpers/client.ts'
import { test } from '../helpers/frozen-clock.ts'
import { closeFrame, connectRaw, exchange, handshake, openRaw, text } from '../helpers/raw.ts'
import {
  buildApp, echo, listen, startRoute, startServer, type Teardown
} from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

const HOUR = 3_600_000

/** Starts a server whose `leave` disconnects a client and waits for its `terminate` callback. */
async function start (t: Teardown, options: WebsockOptions) {
  let ended = (): void => {}
  const terminate = (): void => { setImmediate(ended) }
  const server = await startServer(t, (app) => {
    app.get('/a', { websocketHandler: { init: (_args, ws) => ws.push('open'), terminate } })
    app.get('/b', { websocketHandler: { init () { throw new Error('no') }, terminate } })
    app.get('/forbidden', {
      preHandler: async (_request, reply) => reply.code(403).send('no'),
      websocketHandler: {}
    })
  }, {
    websock: { closeTimeoutMs: HOUR, ...options }, fastify: { trustProxy: true }, level: 'fatal'
  })
  const leave = async (client: Client, how: () => void) => {
    const gone = new Promise<void>((resolve) => { ended = resolve })
    how()
    await Promise.all([gone, client.closed])
  }
  return { ...server, leave }
}

void t.test('responds with 503 and Retry-After above maxConnections', async (t) => {
  const server = await start(t, { maxConnections: 2 })
  await connect(t, server.url('/a'))
  await connect(t, server.url('/a'))
  for (const path of ['/a', '/b']) {
    const reply = await refused(server.url(path))
    t.match(reply, { status: 503, headers: { 'retry-after': '5', connection: 'close' } })
    const code = 'FST_WEBSOCK_TOO_MANY_CONNECTIONS'
    t.match(reply.json(), { statusCode: 503, code, error: 'Service Unavailable' })
  }
})

void t.test('hooks run before maxConnections is checked', async (t) => {
  const server = await start(t, { maxConnections: 1 })
  await connect(t, server.url('/a'))
  t.equal((await refused(server.url('/forbidden'))).status, 403)
})

void t.test('maxConnections is checked before a subprotocol is negotiated', async (t) => {
  const { url } = await start(t, {
    maxConnections: 1, subprotocols: ['v1'], requireSubprotocol: true
  })
  t.equal((await refused(url('/a'))).status, 400)
  await connect(t, url('/a'), { protocols: ['v1'] })
  t.equal((await refused(url('/a'))).status, 503)
})

void t.test('a closed or lost connection frees exactly one slot', async (t) => {
  for (const how of ['close', 'terminate'] as const) {
    const server = await start(t, { maxConnections: 1 })
    const client = await connect(t, server.url('/a'))
    await server.leave(client, () => client.socket[how]())
    await connect(t, server.url('/a'))
    t.equal((await refused(server.url('/a'))).status, 503)
  }
})

test('a rejected upgrade triggers a ping that evicts dead connections', async (t, clock) => {
  for (const limit of [{ maxConnections: 2 }, { maxConnectionsPerKey: 2 }]) {
    const server = await startRoute(t, echo, {}, { websock: { heartbeatTimeoutMs: 100, ...limit } })
    const answering = await connect(t, server.url('/'))
    const dead = await openRaw(t, server.port)
    await t.rejects(connect(t, server.url('/')), { message: /429|503/ })
    await clock.advance(200)
    await dead.ended
    const next = await connect(t, server.url('/'))
    for (const client of [answering, next]) t.equal(await client.ask('here'), 'here')
  }
})

void t.test('failed upgrades do not count towards the limits', async (t) => {
  const server = await start(t, { maxConnections: 1, maxConnectionsPerKey: 1 })
  for (let i = 0; i < 5; i++) {
    t.equal((await refused(server.url('/forbidden'))).status, 403)
    t.equal((await refused(server.url('/a'), { origin: 'https://evil.example' })).status, 403)
    t.equal((await (await connect(t, server.url('/b'))).closed).code, 1011)
    const raw = await connectRaw(t, server.port)
    raw.write(handshake('/forbidden')).socket.destroy()
  }
  t.equal(await (await connect(t, server.url('/a'))).next(), 'open')
})

void t.test('responds with 429 above maxConnectionsPerKey, by IP or custom key', async (t) => {
  const key = (request: FastifyRequest): string => String(request.headers['x-user'])
  for (const [maxConnectionsPerKey, header] of [
    [2, 'X-Forwarded-For'], [{ max: 2, key }, 'X-User']
  ] as const) {
    const server = await start(t, { maxConnectionsPerKey })
    const open = (key: string) => connect(t, server.url('/a'), { headers: { [header]: key } })
    const refuse = async () => {
      const reply = await refused(server.url('/a'), { headers: { [header]: '10.0.0.1' } })
      t.match([reply.status, reply.json()], [
        429, { code: 'FST_WEBSOCK_TOO_MANY_CONNECTIONS_PER_KEY', error: 'Too Many Requests' }
      ], header)
    }
    const first = await open('10.0.0.1')
    await open('10.0.0.1')
    await refuse()
    await open('10.0.0.2')
    await server.leave(first, () => first.close())
    await open('10.0.0.1')
    await refuse()
  }
})

void t.test('a key function that throws causes a 500 and takes no slot', async (t) => {
  for (const failsAt of [1, 2, 3]) {
    let calls = 0
    const key = (): string => {
      if (++calls === failsAt) throw new Error('who?')
      return 'same'
    }
    const server = await start(t, { maxConnectionsPerKey: { max: 1, key } })
    t.match(await refused(server.url('/a')), { status: 500 }, `at call ${failsAt}`)
    calls = failsAt
    t.equal(await (await connect(t, server.url('/a'))).next(), 'open')
  }
})

void t.test('a key function that does not return a string causes a 500', async (t) => {
  for (const key of [async () => 'same', () => undefined, () => 1]) {
    const server = await start(t, { maxConnectionsPerKey: { max: 1, key: key as never } })
    const { statusCode, code } = (await refused(server.url('/a'))).json()
    t.strictSame([statusCode, code], [500, 'FST_WEBSOCK_INVALID_KEY'])
  }
})

void t.test('enforces the limit for concurrent upgrades with slow hooks', async (t) => {
  for (const phase of ['preHandler', 'onSend']) {
    let waiting = 0
    const { opened: all, open: release } = gate()
    const server = await startServer(t, (app) => {
      app.addHook(phase as 'preHandler', async (_request, reply) => {
        if (reply.statusCode === 503) return
        if (++waiting === 20) release()
        await all
      })
      app.get('/ws', { websocketHandler: {} })
    }, { websock: { maxConnections: 3 } })
    const outcomes = await Promise.all(Array.from({ length: 20 }, () =>
      connect(t, server.url('/ws')).then(() => '101', ({ message }) => /\d+/.exec(message)?.[0])))
    t.strictSame(outcomes.sort(), [...Array(3).fill('101'), ...Array(17).fill('503')], phase)
  }
})

void t.test('responds with 503 and Retry-After while the server is closing', async (t) => {
  const { opened, open: release } = gate()
  const { app } = buildApp(t)
  await app.register(websock, { closeTimeoutMs: HOUR })
  app.get('/ws', {
    websocketHandler: { init: (_args, ws) => ws.push('open'), terminate: () => opened }
  })
  app.get('/page', { websocket: true }, () => {})
  const server = await listen(app)
  const early = await Promise.all(Array.from({ length: 4 }, () => connectRaw(t, server.port)))
  const client = await connect(t, server.url('/ws'))
  await client.next()
  const closing = app.close()
  await client.closed
  for (const [i, path] of ['/ws', '/page', '/nowhere', '/ws'].entries()) {
    const raw = early[i]?.write(handshake(path)).write(text('early'))
    await raw?.ended
    const head = 'HTTP/1.1 503 Service Unavailable\r\nRetry-After: 5\r\nConnection: close\r\n'
    t.ok(raw?.text.startsWith(head), path)
    t.match(raw?.text, '"code":"FST_WEBSOCK_DRAINING"')
  }
  release()
  await closing
})

void t.test('validateUpgrade works in any handler, even for plain requests', async (t) => {
  const codeOf = async (request: FastifyRequest) =>
    ({ verdict: (await request.server.websock.validateUpgrade(request))?.code ?? null })
  const server = await startServer(t, (app) => {
    app.get('/ws', { websocketOptions: { subprotocols: ['v1'] }, websocketHandler: {} })
    app.get('/code', codeOf)
    app.get('/page', async (request) => (await app.websock.validateUpgrade(request)) ?? 'none')
    app.setNotFoundHandler(async (request, reply) => reply.code(404).send(await codeOf(request)))
  }, { websock: { closeTimeoutMs: HOUR, maxConnections: 2, maxConnectionsPerKey: 1 } })
  const evil = { Origin: 'https://evil.example' }
  const ask = (path: string, headers = {}) => exchange(t, server.port, handshake(path, headers))
  t.match(await ask('/page'), { status: 200, body: 'none' })
  t.match(await ask('/page', evil), { status: 403, body: /FST_WEBSOCK_ORIGIN_REFUSED/ })
  t.match(await ask('/nowhere', evil), { status: 404, body: /FST_WEBSOCK_ORIGIN_REFUSED/ })
  t.equal((await fetch(server.http('/page'))).status, 426, 'a plain GET would not be upgraded')
  t.match(await (await fetch(server.http('/nowhere'))).text(), 'FST_WEBSOCK_UPGRADE_REQUIRED')
  await connect(t, server.url('/ws'), { protocols: ['v1'] })
  t.match(await ask('/code'), { body: /FST_WEBSOCK_TOO_MANY_CONNECTIONS_PER_KEY/ })
})

void t.test('a closed socket does not count towards maxConnections', async (t) => {
  const gone: string[] = []
  const server = await startServer(t, (app) => app.get('/', {
    websocketOptions: { closeTimeoutMs: 100, terminateTimeoutMs: 500 },
    websocketHandler: {
      init ({ request }, ws) {
        request.raw.socket.on('close', () => gone.push(ws.id))
        return ws.push('ready')
      },
      handleIn: () => new Promise<void>(() => {})
    }
  }), { level: 'silent', websock: { maxConnections: 1 } })
  for (let i = 0; i < 3; i++) {
    const raw = await openRaw(t, server.port)
    raw.write(Buffer.concat([text('hang'), closeFrame(1000)]))
    await raw.ended
    // The server may see the close a little later than the client.
    await until(() => gone.length > i, 'the socket is not closed')
  }
  await server.app.websock.drain({ timeoutMs: 1 })
})

void t.test('a wave of upgrades takes several turns, and shares no async context', async (t) => {
  const count = 120
  const storage = new AsyncLocalStorage<string>()
  const inherited: unknown[] = []
  let inFirstTurn = 0
  let accepted = 0
  const { app, port } = await startServer(t, (app) => {
    app.addHook('onRequest', (request, _reply, done) => {
      if (inherited.push(storage.getStore()) === 1) setImmediate(countFirstTurn)
      storage.enterWith(request.id)
      done()
    })
    app.get('/', { websocketHandler: {} })
  })
  function countFirstTurn (): void { inFirstTurn = inherited.length }
  app.server.on('connection', () => { accepted++ })
  const clients = await Promise.all(Array.from({ length: count }, () => connectRaw(t, port)))
  await until(() => accepted === count)
  for (const client of clients) client.socket.write(handshake('/'))

  await until(() => app.websock.connections.size === count)
  t.ok(inFirstTurn > 0 && inFirstTurn < count)
  t.strictSame(inherited, clients.map(() => undefined))
})

// The queued messages of a client that has left count for its key, and for nobody else.

void t.test('a key with more backlogs than its limit is rejected until one is done', async (t) => {
  const recovered = gate()
  let saved = 0
  const { url } = await startRoute(t, {
    async handleIn () {
      await recovered.opened
      saved++
    }
  }, {}, {
    websock: { maxConnections: 2, maxConnectionsPerKey: { max: 1, key: ({ url }) => url } }
  })
  t.teardown(recovered.open)
  /** Retries, because the server may see the end of the last socket after its client. */
  async function visit (user: string): Promise<void> {
    await until(async () => {
      const client = await connect(t, url(`/?${user}`)).catch(() => undefined)
      if (client === undefined) return false
      client.send('running')
      client.send('queued')
      client.close()
      await client.closed
      return true
    })
  }
  await visit('ann')
  await visit('ann')
  await visit('bob')
  await t.rejects(connect(t, url('/?ann')), /429/)
  recovered.open()
  await until(() => saved === 6)
  await visit('ann')
})
