// What registering the plugin changes for `websocket: true` routes, as the migration page lists it.
import fastifyWebsocket, { type WebSocket } from '@fastify/websocket'
import type { Test } from 'tap'
import websock from '../../../src/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { runBlockWithImports } from '../../helpers/manual/run-block.ts'
import { buildApp, listen, type App } from '../../helpers/server.ts'
import { pass } from '../../helpers/shutdown.ts'
import { gate, until } from '../../helpers/until.ts'

const MIB = 1024 * 1024

type Register = (app: App) => unknown
const original: Register = (app) => app.register(fastifyWebsocket)
const withDefaults: Register = (app) => app.register(websock)
const withOldLimits: Register = (app) =>
  runBlockWithImports('docs/getting-started/migration.md', 'maxMessageBytes: 100', { app, websock })

async function start (t: Test, register: Register, onRequest = async () => {}) {
  const { app } = buildApp(t)
  await register(app)
  const sockets: WebSocket[] = []
  const sizes: number[] = []
  app.get('/', { websocket: true, onRequest }, (socket) => {
    sockets.push(socket)
    socket.on('message', (data: Buffer) => sizes.push(data.length))
  })
  app.get('/http', async () => 'ok')
  return { ...await listen(app), sockets, sizes }
}

for (const [name, register] of Object.entries({ original, withDefaults })) {
  test(`a client that reads the end after 29 s gets all of it (${name})`, async (t, clock) => {
    const { url, sockets } = await start(t, register)
    const client = await connect(t, url('/'))
    client.socket.pause()
    sockets[0]!.send(Buffer.alloc(24 * MIB))
    sockets[0]!.close(1000)
    await clock.advance(29_000)
    client.socket.resume()
    t.strictSame([(await client.closed).code, client.received.length], [1000, 1])
  })

  test(`a shutdown lets a client read for 29 s (${name})`, async (t, clock) => {
    const { app, url, sockets } = await start(t, register)
    const client = await connect(t, url('/'))
    client.socket.pause()
    sockets[0]!.send(Buffer.alloc(24 * MIB))
    void app.close()
    await clock.advance(29_000)
    client.socket.resume()
    await client.closed
    t.equal(client.received.length, 1)
  })
}

test('the old limits are those of @fastify/websocket', async (t) => {
  const limitsOf = async (register: Register) =>
    ({ ...(await start(t, register)).app.websocketServer.options })
  t.strictSame(await limitsOf(withOldLimits), await limitsOf(original))
})

test('a kicked client is heard for 30 s, also during app.close()', async (t, clock) => {
  const { app, url, sockets, sizes } = await start(t, withOldLimits)
  const client = await connect(t, url('/'))
  client.socket.pause()
  sockets[0]!.close(1008)
  void app.close()
  await clock.advance(20_000)
  client.send(Buffer.alloc(2 * MIB))
  await until(() => sizes.length === 1)
  t.strictSame(sizes, [2 * MIB])
  await clock.advance(10_000)
  await until(() => sockets[0]!.readyState === sockets[0]!.CLOSED)
})

test('hooks that take over 10 s get 503', async (t, clock) => {
  const arrived = gate()
  const { url } = await start(t, withDefaults, () => {
    arrived.open()
    return new Promise(() => {})
  })
  const refusal = refused(url('/'))
  await arrived.opened
  await clock.advance(9900)
  await pass(clock, 200)
  t.equal((await refusal).status, 503)
})

test('an upgrade to a plain HTTP route gets its response instead of a close', async (t) => {
  const before = await start(t, original)
  t.equal((await (await connect(t, before.url('/http'))).closed).code, 1005)
  const after = await start(t, withDefaults)
  t.hasStrict(await refused(after.url('/http')), { status: 200, body: 'ok' })
})

test('the options of ws are rejected, and their replacements do not apply', async (t) => {
  const options = { options: { verifyClient: () => false } }
  await t.rejects(start(t, (app) => app.register(websock, options as never)), {
    code: 'FST_WEBSOCK_UNKNOWN_OPTION'
  })
  const { url } =
    await start(t, (app) => app.register(websock, { compress: true, subprotocols: ['second'] }))
  const { socket } = await connect(t, url('/'), { protocols: ['first', 'second'] })
  t.strictSame([socket.protocol, socket.extensions], ['first', ''])
})

test('drain() leaves the connections open', async (t, clock) => {
  const { app, url, sockets } = await start(t, withDefaults)
  await connect(t, url('/'))
  await clock.runUntilSettled(app.websock.drain())
  t.equal(sockets[0]!.readyState, 1)
})
