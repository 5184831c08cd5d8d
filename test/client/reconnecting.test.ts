import { getEventListeners } from 'node:events'
import t from 'tap'
import { WebSocket } from 'ws'
import type { ClientState, Failure, WebSocketConstructor } from '../../src/client/index.ts'
import { connect, defer, moveClock, startScripted, until } from './helpers.ts'

void t.test('states come in order, and each is one object until the next', async (t) => {
  const server = await startScripted(t, ({ socket, index }) => {
    if (index === 0) setImmediate(() => socket.close(1011, 'oops'))
  })
  const client = connect(t, server.url)
  const states: ClientState[] = []
  const unsubscribe = client.subscribe((state) => {
    t.equal(state, client.getSnapshot())
    states.push(state)
  })
  t.strictSame(states, [{ status: 'connecting', attempt: 1 }], 'a subscriber is called at once')
  t.equal(client.getSnapshot(), client.getSnapshot())
  const before = Date.now()
  const waiting = await until(client, 'waiting')
  t.match(waiting, { code: 1011, reason: 'oops' })
  t.ok(waiting.until >= before && waiting.until <= Date.now() + 20)
  await until(client, 'open')
  client.close(4001, 'enough')
  t.strictSame(client.getSnapshot(), { status: 'closed', code: 4001, reason: 'enough' })
  client.close(4002)
  t.equal(states.map(({ status }) => status).join(' '),
    'connecting open waiting connecting open closed')
  t.match(states[3], { attempt: 2 })
  unsubscribe()
  const [socket] = [...server.sockets]
  const code = await new Promise((resolve) => socket?.on('close', resolve) ?? resolve(4001))
  t.equal(code, 4001)
})

void t.test('the close code or shouldReconnect decides whether to try again', async (t) => {
  const ends = { 1000: 0, 1008: 0, 4000: 0, 4999: 0, 1001: 1, 1011: 1, 1012: 1, 1013: 1, 3000: 1 }
  for (const [code, again] of Object.entries(ends)) {
    const end = { code: Number(code), reason: 'why' }
    const server = await startScripted(t, ({ socket }) => socket.close(end.code, end.reason))
    const client = connect(t, server.url)
    t.match(await until(client, again ? 'waiting' : 'closed'), end, code)
    client.close()
    const other = connect(t, server.url, {
      shouldReconnect: (given) => { t.match(given, end); return !again }
    })
    await until(other, again ? 'closed' : 'waiting')
    // It would ask again after the test.
    other.close()
  }
})

void t.test('a client that was never open gives up after ten attempts', async (t) => {
  const server = await startScripted(t, () => {}, (socket) => {
    // Not 401: Node 24 asks a second time by itself.
    socket.end('HTTP/1.1 403 Forbidden\r\n\r\n')
    return true
  })
  const client = connect(t, server.url, { firstWaitMs: 1, maxWaitMs: 2 })
  const end = { code: 1006, reason: 'gave up after 10 attempts: failed' }
  t.match(await until(client, 'closed'), end)
  t.equal(server.upgrades, 10)
})

void t.test('a client that was open gives up after an hour', async (t) => {
  const server = await startScripted(t, ({ socket }) => socket.close(1011), (socket, index) => {
    if (index > 0) socket.destroy()
    return index > 0
  })
  const pass = moveClock(t)
  const client = connect(t, server.url, { firstWaitMs: 1, maxWaitMs: 2 })
  await until(client, 'open')
  while (server.upgrades < 40) await new Promise(setImmediate)
  t.not(client.getSnapshot().status, 'closed')
  // Each attempt takes half a minute from now on.
  const before = server.upgrades
  client.subscribe(({ status }) => { if (status === 'connecting') pass(30_000) })
  t.match(await until(client, 'closed'), { reason: /^gave up after \d+ attempts/ })
  t.ok(server.upgrades - before >= 119)
})

void t.test('when to give up is an option: a number, a time, a function', async (t) => {
  const failures: Failure[] = []
  const cases = [
    [{ attempts: 3 }, 3],
    [{ afterMs: 0 }, 1],
    [(failure: Failure) => { failures.push(failure); return failure.attempts === 2 }, 2]
  ] as const
  for (const [giveUp, attempts] of cases) {
    const server = await startScripted(t, () => {}, (socket) => { socket.destroy(); return true })
    await until(connect(t, server.url, { giveUp }), 'closed')
    t.equal(server.upgrades, attempts)
  }
  t.match(failures, [
    { attempts: 1, elapsedMs: 0, opened: false, code: 1006 },
    { attempts: 2, elapsedMs: Number, opened: false, code: 1006 }
  ])
  const failing = connect(t, () => { throw new Error('no ticket') }, { giveUp: { attempts: 1 } })
  t.match(await until(failing, 'closed'), { reason: 'gave up after 1 attempts: failed' })
})

void t.test('a url function is called for each attempt, and may fail or hang', async (t) => {
  const server = await startScripted(t, ({ socket, index }) => {
    if (index === 0) socket.close(1011)
  })
  const signals: AbortSignal[] = []
  const client = connect(t, async ({ signal }) => {
    signals.push(signal)
    if (signals.length === 1) throw new Error('no token')
    if (signals.length === 2) return new Promise<string>(() => {})
    return `${server.url}?token=${signals.length}`
  }, { connectTimeoutMs: 1500 })
  t.strictSame(signals, [], 'not called in the turn of connect')
  t.match(await until(client, 'waiting'), { code: 1006, error: { message: 'no token' } })
  await until(client, 'connecting')
  t.match(await until(client, 'waiting'), { code: 1006, reason: 'timeout' })
  t.ok(signals[1]?.aborted)
  await until(client, 'open')
  await until(client, 'waiting')
  await until(client, 'open')
  t.equal(signals.length, 4)
  client.close()
  const sync = connect(t, () => { throw new Error('at once') })
  t.match(await until(sync, 'waiting'), { error: { message: 'at once' } })
  const late = defer<string>('url')
  const closed = connect(t, () => late.promise)
  await new Promise(setImmediate)
  closed.close()
  late.resolve(server.url)
  await new Promise(setImmediate)
  t.equal(server.upgrades, 2, 'an address that comes after the end is not used')
})

void t.test('an aborted signal closes the client, and no listener is left behind', async (t) => {
  const server = await startScripted(t)
  const abort = new AbortController()
  const { signal } = abort
  const clients = [
    connect(t, server.url, { signal }),
    connect(t, 'ws://127.0.0.1:1', { signal, maxWaitMs: 10_000, firstWaitMs: 10_000 })
  ] as const
  await until(clients[0], 'open')
  await until(clients[1], 'waiting')
  abort.abort()
  for (const client of clients) {
    t.match(client.getSnapshot(), { status: 'closed', code: 1000, reason: 'aborted' })
  }
  t.match(connect(t, server.url, { signal }).getSnapshot(), { status: 'closed' })
  t.equal(server.upgrades, 1)

  const long = new AbortController()
  const client = connect(t, server.url, { signal: long.signal })
  await client.request({ event: 'ask' }, { signal: long.signal })
  t.equal(getEventListeners(long.signal, 'abort').length, 1)
  client.close()
  t.equal(getEventListeners(long.signal, 'abort').length, 0)
})

void t.test('after a sleep of the computer the connection is replaced at once', async (t) => {
  const server = await startScripted(t, ({ socket, index }) => {
    if (index === 0) socket.on('message', () => socket.send('{}'))
  })
  const pass = moveClock(t)
  const client = connect(t, server.url, {
    ping: { message: () => ({ event: 'ping' }), intervalMs: 40, timeoutMs: 100 }
  })
  await until(client, 'open')
  pass(130_000)
  t.match(await until(client, 'waiting'), { code: 1006, reason: 'asleep' })
  await until(client, 'open')
  // The server does not answer on the second connection. A timer that is a little late extends the
  // time for an answer, in steps of 100 ms.
  const since = performance.now()
  const step = setInterval(() => { if (performance.now() - since < 400) pass(3000) }, 10)
  t.teardown(() => clearInterval(step))
  t.match(await until(client, 'waiting'), { reason: 'no answer' })
  t.ok(performance.now() - since > 400)
})

void t.test('a connection that ends soon counts as a failure, a long one does not', async (t) => {
  const server = await startScripted(t, ({ socket }) =>
    socket.on('message', () => socket.close(1011)))
  const pass = moveClock(t)
  const client = connect(t, server.url)
  const attempts: number[] = []
  client.subscribe((state) => {
    if (state.status === 'connecting') attempts.push(state.attempt)
  })
  for (const lasts of [0, 0, 6000, 0]) {
    await until(client, 'open')
    pass(lasts)
    client.send({ event: 'x' })
    await until(client, 'waiting')
  }
  await until(client, 'open')
  t.strictSame(attempts, [1, 2, 3, 2, 3])
})

void t.test('a socket that opens after it was closed is closed again', async (t) => {
  /** React Native on Android cannot close a socket that connects. */
  class AndroidSocket extends WebSocket {
    override close (code?: number, reason?: string): void {
      if (this.readyState !== WebSocket.CONNECTING) super.close(code, reason)
    }
  }
  const closed = defer<number>('end of the connection')
  const server = await startScripted(t, ({ socket }) => socket.on('close', closed.resolve), () => {
    client.close()
    return false
  })
  const client = connect(t, server.url, { WebSocket: AndroidSocket as WebSocketConstructor })
  await closed.promise
  t.equal(server.upgrades, 1)
})
