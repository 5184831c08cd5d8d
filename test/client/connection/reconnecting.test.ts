// States, close codes, the `url` function and closing the client.
import { getEventListeners, once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { WebSocket } from 'ws'
import type { ClientState, WebSocketConstructor } from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { connect, defer, startScripted, until } from '../../helpers/client/connect.ts'
import { FakeSocket, RECONNECT_MS, simulate, Simulation } from '../../helpers/client/simulation.ts'
import { startUntyped } from '../../helpers/server.ts'

void t.test('notifies a subscriber immediately and of each state', async (t) => {
  const sim = new Simulation(t)
  const states: ClientState[] = []
  sim.client.subscribe((state) => states.push(state))
  await sim.settle()
  const reconnectAt = Date.now() + RECONNECT_MS
  await sim.reconnect(1011, 'oops')
  sim.client.close(4001, 'enough')
  sim.client.close(4002)

  t.strictSame(states, [
    { status: 'connecting', attempt: 1 },
    { status: 'open' },
    { status: 'waiting', until: reconnectAt, code: 1011, reason: 'oops' },
    { status: 'connecting', attempt: 2 },
    { status: 'open' },
    { status: 'closed', code: 4001, reason: 'enough' }
  ])
})

void t.test('returns the same state object until the state changes', async (t) => {
  const { client } = await simulate(t)
  const open = client.getSnapshot()
  client.subscribe((state) => t.equal(state, open))()
  t.equal(client.getSnapshot(), open)
  client.close()
  t.not(client.getSnapshot(), open)
})

void t.test('sends the code and reason of close to the server', async (t) => {
  const server = await startScripted(t)
  const client = connect(t, server.url)
  await until(client, 'open')
  const [socket] = server.sockets
  client.close(4001, 'enough')
  t.strictSame(await once(socket as WebSocket, 'close'), [4001, Buffer.from('enough')])
})

const DEFAULT_DECISIONS = [
  { code: 1000, reason: '', reconnects: false },
  { code: 1000, reason: 'idle', reconnects: true },
  { code: 1008, reason: '', reconnects: false },
  { code: 1008, reason: 'rate limit', reconnects: true },
  { code: 4000, reason: '', reconnects: false },
  { code: 4999, reason: 'idle', reconnects: false },
  ...[1001, 1011, 1012, 1013, 3000].map((code) => ({ code, reason: '', reconnects: true }))
]

for (const { code, reason, reconnects } of DEFAULT_DECISIONS) {
  void t.test(`${reconnects ? 'reconnects' : 'closes'} after ${code} '${reason}'`, async (t) => {
    const sim = await simulate(t)
    sim.socket.drop(code, reason)
    t.equal(sim.status, reconnects ? 'waiting' : 'closed')
  })
}

void t.test('lets shouldReconnect replace the default decision', async (t) => {
  const sim = await simulate(t, { shouldReconnect: ({ reason }) => reason === 'token expired' })
  await sim.reconnect(4401, 'token expired')
  t.equal(sim.status, 'open')
  await sim.reconnect(1012)
  t.equal(sim.status, 'closed')
})

void t.test('reconnects after the server closes an idle connection', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed() } },
    websocketOptions: { idleTimeoutMs: 50 },
    websocketHandler: { handleIn () {} }
  })
  const client = connect(t, server.url('/'))
  t.match(await until(client, 'waiting'), { code: 1000, reason: 'idle' })
  await until(client, 'open')
})

void t.test('calls the url function for each attempt, after connect has returned', async (t) => {
  const sim = new Simulation(t)
  t.equal(sim.positions.length, 0)
  await sim.settle()
  await sim.reconnect()
  t.equal(sim.positions.length, 2)
})

void t.test('retries when the url function throws or rejects', async (t) => {
  const error = new Error('no token')
  for (const url of [(): never => { throw error }, () => Promise.reject(error)]) {
    const client = connect(t, url)
    t.match(await until(client, 'waiting'), { code: 1006, reason: 'failed', error })
    await until(client, 'connecting')
  }
})

void t.test('aborts a url function that exceeds connectTimeoutMs', async (t) => {
  const signals: AbortSignal[] = []
  const client = connect(t, ({ signal }) => {
    signals.push(signal)
    return new Promise<string>(() => {})
  }, { connectTimeoutMs: 10 })
  t.match(await until(client, 'waiting'), { code: 1006, reason: 'timeout' })
  t.equal(signals[0]?.aborted, true)
})

void t.test('does not use a URL that arrives after the client was closed', async (t) => {
  class Unexpected {
    constructor () { t.fail('a socket was created') }
  }
  const url = defer<string>('url')
  const client = connect(t, () => url.promise, { WebSocket: Unexpected as never })
  await nextTurn()
  client.close()
  url.resolve('ws://example.invalid')
  await nextTurn()
  t.equal(client.getSnapshot().status, 'closed')
})

void t.test('closes with the error when a fixed URL is invalid', async (t) => {
  t.match(await until(connect(t, 'not a URL'), 'closed'), { reason: 'failed', error: Object })
})

for (const status of ['open', 'waiting']) {
  void t.test(`an aborted signal closes a client that is ${status}`, async (t) => {
    const controller = new AbortController()
    const sim = await simulate(t, { signal: controller.signal })
    if (status === 'waiting') sim.socket.drop()
    controller.abort()
    t.strictSame(sim.client.getSnapshot(), { status: 'closed', code: 1000, reason: 'aborted' })
    t.equal(sim.clock.pendingTimers, 0)
  })
}

void t.test('never connects when the signal is already aborted', async (t) => {
  const sim = await simulate(t, { signal: AbortSignal.abort() })
  t.strictSame([sim.status, sim.sockets], ['closed', []])
})

void t.test('removes its listeners from a long-lived signal', async (t) => {
  const server = await startScripted(t)
  const { signal } = new AbortController()
  const client = connect(t, server.url, { signal })
  await client.request({ event: 'ask' }, { signal })
  t.equal(getEventListeners(signal, 'abort').length, 1)
  client.close()
  t.equal(getEventListeners(signal, 'abort').length, 0)
})

void t.test('wake reconnects immediately, with one socket for many calls', async (t) => {
  const sim = await simulate(t)
  sim.socket.drop()
  const { wake } = sim.client
  for (let calls = 0; calls < 100; calls++) wake()
  await sim.settle()
  t.strictSame([sim.status, sim.sockets.length], ['open', 2])
})

void t.test('close keeps its code if the socket fails its handshake synchronously', async (t) => {
  /** Like the WebSocket of Node. */
  class Socket extends FakeSocket {
    onerror?: () => void
    override close (): void { this.onerror?.() }
  }
  const shouldReconnect = t.captureFn(() => false)
  const sim = await simulate(t, { WebSocket: Socket as never, shouldReconnect })
  const states: ClientState[] = []
  sim.client.subscribe((state) => { states.push(state) })
  sim.client.close(4000, 'bye')
  t.strictSame(states, [
    { status: 'connecting', attempt: 1 }, { status: 'closed', code: 4000, reason: 'bye' }
  ])
  t.strictSame(shouldReconnect.calls, [])
})

void t.test('a close with an invalid code throws, and leaves the client working', async (t) => {
  const sim = await simulate(t)
  const { restore } = t.capture(sim.socket, 'close', () => { throw new RangeError('invalid') })
  t.throws(() => sim.client.close(1), RangeError)
  restore()
  t.equal(sim.client.send({ text: 'still open' }), 'sent')
  t.strictSame(sim.textsByConnection, [['still open']])
})

void t.test('wake does not reopen a closed client', async (t) => {
  const sim = await simulate(t)
  sim.client.close()
  sim.client.wake()
  await sim.settle()
  t.strictSame([sim.status, sim.sockets.length], ['closed', 1])
})

void t.test('closes a socket that opens after it was discarded', async (t) => {
  /** React Native on Android cannot close a socket that is still connecting. */
  class AndroidSocket extends WebSocket {
    override close (code?: number, reason?: string): void {
      if (this.readyState !== WebSocket.CONNECTING) super.close(code, reason)
    }
  }
  const closed = defer<number>('close of the connection')
  const server = await startScripted(t, ({ socket }) => socket.on('close', closed.resolve), () => {
    client.close()
    return false
  })
  const client = connect(t, server.url, { WebSocket: AndroidSocket as WebSocketConstructor })
  await closed.promise
  t.equal(server.upgrades, 1)
})
