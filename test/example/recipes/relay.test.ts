import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Test } from 'tap'
import { WebSocketServer, type WebSocket } from 'ws'
import { Client, refused } from '../../helpers/client.ts'
import { buildPluginApp } from '../../helpers/example/plugins.ts'
import { pass } from '../../helpers/shutdown.ts'
import { testOnBothSockets as test, type Listen } from '../../helpers/sockets.ts'
import {
  connectAsAnn, FLOOD_BYTES, isAuthorized, untilStalled
} from '../../helpers/stalled-client.ts'
import { gate, until } from '../../helpers/until.ts'

const MESSAGE_BYTES = 512 * 1024
const FLOOD = Array.from({ length: FLOOD_BYTES / MESSAGE_BYTES }, (_, n) => n)

interface Setup {
  /** Decides whether, and when, the upstream accepts a connection. */
  readonly accepts?: () => Promise<boolean>
  readonly onConnection?: (socket: WebSocket) => void
  readonly connectTimeoutMs?: number
}

async function start (t: Test, listen: Listen, setup: Setup = {}) {
  const { accepts = async () => true, onConnection, connectTimeoutMs = 600_000 } = setup
  const sockets: Duplex[] = []
  const credentials: unknown[] = []
  const upstreams: Client[] = []
  const upstreamServer = new WebSocketServer({
    host: '127.0.0.1',
    port: 0,
    verifyClient ({ req }, done) {
      sockets.push(req.socket)
      credentials.push(req.headers.authorization)
      void accepts().then(done)
    }
  })
  upstreamServer.on('connection', (socket) => {
    upstreams.push(new Client(socket))
    onConnection?.(socket)
  })
  await once(upstreamServer, 'listening')
  const upstreamUrl = `ws://127.0.0.1:${(upstreamServer.address() as AddressInfo).port}`
  const { app, logs } = await buildPluginApp(t, 'recipes/relay', {
    options: { isAuthorized, upstreamUrl, apiKey: 'key', connectTimeoutMs }
  })
  const server = await listen(app)
  t.teardown(async () => {
    for (const socket of sockets) socket.destroy()
    await new Promise((resolve) => upstreamServer.close(resolve))
  })
  return {
    ...server,
    logs,
    sockets,
    credentials,
    open: () => connectAsAnn(t, server.url('/ws/relay')),
    async untilUpstream (): Promise<Client> {
      await until(() => upstreams.length > 0)
      return upstreams[0]!
    }
  }
}

/** Returns both ends of a relay that is ready. */
async function startConnected (t: Test, listen: Listen) {
  const server = await start(t, listen)
  const client = await server.open()
  client.send('hello')
  const upstream = await server.untilUpstream()
  await upstream.next()
  return { ...server, client, upstream }
}

async function startWithStalledClient (t: Test, listen: Listen) {
  const relay = await startConnected(t, listen)
  relay.client.socket.pause()
  flood(relay.upstream)
  await untilStalled(relay.app, () => relay.upstream.socket.bufferedAmount > 0)
  return relay
}

function flood (sender: Client): void {
  for (const n of FLOOD) sender.send(Buffer.alloc(MESSAGE_BYTES, n))
}

const numbersOf = ({ received }: Client) => received.filter(Buffer.isBuffer).map(([n]) => n)

test('rejects a stranger before it connects to the upstream', async (t, listen) => {
  const { url, open, credentials, untilUpstream } = await start(t, listen)
  t.equal((await refused(url('/ws/relay'))).status, 401)
  await open()
  await untilUpstream()
  t.strictSame(credentials, ['Bearer key'])
})

test('forwards the early messages of both sides, with their frame types', async (t, listen) => {
  const accepted = gate()
  const { app, open, untilUpstream } = await start(t, listen, {
    accepts: () => accepted.opened.then(() => true),
    onConnection (socket) {
      socket.send('welcome')
      socket.send(Buffer.from([1]))
    }
  })
  const client = await open()
  client.send('first')
  client.send(Buffer.from([2]))
  await until(() => app.websock.stats().routes['/ws/relay']?.messagesReceived === 2)
  accepted.open()
  const upstream = await untilUpstream()
  t.strictSame([await upstream.next(), await upstream.next()], ['first', Buffer.from([2])])
  t.strictSame([await client.next(), await client.next()], ['welcome', Buffer.from([1])])
})

const ENDINGS: Record<string, [end: (socket: WebSocket) => void, code: number, reason: string]> = {
  'closes with a code': [(socket) => socket.close(4000, 'bye'), 4000, 'bye'],
  'closes without a code': [(socket) => socket.close(), 1000, ''],
  dies: [(socket) => socket.terminate(), 1011, '']
}

for (const [name, [end, code, reason]] of Object.entries(ENDINGS)) {
  for (const [from, to] of [['client', 'upstream'], ['upstream', 'client']] as const) {
    test(`the ${to} gets ${code} if the ${from} ${name}`, async (t, listen) => {
      const relay = await startConnected(t, listen)
      end(relay[from].socket)
      t.strictSame(await relay[to].closed, { code, reason })
      t.strictSame(relay.logs, [])
    })
  }
}

test('an upstream that refuses gives 1011, and one log entry', async (t, listen) => {
  const { open, logs } = await start(t, listen, { accepts: async () => false })
  t.equal((await (await open()).closed).code, 1011)
  t.strictSame(logs.map(({ err }) => err?.message), ['Unexpected server response: 401'])
})

test('an upstream that hangs gives 1011, and one log entry', async (t, listen) => {
  const { open, logs } =
    await start(t, listen, { accepts: () => new Promise(() => {}), connectTimeoutMs: 50 })
  t.equal((await (await open()).closed).code, 1011)
  t.strictSame(logs.map(({ err }) => err?.message), ['Opening handshake has timed out'])
})

test('an upstream that breaks the protocol gives 1011, and one log entry', async (t, listen) => {
  const { client, sockets, logs } = await startConnected(t, listen)
  sockets[0]!.write(Buffer.from([0x83, 0]))
  t.equal((await client.closed).code, 1011)
  t.strictSame(logs.map(({ err }) => err?.code), ['WS_ERR_INVALID_OPCODE'])
})

test('forwards everything from a client that leaves while connecting', async (t, listen) => {
  const accepted = gate()
  const { open, untilUpstream, logs } =
    await start(t, listen, { accepts: () => accepted.opened.then(() => true) })
  const client = await open()
  client.send('only')
  client.close(4000, 'bye')
  await client.closed
  accepted.open()
  const upstream = await untilUpstream()
  t.strictSame(await upstream.closed, { code: 4000, reason: 'bye' })
  t.strictSame([upstream.received, logs], [['only'], []])
})

test('a stalled client pauses the upstream, can send, and loses nothing', async (t, listen) => {
  const { client, upstream, logs } = await startWithStalledClient(t, listen)
  t.ok(upstream.socket.bufferedAmount > 0, 'the rest is still at the upstream')
  client.send('cancel')
  t.equal(await upstream.next(), 'cancel')
  upstream.close(4000)
  client.socket.resume()
  t.equal((await client.closed).code, 4000)
  t.strictSame([numbersOf(client), logs], [FLOOD, []])
})

test('a stalled upstream pauses the client, and loses nothing', async (t, listen) => {
  const { app, client, upstream } = await startConnected(t, listen)
  upstream.socket.pause()
  flood(client)
  await until(() => app.websock.stats().heldReaders.count === 1)
  upstream.socket.resume()
  client.close(4000)
  t.equal((await upstream.closed).code, 4000)
  t.strictSame(numbersOf(upstream), FLOOD)
})

test('a stalled client that drops closes the upstream', async (t, listen) => {
  const { client, upstream, logs } = await startWithStalledClient(t, listen)
  client.socket.terminate()
  t.equal((await upstream.closed).code, 1011)
  t.strictSame(logs, [])
})

test('app.close() closes both sides after one second', async (t, listen, clock) => {
  const { app, client, upstream, logs } = await startConnected(t, listen)
  const closed = app.close()
  await pass(clock, 1100)
  t.strictSame([(await client.closed).code, (await upstream.closed).code], [1012, 1001])
  await clock.runUntilSettled(closed)
  t.strictSame(logs, [])
})

test('forwards what the client sends during a shutdown', async (t, listen, clock) => {
  const { app, client, upstream, logs } = await startConnected(t, listen)
  const closed = app.close()
  await pass(clock, 500)
  client.send('last')
  t.equal(await upstream.next(), 'last')
  await pass(clock, 1100)
  t.equal((await client.closed).code, 1012)
  await clock.runUntilSettled(closed)
  t.strictSame(logs, [])
})

test('app.close() closes the upstream of a stalled client in 5 s', async (t, listen, clock) => {
  const { app, client, upstream, logs } = await startWithStalledClient(t, listen)
  const closed = app.close()
  await pass(clock, 5200)
  t.equal((await upstream.closed).code, 1001)
  await clock.runUntilSettled(closed)
  client.socket.resume()
  t.equal((await client.closed).code, 1006, 'the shutdown has not waited for it')
  t.strictSame(logs, [])
})
