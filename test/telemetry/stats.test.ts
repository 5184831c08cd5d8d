import t from 'tap'
import { CallbackMeter } from '../../src/server/telemetry/callback-meter.ts'
import { connect } from '../helpers/client.ts'
import { test } from '../helpers/frozen-clock.ts'
import { readPage } from '../helpers/manual/pages.ts'
import { openRaw } from '../helpers/raw.ts'
import { startRoute, startServer, type Teardown, type TestServer } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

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

void t.test('limits the number of distinct close codes, except those of RFC 6455', async (t) => {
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

void t.test('counts a connection as opening until its async init returns', async (t) => {
  let go = (): void => {}
  const server = await startServer(t, (app) => {
    app.get('/slow', {
      websocketHandler: { init: async () => new Promise<void>((resolve) => { go = resolve }) }
    })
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
})

void t.test('counts a failing init as a callback failure and an error close', async (t) => {
  const server = await startServer(t, (app) => {
    app.get('/broken', { websocketHandler: { init () { throw new Error('no') } } })
  })
  const { route, untilEnded } = read(server)
  t.strictSame(await (await connect(t, server.url('/broken'))).closed, { code: 1011, reason: '' })
  await untilEnded()
  t.match(route('/broken'), {
    connections: none,
    closed: { error: { 1011: 1 } },
    callbacks: { init: { calls: 1, failures: 1 } }
  })
})

/** Starts a route whose `handleIn` blocks, and sends more messages than its mailbox holds. */
async function fillMailbox (t: Teardown) {
  const { opened, open: unblock } = gate()
  const server = await startRoute(t, { handleIn: () => opened }, { maxMailboxLength: 20 })
  t.teardown(unblock)
  const { stats, route } = read(server)
  const client = await connect(t, server.url('/'))
  for (let n = 0; n < 40; n++) client.send(`${n}`)
  await until(() => stats().heldReaders.count === 1)
  return { server, client, stats, route, unblock }
}

void t.test('lists a paused reader and its long mailbox until the mailbox drains', async (t) => {
  const { stats, route, unblock } = await fillMailbox(t)
  const { heldReaders, longMailboxes } = stats()
  t.match(heldReaders.first, [{ id: /\./, route: '/', ms: Number, letters: Number }])
  t.equal(longMailboxes.count, 1)
  t.ok((longMailboxes.first[0]?.letters ?? 0) >= 20)
  t.equal(route().readingPaused, 1)
  unblock()
  await until(() => stats().longMailboxes.count === 0)
  t.equal(stats().heldReaders.count, 0)
})

void t.test('does not list a paused reader after it has closed', async (t) => {
  const { server, client, stats } = await fillMailbox(t)
  for (const { ref } of server.app.websock.connections) ref.close()
  await client.closed
  t.equal(stats().heldReaders.count, 0)
})

for (const action of ['resume', 'terminate'] as const) {
  void t.test(`lists a slow client until it calls ${action}()`, async (t) => {
    const server = await startRoute(t, {
      handleIn: (_message, _state, ws) => ws.push('x'.repeat(10_000_000))
    }, { slowPeer: 'drop', maxBufferedBytes: 100_000 })
    const { stats, route } = read(server)
    const client = await connect(t, server.url('/'))
    client.socket.pause()
    for (let n = 0; n < 3; n++) client.send('more')
    await until(() => stats().slowPeers.count === 1 && (route().messagesDropped ?? 0) > 0)
    t.match(stats().slowPeers.first, [{ route: '/' }])
    t.ok((stats().slowPeers.first[0]?.bufferedBytes ?? 0) > 100_000)
    client.socket[action]()
    await until(() => stats().slowPeers.count === 0)
    t.equal(route().slowPeers, 1)
  })
}

test('counts timeouts by kind', async (t, clock) => {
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
  })
  const { route, untilEnded } = read(server)
  for (const path of ['/idle', '/init', '/close']) {
    await clock.runUntilSettled((await connect(t, server.url(path))).closed)
  }
  // Neither answers a ping nor a close frame.
  for (const path of ['/dead', '/close']) await openRaw(t, server.port, { path })
  await clock.advance(500)
  await until(() => route('/dead').closed?.timeout !== undefined, 'not dead')
  await untilEnded()
  const timeouts = { dead: 0, idle: 0, callback: 0, close: 0 }
  t.strictSame(route('/idle').timeouts, { ...timeouts, idle: 1 })
  t.strictSame(route('/dead').timeouts, { ...timeouts, dead: 1 })
  // `initTimeoutMs`, then `terminateTimeoutMs` for the running init.
  t.strictSame(route('/init').timeouts, { ...timeouts, callback: 2 })
  t.strictSame(route('/close').timeouts, { ...timeouts, close: 1 }, 'not the client that answered')
})

void t.test('counts dropped infos', async (t) => {
  const server = await startRoute(t, {
    init (_args, ws) {
      for (let n = 0; n < 5; n++) ws.post(n)
    },
    handleInfo: (info, _state, ws) => ws.push(String(info))
  }, { maxMailboxInfos: 2, infoOverflow: 'drop' })
  const client = await connect(t, server.url('/'))
  t.strictSame([await client.next(), await client.next()], ['0', '1'])
  t.equal(read(server).route().infosDropped, 3)
})

void t.test('sampling estimates the total callback time within 1%', async (t) => {
  let now = 1
  // Not `t.intercept`, which records a stack trace for each of the many calls.
  performance.now = () => now
  t.teardown(() => Reflect.deleteProperty(performance, 'now'))
  const meter = new CallbackMeter()
  for (let call = 0; call < 25_700; call++) {
    if (call % 257 === 0) now += 1000
    const startedAt = meter.started()
    now++
    meter.ended(startedAt)
  }
  t.ok(Math.abs(meter.ms / meter.calls - 1) < 0.01, `${meter.ms} ms for as many calls`)
})

void t.test('counts a broadcast once per recipient', async (t) => {
  const server = await startRoute(t, { init: (_args, ws) => { ws.subscribe('all') } })
  const { stats, route } = read(server)
  const clients = await Promise.all([1, 2, 3].map(() => connect(t, server.url('/'))))
  for (const message of ['one', 'two']) server.app.websock.broadcast('all', message)
  for (const client of clients) {
    t.strictSame([await client.next(), await client.next()], ['one', 'two'])
  }
  t.match(route(), { messagesSent: 6, bytesSent: 6 * 5 })
  t.match(stats(), { topics: 1, subscriptions: 3, presence: { here: 0, nodes: 1 } })
})

void t.test('docs/reference/metrics.md has each field', async (t) => {
  const { stats, route } = read(await startRoute(t, {}))
  const page = readPage('docs/reference/metrics.md')
  const table = /^## Stats[^]*?^## /m.exec(page)?.[0] ?? ''
  const fields = [...Object.keys(stats()), ...Object.keys(route())]
  t.ok(fields.length > 20)
  const isDocumented = (name: string): boolean =>
    new RegExp(`\`[^\`]*\\b${name}\\b[^\`]*\``).test(table)
  t.strictSame(fields.filter((name) => !isDocumented(name)), [])
})
