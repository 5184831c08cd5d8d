// Dead connections are found by pings that need nothing from the route, and by `wake`.
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { typed, type BinaryCodec } from '../../src/index.ts'
import { startProxy } from '../helpers/proxy.ts'
import { connect as connectRaw } from '../helpers/client.ts'
import { startRoute, startServer } from '../helpers/server.ts'
import { until as untilTrue } from '../helpers/until.ts'
import { connect, defer, setGlobal, startScripted, until, type Message } from './helpers.ts'

/** A server whose routes record each call of their callbacks. */
async function startRoutes (t: Test) {
  const calls: string[] = []
  const names = ['handleIn', 'handleInvalid', 'guard', 'handleControl']
  const all = Object.fromEntries(names.map((name) => [name, () => { calls.push(name) }])) as object
  const codec: BinaryCodec = { opcode: 'binary', encode: () => new Uint8Array(), decode: () => {} }
  const server = await startServer(t, (app) => {
    app.get('/bare', { websocketHandler: {} })
    app.get('/raw', { websocketHandler: all })
    app.get('/schemas', { schema: { websocket: { receive: typed() } }, websocketHandler: all })
    app.get('/binary', { websocketOptions: { codec }, websocketHandler: all })
  })
  return { ...server, calls }
}

void t.test('a route answers the ping of a client by itself', async (t) => {
  const { url, app, calls } = await startRoutes(t)
  for (const path of ['/bare', '/raw', '/schemas', '/binary']) {
    const client = await connectRaw(t, url(path))
    for (let n = 0; n < 3; n++) client.send('\x80')
    for (let n = 0; n < 3; n++) t.equal(await client.next(), '\x80', path)
  }
  t.strictSame(calls, [])
  t.equal(app.websock.stats().routes['/raw']?.messagesReceived, 0)
})

void t.test('pings keep a connection open, but not an idle one', async (t) => {
  const { url } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: {} })
    app.get('/idle', { websocketOptions: { idleTimeoutMs: 300 }, websocketHandler: {} })
  }, { websock: { heartbeatIntervalMs: 100, heartbeatTimeoutMs: 5000 } })
  const ping = { intervalMs: 20, timeoutMs: 5000 }
  const heard: unknown[] = []
  const options = { ping, onMessage: (message: unknown) => heard.push(message), onError: t.error }
  const client = connect(t, url('/'), options)
  await until(client, 'open')
  t.match(await until(connect(t, url('/idle'), options), 'waiting'), { code: 1000, reason: 'idle' })
  t.equal(client.getSnapshot().status, 'open')
  t.strictSame(heard, [], 'an answer is no message')
})

void t.test('a server that reads no more is not taken for dead', async (t) => {
  const { url } = await startRoute(t, {
    handleIn (_message, _state, ws) {
      ws.pause()
      ws.postAfter('resume', 3000)
    },
    handleInfo (_info, _state, ws) {
      ws.resume()
      return ws.push('{"event":"resumed"}')
    }
  }, { heartbeatIntervalMs: 1000 })
  const client = connect(t, url('/'), { ping: { intervalMs: 50, timeoutMs: 1500 } })
  const resumed = defer<Message>('message')
  client.on('resumed', resumed.resolve)
  await until(client, 'open')
  // The server has seen a ping before it stops to read.
  client.wake()
  await client.request({ event: 'ask' }, { timeoutMs: 500 }).catch(() => {})
  await resumed.promise
  t.equal(client.getSnapshot().status, 'open')
})

void t.test('ping: true finds each dead connection of a busy client in seconds', async (t) => {
  const { setTimeout } = globalThis
  t.teardown(() => { globalThis.setTimeout = setTimeout })
  const waits: number[] = []
  // Twenty times as fast.
  globalThis.setTimeout = ((call: (...args: unknown[]) => void, ms = 0, ...args: unknown[]) => {
    const isOfPings = ms === 10_000 || ms === 5000
    if (isOfPings) waits.push(ms)
    return setTimeout(call, isOfPings ? ms / 20 : ms, ...args)
  }) as typeof setTimeout
  const { url } = await startRoute(t, {
    init (_request, ws) { ws.postInterval('tick', 20) },
    handleInfo: (_info, _state, ws) => ws.push('{}')
  })
  const proxy = await startProxy(t, Number(new URL(url('/')).port))
  const client = connect(t, `ws://127.0.0.1:${proxy.port}/`, { ping: true, connectTimeoutMs: 9000 })
  for (let tunnel = 0; tunnel < 3; tunnel++) {
    await until(client, 'open')
    // The first ping was answered.
    await untilTrue(() => waits.length > 2)
    proxy.blackHole()
    waits.length = 0
    t.match(await until(client, 'waiting'), { code: 1006, reason: 'no answer' })
    t.ok(waits.splice(0).reduce((sum, ms) => sum + ms, 0) <= 15_000)
  }
})

void t.test('a ping waits for the newest message, and for 16 MB before it', async (t) => {
  const { setTimeout } = globalThis
  const waits: number[] = []
  setGlobal(t, 'setTimeout', (call: () => void, ms = 0) => {
    waits.push(ms)
    return setTimeout(call, ms)
  })
  /** Takes large messages at once, as Chrome does. */
  class Quick extends WebSocket {
    override send (data: string): void { if (data.length < 1000) super.send(data) }
  }
  const { url } = await startRoute(t, {})
  const ping = { intervalMs: 20, timeoutMs: 5000 }
  const client = connect(t, url('/'), { ping, WebSocket: Quick as never })
  await until(client, 'open')
  const text = 'x'.repeat(30_000_000)
  for (let n = 0; n < 3; n++) client.send({ event: 'say', text } as never)
  await untilTrue(() => waits.some((ms) => ms > 60_000))
  // 10 s for each MB.
  const longest = Math.max(...waits)
  t.ok(longest > 300_000 && longest < 480_000, `${longest} ms`)
})

void t.test('wake connects at once, and a hundred calls open one socket', async (t) => {
  const server = await startScripted(t, ({ socket, index }) => {
    if (index === 0) socket.close(1011)
  })
  const client = connect(t, server.url, { firstWaitMs: 1e6, maxWaitMs: 1e6 })
  const { wake } = client
  const wakeOften = (): void => { for (let n = 0; n < 100; n++) wake() }
  wakeOften()
  await until(client, 'waiting')
  wakeOften()
  await until(client, 'open')
  wakeOften()
  await client.request({ event: 'ask' })
  t.equal(server.upgrades, 2)
  client.close()
  wakeOften()
  t.equal(client.getSnapshot().status, 'closed')
})
