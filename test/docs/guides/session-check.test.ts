// Runs the route with which the guide on background jobs checks a session in a task.
import type { Test } from 'tap'
import websock, { type WebsocketOptions } from '../../../src/index.ts'
import { closeCodeOf, connect } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { buildApp, listen, type Handler } from '../../helpers/server.ts'
import { pass } from '../../helpers/shutdown.ts'
import { testOnBothSockets, type Listen } from '../../helpers/sockets.ts'
import { untilStalled } from '../../helpers/stalled-client.ts'
import { until } from '../../helpers/until.ts'
import { loadHandler } from './background-jobs.ts'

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

test('a failed check is logged, and closes with 1011', async (t, clock) => {
  const { client, session, logs } = await startChecking(t, listen)
  session.isActive = async () => { throw new Error('unavailable') }
  await clock.advance(INTERVAL_MS)
  t.equal(await closeCodeOf(client), 1011)
  t.strictSame(logs.map(({ err }) => err?.message), ['unavailable'])
})

/** Connects to a route that checks its session. The message `stream` starts an endless stream. */
async function startChecking (t: Test, listen: Listen, options: WebsocketOptions = {}) {
  const session: { isActive: (cookie: string) => Promise<boolean>, signal?: AbortSignal } = {
    isActive: async (cookie) => cookie === COOKIE
  }
  const printed = await loadHandler('/account', {
    isActive: (cookie: string) => session.isActive(cookie)
  })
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
  return { app, logs, session, handled, client }
}
