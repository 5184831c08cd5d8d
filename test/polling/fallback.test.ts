import { once } from 'node:events'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import type { UrlFunction } from '../../src/client/types.ts'
import { withPolling, type WebSocketWithPolling } from '../../src/client/polling/index.ts'
import websock from '../../src/index.ts'
import { dial, startPolling, type Recorded } from '../helpers/polling/server.ts'
import { SkippingClock } from '../helpers/pubsub/kept-nodes.ts'
import { buildApp, echo, listen, startRoute, type TestServer } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'
import { Proxy } from './proxy.ts'

function dialWithFallback (
  t: Test, url: string | UrlFunction, options: object = {}
): Recorded & { Socket: WebSocketWithPolling } {
  const Socket = withPolling(WebSocket)
  return { ...dial(t, url, Socket, options), Socket }
}

async function startBehindProxy (
  t: Test, upgrades: Proxy['upgrades']
): Promise<TestServer & { proxy: Proxy }> {
  const server = await startPolling(t)
  const proxy = await Proxy.start(t, server.port)
  proxy.upgrades = upgrades
  return { ...server, proxy }
}

/** Waits until the client has handled the results of these calls of `fetch`. */
async function settle (calls: readonly object[]): Promise<void> {
  await Promise.allSettled(calls.map(async (call) => 'returned' in call && call.returned))
  await turns()
}

void t.test('on a good network, the client makes no HTTP request', async (t) => {
  const { proxy } = await startBehindProxy(t, 'pass')
  const { opened, Socket } = dialWithFallback(t, proxy.url)
  await opened()
  t.equal(Socket.transport, 'websocket')
  t.strictSame(proxy.seen, ['upgrade'])
})

for (const upgrades of ['reject', 'cut after the 101', 'never answer'] as const) {
  void t.test(`falls back behind a proxy whose policy is: ${upgrades}`, async (t) => {
    const clock = new SkippingClock(t)
    const connectTimeoutMs = 60_000
    const { proxy } = await startBehindProxy(t, upgrades)
    const { client, messages, opened, Socket } =
      dialWithFallback(t, `${proxy.url}/?ticket=secret`, { connectTimeoutMs })
    await until(() => proxy.seen.includes('upgrade'))
    if (upgrades === 'never answer') await clock.advance(connectTimeoutMs)
    await until(() => Socket.transport === 'polling')
    await opened()
    client.send({ text: 'hello' })
    await until(() => messages.length > 0)
    t.strictSame(messages, [{ text: 'hello' }])
    t.strictSame([...new Set(proxy.seen)].sort(),
      ['open /?ticket=secret', 'poll /', 'probe /', 'send /', 'upgrade'])
  })
}

void t.test('returns to WebSockets with the next connection', async (t) => {
  const { app, proxy } = await startBehindProxy(t, 'reject')
  const { codes, opened, Socket } = dialWithFallback(t, proxy.url)
  await opened()
  t.equal(Socket.transport, 'polling')
  proxy.upgrades = 'pass'
  for (const { ref } of app.websock.connections) ref.close(3000)
  await until(() => codes.includes(3000))
  await opened()
  t.equal(Socket.transport, 'websocket')
})

void t.test('stays on WebSockets through a drain, an outage and a restart', async (t) => {
  const { app: first, port } = await startRoute(t, echo, {}, { websock: { longPolling: true } })
  // Attempts are made by hand, each after its predecessor's probe, so that no timing matters.
  const Socket = withPolling(WebSocket)
  const fetches = t.capture(globalThis, 'fetch', fetch)
  const attempt = async (): Promise<WebSocket> => {
    const socket = new Socket(`ws://127.0.0.1:${port}/`) as WebSocket
    t.equal(Socket.transport, 'websocket')
    await until(() => socket.readyState === socket.OPEN || socket.readyState === socket.CLOSED)
    await settle(fetches())
    return socket
  }
  await attempt()
  await first.websock.drain()
  for (let count = 0; count < 5; count++) await attempt()
  t.strictSame(first.websock.stats().polling?.responses, { 503: 5 })
  await first.close()
  for (let count = 0; count < 5; count++) await attempt()
  await startRoute(t, echo, {}, { websock: { longPolling: true }, port })
  t.equal((await attempt()).readyState, WebSocket.OPEN)
})

void t.test('stays on WebSockets through an outage in which requests hang', async (t) => {
  const { proxy } = await startBehindProxy(t, 'pass')
  const Socket = withPolling(WebSocket)
  const working = new Socket(proxy.url) as WebSocket
  await once(working, 'open')
  working.close(1000)
  await once(working, 'close')
  const outage = gate()
  t.teardown(outage.open)
  t.capture(globalThis, 'fetch', async () => {
    await outage.opened
    throw new Error('timed out')
  })
  proxy.upgrades = 'never answer'
  for (let attempt = 1; attempt <= 5; attempt++) {
    // This is what `connect` does after `connectTimeoutMs`.
    new Socket(proxy.url).close()
    t.equal(Socket.transport, 'websocket', `attempt ${attempt}`)
    await turns()
  }
})

void t.test('when polling is rejected too, three WebSockets are tried before it', async (t) => {
  const { app } = buildApp(t)
  await app.register(websock, { longPolling: true })
  app.get('/', { onRequest: async (_, reply) => reply.code(401).send(), websocketHandler: echo })
  const proxy = await Proxy.start(t, (await listen(app)).port)
  proxy.upgrades = 'pass'
  const fetches = t.capture(globalThis, 'fetch', fetch)
  const afterProbe = async (): Promise<string> => {
    await settle(fetches())
    return proxy.url
  }
  const { client } = dialWithFallback(t, afterProbe, { giveUp: { attempts: 6 } })
  await until(() => client.getSnapshot().status === 'closed')
  t.strictSame(proxy.seen.filter((each) => each !== 'probe /'),
    ['upgrade', 'open /', 'upgrade', 'upgrade', 'upgrade', 'open /'])
})

void t.test('connects to a route without the option once WebSockets work', async (t) => {
  const { port } = await startRoute(t, echo)
  const proxy = await Proxy.start(t, port)
  const { codes, opened, Socket } = dialWithFallback(t, proxy.url)
  await until(() => codes.length >= 3)
  proxy.upgrades = 'pass'
  await opened()
  t.equal(Socket.transport, 'websocket')
})

void t.test('always polls where there is no WebSocket class', async (t) => {
  const { url } = await startPolling(t)
  t.intercept(globalThis, 'WebSocket' as never, { value: undefined })
  const Socket = withPolling()
  await dial(t, url('/'), Socket).opened()
  t.equal(Socket.transport, 'polling')
})
