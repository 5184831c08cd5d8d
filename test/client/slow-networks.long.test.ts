// No healthy connection is ended, and no client gives up for good: with the options that the docs
// recommend, after a sleep of the computer, without a network, during uploads.
import { connect as connectTcp, createServer, type AddressInfo } from 'node:net'
import { once } from 'node:events'
import t from 'tap'
import { WebSocket } from 'ws'
import type { WebSocketConstructor } from '../../src/client/index.ts'
import { typed, type WebsockOptions } from '../../src/index.ts'
import { readPage } from '../docs/pages.ts'
import { startServer, type Teardown } from '../helpers/server.ts'
import { until as untilTrue } from '../helpers/until.ts'
import {
  connect, defer, moveClock, setGlobal, startScripted, until, type Message, type TestClient
} from './helpers.ts'

/** The options of the plugin or of a route that a page shows. */
function optionsOf (page: string): WebsockOptions {
  const [, literal] = /(?:register\(websock, |websocketOptions: )(\{[^]*?\n( *)\})(?=,?\)?\n)/
    .exec(readPage(page)) ?? []
  // eslint-disable-next-line no-new-func -- an object literal of our own docs
  return new Function(`return ${literal}`)() as WebsockOptions
}

/** A server that collects what it is sent, and counts its connections. */
async function startCollecting (t: Teardown, options: WebsockOptions): Promise<{
  url: string, received: Message[], visits: () => number
}> {
  const received: Message[] = []
  let visits = 0
  const server = await startServer(t, (app) => app.get('/', {
    schema: { websocket: { receive: typed<Message>(), send: typed<Message>() } },
    websocketHandler: {
      init () { visits++ },
      handleIn (message, _state, ws) {
        received.push(message)
        if (message.event === 'ask') return ws.push({ ...message, event: 'answer' })
      }
    }
  }), { websock: options })
  return { url: server.url('/'), received, visits: () => visits }
}

void t.test('a queue arrives whole with the options that a page shows', async (t) => {
  t.jobs = 4
  const pages = ['security', 'recipes/rolling-deploys']
  await Promise.all(pages.map((page) => t.test(`docs/${page}.md`, async (t) => {
    const options = optionsOf(`docs/${page}.md`)
    t.ok(Object.keys(options).length > 0)
    const { url, received, visits } = await startCollecting(t, options)
    const client = connect(t, url, { onDrop: ({ n }) => t.fail(`${n} was dropped`) })
    const sendAll = (from: number, to: number): void => {
      for (let n = from; n < to; n++) client.send({ event: 'reading', n, text: 'x'.repeat(400) })
    }
    sendAll(0, 120)
    await until(client, 'open')
    // These join the queue: the order stays.
    sendAll(120, 130)
    await client.request({ event: 'ask', n: 130 }, { timeoutMs: 60_000 })
    t.strictSame(received.map(({ n }) => n), Array.from({ length: 131 }, (_, n) => n))
    t.equal(visits(), 1)
  })))
})

void t.test('a client comes back after idle time and after a rate limit', async (t) => {
  const idle = await startCollecting(t, { ...optionsOf('docs/security.md'), idleTimeoutMs: 50 })
  const quiet = connect(t, idle.url)
  t.match(await until(quiet, 'waiting'), { code: 1000, reason: 'idle' })
  await until(quiet, 'open')
  const limited = await startCollecting(t, optionsOf('docs/security.md'))
  const fast = connect(t, limited.url)
  await until(fast, 'open')
  for (let n = 0; n < 1000; n++) fast.send({ event: 'reading', n })
  t.match(await until(fast, 'waiting'), { code: 1008, reason: 'rate limit' })
  t.match(await fast.request({ event: 'ask', n: 1 }), { event: 'answer' })
})

void t.test('how fast a queue leaves is an option', async (t) => {
  const server = await startScripted(t)
  const since = performance.now()
  const spread = connect(t, server.url, { queue: { messagesPerSecond: 100 } })
  const atOnce = connect(t, server.url, { queue: { messagesPerSecond: Infinity } })
  for (const client of [spread, atOnce]) {
    for (let n = 0; n < 150; n++) client.send({ event: 'n', n })
  }
  await until(atOnce, 'open')
  t.equal(atOnce.send({ event: 'n' }), 'sent')
  await until(spread, 'open')
  t.equal(spread.send({ event: 'n' }), 'queued')
  await spread.request({ event: 'ask' }, { timeoutMs: 60_000 })
  t.ok(performance.now() - since > 900, 'half a second of messages leaves at once')
})

void t.test('a queue goes on although timers are late, as in a hidden page', async (t) => {
  const server = await startScripted(t, ({ socket }) => {
    const timer = setInterval(() => socket.send('{}'), 10)
    socket.on('close', () => clearInterval(timer))
  })
  const { setTimeout } = globalThis
  setGlobal(t, 'setTimeout', (call: () => void) => setTimeout(call, 60_000))
  const client = connect(t, server.url)
  for (let n = 0; n < 40; n++) client.send({ event: 'n', n })
  await untilTrue(() => server.received.length === 40)
})

void t.test('a queue waits for the next connection while its own is closing', async (t) => {
  const server = await startScripted(t, ({ socket, index }) => {
    if (index > 0) return
    socket.once('message', () => {
      socket.close(1012)
      // The client is closing until the server reads its close frame.
      socket.pause()
    })
  })
  let last: WebSocket | undefined
  const written: unknown[] = []
  class WatchedSocket extends WebSocket {
    constructor (url: string) {
      super(url)
      last = this
    }

    override send (data: string): void {
      written.push((JSON.parse(data) as Message).n)
      super.send(data)
    }
  }
  const client = connect(t, server.url, {
    WebSocket: WatchedSocket as WebSocketConstructor, queue: { messagesPerSecond: 100 }
  })
  for (let n = 0; n < 100; n++) client.send({ event: 'n', n })
  await untilTrue(() => last?.readyState === WebSocket.CLOSING)
  for (let n = 100; n < 150; n++) t.equal(client.send({ event: 'n', n }), 'queued')
  for (const socket of server.sockets) socket.resume()
  await until(client, 'waiting')
  await client.request({ event: 'ask', n: 150 })
  t.strictSame(written, Array.from({ length: 151 }, (_, n) => n))
})

void t.test('the late timers of a hidden page in Safari end no healthy connection', async (t) => {
  const server = await startScripted(t)
  const clocks = [moveClock(t), moveClock(t, performance)]
  const pass = (ms: number): void => { for (const move of clocks) move(ms) }
  const { setTimeout } = globalThis
  const setDocument = setGlobal(t, 'document', undefined)
  t.teardown(() => { Object.assign(globalThis, { setTimeout }) })
  // The timer after which the client looks at its connection.
  let look = (): void => {}
  globalThis.setTimeout = ((call: () => void, ms?: number, ...rest: []) => {
    if (ms === 10_000 || ms === 30_000) look = call
    return setTimeout(call, ms, ...rest)
  }) as typeof setTimeout
  const ping = { message: () => ({ event: 'ask' }), intervalMs: 10_000 }
  const ask = { timeoutMs: 9000 }
  for (const [name, options, hears, hidden, status] of [
    ['it pings', { ping }, false, false, 'open'],
    ['it hears messages', {}, true, false, 'open'],
    ['its page is hidden', {}, false, true, 'open'],
    ['nothing speaks for the connection', {}, false, false, 'waiting']
  ] as const) {
    const client = connect(t, server.url, options)
    await until(client, 'open')
    setDocument({ hidden })
    for (let looks = 0; looks < 3 && client.getSnapshot().status === 'open'; looks++) {
      pass(80_000)
      if (hears) await client.request({ event: 'ask' }, ask)
      pass(80_000)
      look()
      if (options.ping) await client.request({ event: 'ask' }, ask)
    }
    t.equal(client.getSnapshot().status, status, name)
    client.close()
  }
})

void t.test('a client that was lost before a night of sleep comes back', async (t) => {
  const probe = await startScripted(t)
  const { url, port } = probe
  const client = connect(t, url)
  await until(client, 'open')
  const pass = moveClock(t)
  await probe.stop()
  await until(client, 'waiting')
  pass(8 * 3_600_000)
  // The network needs a moment after the sleep.
  for (let failures = 0; failures < 3; failures++) {
    await until(client, 'connecting')
    t.match(await until(client, 'waiting'), { code: 1006 })
  }
  await startScripted(t, undefined, undefined, port)
  await until(client, 'open')
})

void t.test('a page that is opened without a network does not give up', async (t) => {
  const setNavigator = setGlobal(t, 'navigator', { onLine: false })
  const server = await startScripted(t, undefined, (socket) => { socket.destroy(); return true })
  const clients = [{}, { giveUp: { attempts: 1 } }, { giveUp: () => true }].map((options) =>
    connect(t, server.url, { ...options, maxWaitMs: 2 }))
  while (server.upgrades < 60) await new Promise(setImmediate)
  for (const client of clients) t.not(client.getSnapshot().status, 'closed')
  setNavigator({ onLine: true })
  for (const client of clients) {
    t.match(await until(client, 'closed'), { reason: /^gave up after (1|10) attempts/ })
  }
})

/** A proxy that reads from both ends at this speed. */
async function startSlowProxy (t: Teardown, port: number, bytesPerMs: number): Promise<string> {
  const server = createServer({ highWaterMark: 65_536 }, (client) => {
    const target = connectTcp(port, '127.0.0.1')
    for (const [from, to] of [[client, target], [target, client]] as const) {
      from.on('data', (bytes) => {
        to.write(bytes)
        from.pause()
        setTimeout(() => from.resume(), bytes.length / bytesPerMs)
      })
    }
    for (const socket of [client, target]) {
      socket.on('error', () => {}).on('close', () => { client.destroy(); target.destroy() })
    }
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close())
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}/`
}

void t.test('a ping behind an upload is not missed', async (t) => {
  const server = await startScripted(t)
  const url = await startSlowProxy(t, server.port, 5000)
  const client = connect(t, url, {
    ping: { message: () => ({ event: 'ask' }), intervalMs: 100, timeoutMs: 300 }
  })
  await until(client, 'open')
  // 6 MB at 5 MB a second
  for (let n = 0; n < 6; n++) client.send({ event: 'n', n, text: 'x'.repeat(1_000_000) })
  await client.request({ event: 'ask', n: 6 }, { timeoutMs: 60_000 })
  t.equal(server.upgrades, 1)
})

void t.test('a message arrives that takes longer than a ping waits for its answer', async (t) => {
  const server = await startScripted(t, ({ socket }) =>
    socket.send(JSON.stringify({ event: 'snapshot', text: 'x'.repeat(2_000_000) })))
  const url = await startSlowProxy(t, server.port, 5000)
  const ping = { message: () => ({ event: 'ask' }), intervalMs: 50, timeoutMs: 50 }
  const client = connect(t, url, { ping })
  const snapshot = defer<Message>('snapshot')
  client.on('snapshot', snapshot.resolve)
  await snapshot.promise
  t.ok(server.upgrades > 1)
})

void t.test('the answer to a request that arrived while the client was busy counts', async (t) => {
  const server = await startScripted(t, ({ socket }) => {
    // The answer has left. The timer of the request is due before the client reads it.
    socket.on('message', () => {
      for (const since = performance.now(); performance.now() - since < 1100;);
    })
  })
  const client = connect(t, server.url)
  await until(client, 'open')
  t.match(await client.request({ event: 'ask' }, { timeoutMs: 1000 }), { event: 'answer' })
})

void t.test('the answer to a ping that arrived while the client was busy counts', async (t) => {
  const server = await startScripted(t)
  const pinged = defer<void>('ping')
  const client: TestClient = connect(t, server.url, {
    ping: {
      message () {
        // The timer for the answer is due before the answer is read.
        setTimeout(() => {
          for (const since = performance.now(); performance.now() - since < 400;);
          pinged.resolve()
        }, 50)
        return { event: 'ask' }
      },
      intervalMs: 20,
      timeoutMs: 51
    }
  })
  await until(client, 'open')
  await pinged.promise
  await client.request({ event: 'ask' })
  t.equal(server.upgrades, 1)
})
