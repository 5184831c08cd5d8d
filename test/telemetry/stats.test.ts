import { duplexPair, type Duplex } from 'node:stream'
import { setImmediate as nextTurn, setTimeout as wait } from 'node:timers/promises'
import t from 'tap'
import { CallbackMeter } from '../../src/server/telemetry/callback-meter.ts'
import { readPage } from '../docs/pages.ts'
import { connect } from '../helpers/client.ts'
import { connectRaw, handshake } from '../helpers/raw.ts'
import { startRoute, startServer, type TestServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

type Stats = ReturnType<TestServer['app']['websock']['stats']>

/** Returns functions that read the counts, and wait for them. */
function read ({ app }: TestServer) {
  const stats = (): Stats => app.websock.stats()
  const route = (path = '/'): Partial<Stats['routes'][string]> => stats().routes[path] ?? {}
  return {
    stats,
    route,
    untilEnded: () => until(() => app.websock.connections.size === 0 &&
      Object.values(stats().routes).every(({ connections }) => connections.closing === 0), 'no end')
  }
}

const none = { opening: 0, open: 0, closing: 0 }

void t.test('codes of RFC 6455 are counted, however many others peers choose', async (t) => {
  const server = await startRoute(t, {})
  for (const code of [...Array.from({ length: 70 }, (_, i) => 3000 + i), 1000, 1001, 1000]) {
    const client = await connect(t, server.url('/'))
    client.close(code)
    await client.closed
  }
  const { route, untilEnded } = read(server)
  await untilEnded()
  t.match({ ...route().closed?.remote }, { 1000: 2, 1001: 1, 3000: 1, 3063: 1, other: 6 })
})

void t.test('counts connections in an async init, and not those whose init fails', async (t) => {
  let go = (): void => {}
  const server = await startServer(t, (app) => {
    app.get('/slow', {
      websocketHandler: { init: async () => new Promise<void>((resolve) => { go = resolve }) }
    })
    app.get('/broken', { websocketHandler: { init () { throw new Error('no') } } })
  })
  const { route, untilEnded } = read(server)
  const client = await connect(t, server.url('/slow'))
  await until(() => route('/slow').callbacks?.init?.calls === 1, 'no init')
  t.strictSame(route('/slow').connections, { ...none, opening: 1 })
  go()
  await until(() => route('/slow').connections?.open === 1, 'not open')
  client.close()
  await client.closed
  const leaving = await connect(t, server.url('/slow'))
  leaving.close()
  await leaving.closed
  go()
  await untilEnded()
  t.strictSame(route('/slow').connections, none)
  t.strictSame(await (await connect(t, server.url('/broken'))).closed, { code: 1011, reason: '' })
  await untilEnded()
  t.match(route('/broken'), {
    connections: none,
    closed: { error: { 1011: 1 } },
    callbacks: { init: { calls: 1, failures: 1 } }
  })
})

void t.test('lists held readers, long mailboxes and slow peers until they end', async (t) => {
  let release = (): void => {}
  const server = await startServer(t, (app) => {
    app.get('/held', {
      websocketOptions: { maxMailboxLength: 20 },
      websocketHandler: {
        handleIn: async () => new Promise<void>((resolve) => { release = resolve })
      }
    })
    app.get('/slow', {
      websocketOptions: { slowPeer: 'drop', maxBufferedBytes: 100_000 },
      websocketHandler: { handleIn: (_message, _state, ws) => ws.push('x'.repeat(10_000_000)) }
    })
  })
  const { stats, route } = read(server)
  const reaches = (name: 'heldReaders' | 'longMailboxes' | 'slowPeers', count: number) =>
    until(() => stats()[name].count === count, `${count} ${name}`)
  const held = await connect(t, server.url('/held'))
  const hold = async (): Promise<void> => {
    for (let n = 0; n < 40; n++) held.send(`${n}`)
    await reaches('heldReaders', 1)
  }
  await hold()
  const { heldReaders, longMailboxes } = stats()
  t.match(heldReaders.first, [{ id: /\./, route: '/held', ms: Number, letters: Number }])
  t.equal(longMailboxes.count, 1)
  t.ok((longMailboxes.first[0]?.letters ?? 0) >= 20)
  t.equal(route('/held').readingPaused, 1)
  for (let n = 0; n < 40; n++) {
    release()
    await wait(0)
  }
  await reaches('longMailboxes', 0)
  t.equal(stats().heldReaders.count, 0)
  await hold()
  for (const { ref } of server.app.websock.connections) ref.close()
  await held.closed
  t.equal(stats().heldReaders.count, 0, 'a connection that has ended is not listed')
  for (const end of ['resume', 'terminate'] as const) {
    const slow = await connect(t, server.url('/slow'))
    slow.socket.pause()
    for (let n = 0; n < 3; n++) slow.send('more')
    await reaches('slowPeers', 1)
    await until(() => (route('/slow').messagesDropped ?? 0) > 0, 'no drop')
    t.match(stats().slowPeers.first, [{ route: '/slow' }])
    t.ok((stats().slowPeers.first[0]?.bufferedBytes ?? 0) > 100_000)
    slow.socket[end]()
    await reaches('slowPeers', 0)
  }
  t.equal(route('/slow').slowPeers, 2)
})

void t.test('takes no longer with 10 000 connections', { timeout: 240_000 }, async (t) => {
  const server = await startRoute(t, {
    init (_args, ws) {
      ws.subscribe('all')
      // 1 000 held readers, many more than are listed.
      if (stats().heldReaders.count < 1000) ws.pause()
    }
  })
  const { stats, route } = read(server)
  const streams: Duplex[] = []
  t.teardown(() => { for (const stream of streams) stream.destroy() })
  /** The time that this process computes for 1 000 calls, in ms. */
  const measure = (): number => {
    const before = process.cpuUsage()
    for (let n = 0; n < 1000; n++) stats()
    const { user, system } = process.cpuUsage(before)
    return (user + system) / 1000
  }
  // In-process streams, because a process may not be allowed so many sockets.
  for (let n = 0; n < 10_000; n++) {
    const [client, socket] = duplexPair()
    server.app.server.emit('connection', socket)
    client.on('error', () => {}).resume()
    client.write(handshake('/'))
    streams.push(socket)
    if (n % 100 === 0) await nextTurn()
  }
  await until(() => route().connections?.open === 10_000, 'not all are open')
  const { heldReaders, subscriptions } = stats()
  t.strictSame([heldReaders.count, heldReaders.first.length, subscriptions], [1000, 10, 10_000])
  const ms = Math.min(measure(), measure(), measure())
  t.ok(ms < 1000, `${ms} ms for 1 000 calls: less than 1 ms each`)
})

void t.test('counts timeouts by kind, and dropped infos', async (t) => {
  const server = await startServer(t, (app) => {
    app.get('/idle', { websocketOptions: { idleTimeoutMs: 20 }, websocketHandler: {} })
    app.get('/dead', {
      websocketOptions: { heartbeatIntervalMs: 20, heartbeatTimeoutMs: 20 },
      websocketHandler: {}
    })
    app.get('/init', {
      websocketOptions: { initTimeoutMs: 20, terminateTimeoutMs: 20 },
      websocketHandler: { init: async () => new Promise<void>(() => {}) }
    })
    app.get('/close', {
      websocketOptions: { closeTimeoutMs: 500 },
      websocketHandler: { init: (_args, ws) => ws.stop() }
    })
    app.get('/infos', {
      websocketOptions: { maxMailboxInfos: 2, infoOverflow: 'drop' },
      websocketHandler: {
        init (_args, ws) { for (let n = 0; n < 5; n++) ws.post(n) },
        handleInfo: (info, _state, ws) => ws.push(String(info))
      }
    })
  })
  const { route, untilEnded } = read(server)
  for (const path of ['/idle', '/init', '/close']) await (await connect(t, server.url(path))).closed
  // Neither answers a ping nor a close frame.
  for (const path of ['/dead', '/close']) (await connectRaw(t, server.port)).write(handshake(path))
  await until(() => route('/dead').closed?.timeout !== undefined, 'not dead')
  await untilEnded()
  const timeouts = { dead: 0, idle: 0, callback: 0, close: 0 }
  t.strictSame(route('/idle').timeouts, { ...timeouts, idle: 1 })
  t.strictSame(route('/dead').timeouts, { ...timeouts, dead: 1 })
  // `initTimeoutMs`, then `terminateTimeoutMs` for the running init.
  t.strictSame(route('/init').timeouts, { ...timeouts, callback: 2 })
  t.strictSame(route('/close').timeouts, { ...timeouts, close: 1 }, 'not the client that answered')
  const infos = await connect(t, server.url('/infos'))
  t.strictSame([await infos.next(), await infos.next()], ['0', '1'])
  t.equal(route('/infos').infosDropped, 3)
})

void t.test('the time of callbacks is whole, also when most of them are not timed', async (t) => {
  let now = 1
  t.intercept(performance, 'now', { value: () => now })
  const meter = new CallbackMeter()
  for (let call = 0; call < 25_700; call++) {
    if (call % 257 === 0) now += 1000
    const startedAt = meter.started()
    now++
    meter.ended(startedAt)
  }
  t.ok(Math.abs(meter.ms / meter.calls - 1) < 0.01, `${meter.ms} ms for as many calls`)
})

void t.test('broadcasts are counted for each connection that they are sent to', async (t) => {
  const server = await startRoute(t, { init: (_args, ws) => { ws.subscribe('all') } })
  const { stats, route } = read(server)
  const clients = await Promise.all([1, 2, 3].map(() => connect(t, server.url('/'))))
  for (const message of ['one', 'two']) server.app.websock.broadcast('all', message)
  for (const client of clients) t.strictSame([await client.next(), await client.next()], ['one', 'two'])
  t.match(route(), { messagesSent: 6, bytesSent: 6 * 5 })
  t.match(stats(), { topics: 1, subscriptions: 3, presence: { here: 0, nodes: 1 } })
})

void t.test('docs/observing.md has each field', async (t) => {
  const { stats, route } = read(await startRoute(t, {}))
  const table = /^## Counts[^]*?^## Metrics/m.exec(readPage('docs/observing.md'))?.[0] ?? ''
  const fields = [...Object.keys(stats()), ...Object.keys(route())]
  t.ok(fields.length > 20)
  t.strictSame(fields.filter((name) => !new RegExp(`\`[^\`]*\\b${name}\\b[^\`]*\``).test(table)), [])
})
