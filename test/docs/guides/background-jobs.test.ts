// Runs the routes of the guide on background jobs.
import type { Test } from 'tap'
import { connect } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { runBlockWithImports } from '../../helpers/manual/run-block.ts'
import { startServer, type Handler } from '../../helpers/server.ts'
import { pass } from '../../helpers/shutdown.ts'
import { gate, turns, until } from '../../helpers/until.ts'
import { delay, loadHandler, PAGE, TIMERS } from './background-jobs.ts'

async function startRoute (t: Test, path: string, scope: object = {}) {
  const addRoute = (app: object) => runBlockWithImports(PAGE, path, { app, ...scope }, TIMERS)
  const server = await startServer(t, addRoute, {
    websock: { heartbeatIntervalMs: 0 }
  })
  const stats = () => server.app.websock.stats().routes[path]
  return { ...server, stats, client: await connect(t, server.url(path)) }
}

test('each message resets the timeout', async (t, clock) => {
  const { client, stats } = await startRoute(t, '/support')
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
  const { app, client, logs } = await startRoute(t, '/support')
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
  return { ...await startRoute(t, '/news', { fetch }), signals }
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
