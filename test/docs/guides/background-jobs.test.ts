// Runs the routes of the guide on background jobs.
import { once } from 'node:events'
import type { Test } from 'tap'
import websock, { type WebsocketOptions } from '../../../src/index.ts'
import { closeCodeOf, connect } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { runBlockWithImports, runCode } from '../../helpers/manual/run-block.ts'
import { buildApp, listen, startRoute, startServer, type Handler } from '../../helpers/server.ts'
import { pass } from '../../helpers/shutdown.ts'
import { testOnBothSockets, type Listen } from '../../helpers/sockets.ts'
import { untilStalled } from '../../helpers/stalled-client.ts'
import { gate, turns, until } from '../../helpers/until.ts'
import { delay, loadHandler, PAGE, TIMERS } from './background-jobs.ts'

async function startExample (t: Test, path: string, scope: object = {}) {
  const addRoute = (app: object) => runBlockWithImports(PAGE, path, { app, ...scope }, TIMERS)
  const server = await startServer(t, addRoute, {
    websock: { heartbeatIntervalMs: 0 }
  })
  const stats = () => server.app.websock.stats().routes[path]
  return { ...server, stats, client: await connect(t, server.url(path)) }
}

test('each message resets the timeout', async (t, clock) => {
  const { client, stats } = await startExample(t, '/support')
  for (const count of [1, 2]) {
    await clock.advance(59_000)
    client.send('hello')
    await until(() => stats()?.messagesReceived === count)
  }
  await clock.advance(59_000)
  t.equal(stats()?.messagesSent, 0)
  await clock.advance(1000)
  t.equal(await client.next(), 'Are you still there?')
  await clock.advance(120_000)
  t.equal(stats()?.messagesSent, 1)
})

test('a timer that fired before it was cancelled does not ask', async (t, clock) => {
  const printed = await loadHandler('/support')
  const busy = gate()
  const calls: string[] = []
  const websocketHandler: Handler = {
    ...printed,
    async handleIn (...args) {
      calls.push('handleIn')
      await busy.opened
      return printed.handleIn!(...args)
    },
    handleInfo (...args) {
      calls.push('handleInfo')
      return printed.handleInfo!(...args)
    }
  }
  const { app, url } = await startServer(t, (app) => { app.get('/', { websocketHandler }) }, {
    websock: { heartbeatIntervalMs: 0 }
  })
  const client = await connect(t, url('/'))
  client.send('hello')
  await until(() => calls.includes('handleIn'))
  await clock.advance(60_000)
  busy.open()
  await turns()
  await clock.advance(59_000)
  t.strictSame(calls, ['handleIn'])
  t.equal(app.websock.stats().routes['/']?.messagesSent, 0)
  await clock.advance(1000)
  t.equal(await client.next(), 'Are you still there?')
})

test('the timeout does not delay a shutdown', async (t, clock) => {
  const { app, client, logs } = await startExample(t, '/support')
  const closed = app.close()
  t.equal((await client.closed).code, 1012)
  await clock.runUntilSettled(closed)
  t.strictSame([client.received, logs], [[], []])
})

/** Each fetch takes a second. */
async function startNews (t: Test, read = (): string => 'news') {
  const signals: AbortSignal[] = []
  async function fetch (_url: string, { signal }: { signal: AbortSignal }): Promise<object> {
    signals.push(signal)
    await delay(1000, undefined, { signal })
    return { text: async () => read() }
  }
  return { ...await startExample(t, '/news', { fetch }), signals }
}

test('the task polls until its client leaves, and logs nothing', async (t, clock) => {
  const { client, signals, logs } = await startNews(t)
  for (const ms of [1000, 6000]) {
    await clock.advance(ms)
    t.equal(await client.next(), 'news')
  }
  await clock.advance(5500)
  client.socket.terminate()
  await until(() => signals[2]?.aborted === true)
  await clock.advance(60_000)
  t.strictSame([signals.length, logs], [3, []])
})

test('a failed poll is logged, and closes the connection with 1011', async (t, clock) => {
  const { client, logs } = await startNews(t, () => { throw new Error('unavailable') })
  await clock.advance(1000)
  t.equal((await client.closed).code, 1011)
  t.strictSame(logs.map(({ err }) => err?.message), ['unavailable'])
})

test('a shutdown ends the polling after one second', async (t, clock) => {
  const { app, client, logs } = await startNews(t)
  const closed = app.close()
  await turns()
  await pass(clock, 1100)
  t.equal((await client.closed).code, 1012)
  await clock.runUntilSettled(closed)
  t.strictSame(logs, [])
})

// Runs the line with which the guide on background jobs ends a task that closes its connection.

// It checks the signal, because a close drops the messages that a shutdown or a disconnect would
// still handle.
const LAST_LINE = /end the task with `(.+?)`/.exec(readPage('docs/guides/background-jobs.md'))![1]!
const HANDLING_MS = 100

test('finished work closes with 1000, after its messages', async (t) => {
  const { client } = await startTask(t, async (_signal, ws) => ws.send('done'))
  t.equal(await client.next(), 'done')
  t.equal(await closeCodeOf(client), 1000)
})

test('failed work is logged, and closes with 1011', async (t) => {
  const { client, logs } = await startTask(t, async () => { throw new Error('unavailable') })
  t.equal(await closeCodeOf(client), 1011)
  t.strictSame(logs.map(({ err }) => err?.message), ['unavailable'])
})

test('in a finally, the line closes failed work with 1000', async (t) => {
  const { client, logs } = await startTask(t, async (signal, ws) => {
    try {
      throw new Error('unavailable')
    } finally {
      await runCode(LAST_LINE, { signal, ws })
    }
  })
  t.equal(await closeCodeOf(client), 1000)
  t.strictSame(logs.map(({ err }) => err?.message), ['unavailable'])
})

for (const shutdownMessages of ['drop', 'finish'] as const) {
  test(`a drain with '${shutdownMessages}' closes unfinished work with 1012`, async (t, clock) => {
    const work = (signal: AbortSignal) => once(signal, 'abort')
    const { app, client, logs } = await startTask(t, work, { shutdownMessages })
    const drained = app.websock.drain()
    await pass(clock, 1500)
    t.equal(await closeCodeOf(client), 1012)
    await clock.runUntilSettled(drained)
    t.strictSame(logs, [])
  })
}

// The close frame is sent before the signal is aborted, so this needs `await ws.drained()`.
test("a drain with 'finish' loses no message of a plain client", async (t, clock) => {
  const finished = gate()
  let taskSignal!: AbortSignal
  function work (signal: AbortSignal): Promise<void> {
    taskSignal = signal
    return finished.opened
  }
  const { app, client, handled, logs } = await startTask(t, work, { shutdownMessages: 'finish' })
  const messages = Array.from({ length: 40 }, (_, index) => `${index}`)
  for (const message of messages) client.send(message)
  await until(() => app.websock.stats().routes['/']?.messagesReceived === messages.length)

  const drained = app.websock.drain()
  await pass(clock, 3000)
  await until(() => client.socket.readyState === client.socket.CLOSING)
  t.equal(taskSignal.aborted, false)
  t.ok(handled.length < messages.length, 'messages are still queued when the work ends')
  finished.open()
  await pass(clock, 1500)
  t.equal(await closeCodeOf(client), 1012)
  await clock.runUntilSettled(drained)
  t.strictSame(handled, messages)
  t.strictSame(logs, [])
})

// Runs the route with which the guide on background jobs checks a session in a task.

const INTERVAL_MS = 30_000
const COOKIE = 'session=ann'

testOnBothSockets('kicks a client that does not read', async (t, listen, clock) => {
  const { app, client, session, handled, logs } = await startChecking(t, listen)
  client.socket.pause()
  client.send('stream')
  await untilStalled(app, () => true)
  await clock.advance(INTERVAL_MS)
  client.send('before')
  await until(() => handled.includes('before'))

  session.isActive = async () => false
  await clock.advance(INTERVAL_MS)
  t.equal(session.signal?.aborted, true, 'the kick does not wait for the client')
  client.send('after')
  client.socket.resume()
  t.equal(await closeCodeOf(client), 4401)
  t.strictSame(handled, ['stream', 'before'])
  t.strictSame(logs, [])
})

for (const shutdownMessages of ['drop', 'finish'] as const) {
  test(`a drain with '${shutdownMessages}' closes a valid session with 1012`, async (t, clock) => {
    const { app, client, logs } = await startChecking(t, listen, { shutdownMessages })
    await clock.advance(INTERVAL_MS)
    const drained = app.websock.drain()
    await pass(clock, 1500)
    t.equal(await closeCodeOf(client), 1012)
    await clock.runUntilSettled(drained)
    t.strictSame(logs, [])
  })
}

test('rejects an inactive session before it handles a message', async (t) => {
  const { url, handled } = await startChecking(t, listen)
  const stranger = await connect(t, url('/'), { headers: { cookie: 'session=unknown' } })
  stranger.send('write')
  await until(() => handled.length > 0 || stranger.socket.readyState === stranger.socket.CLOSED)
  t.strictSame(handled, [])
  stranger.socket.terminate()
  t.equal(await closeCodeOf(stranger), 4401)
})

test('a failed check is logged, and closes with 1011', async (t, clock) => {
  const { client, session, logs } = await startChecking(t, listen)
  session.isActive = async () => { throw new Error('unavailable') }
  await clock.advance(INTERVAL_MS)
  t.equal(await closeCodeOf(client), 1011)
  t.strictSame(logs.map(({ err }) => err?.message), ['unavailable'])
})

/** Connects to a route whose task awaits `work`, and then runs the guide's line. */
async function startTask (
  t: Test, work: (signal: AbortSignal, ws: any) => Promise<unknown>, options: WebsocketOptions = {}
) {
  const handled: string[] = []
  const server = await startRoute(t, {
    init (_args, ws) {
      ws.run(async (signal) => {
        await work(signal, ws)
        await runCode(LAST_LINE, { signal, ws })
      })
    },
    async handleIn ({ data }) {
      await new Promise((resolve) => setTimeout(resolve, HANDLING_MS))
      handled.push(String(data))
    }
  }, { heartbeatIntervalMs: 0, ...options })
  return { ...server, handled, client: await connect(t, server.url('/')) }
}

/** Connects to a route that checks its session. The message `stream` starts an endless stream. */
async function startChecking (t: Test, listen: Listen, options: WebsocketOptions = {}) {
  const session: { isActive: (cookie: string) => Promise<boolean>, signal?: AbortSignal } = {
    isActive: async (cookie) => cookie === COOKIE
  }
  const printed = await loadHandler('/account', {
    isActive: (cookie: string) => session.isActive(cookie)
  }, 'example/recipes/session-check.md')
  const handled: string[] = []
  const websocketHandler: Handler = {
    init (args, ws) {
      session.signal = ws.signal
      return printed.init!(args, ws)
    },
    handleIn ({ data }, _state, ws) {
      handled.push(String(data))
      if (data !== 'stream') return
      ws.run(async (signal) => {
        while (!signal.aborted && await ws.drained()) ws.send('x'.repeat(65_536))
      })
    }
  }
  const { app, logs } = buildApp(t)
  await app.register(websock, { heartbeatIntervalMs: 0 })
  app.get('/', { websocketOptions: options, websocketHandler })
  const { url } = await listen(app)
  const client = await connect(t, url('/'), { headers: { cookie: COOKIE } })
  return { app, logs, session, handled, client, url }
}
