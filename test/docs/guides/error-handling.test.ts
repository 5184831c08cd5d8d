// Runs the advice of "Error handling" and "Asking the client" on errors in tasks.
import t, { type Test } from 'tap'
import { typed } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { startRoute, startUntyped } from '../../helpers/server.ts'
import { pass } from '../../helpers/shutdown.ts'
import { gate, until } from '../../helpers/until.ts'

const LOGGED = ['a websocket callback failed: the disk is full']

void t.test('a task that fails after a disconnect is logged', async (t) => {
  const { app, client, signal, fail, entries } = await startOrder(t)
  client.close(1000)
  await until(() => signal.aborted)
  fail()
  await app.websock.drain()
  t.strictSame(entries(), LOGGED)
})

test('a task that fails after a shutdown has aborted it is logged', async (t, clock) => {
  const { app, fail, entries } = await startOrder(t)
  const drained = app.websock.drain()
  await pass(clock, 1100)
  fail()
  await clock.runUntilSettled(drained)
  t.strictSame(entries(), LOGGED)
})

for (const [title, isCaught, code] of [
  ['a task that catches an unanswered question keeps the connection open', true, 1000],
  ['a task that does not catch an unanswered question closes it', false, 1011]
] as const) {
  test(title, async (t, clock) => {
    const { url } = await startUntyped(t, {
      schema: { websocket: { send: typed() } },
      websocketHandler: {
        init (_args, ws) {
          ws.run(() => {
            const answer = ws.ask({ event: 'confirm' }, { timeoutMs: 20_000 })
            return isCaught ? answer.catch(() => {}) : answer
          })
        }
      }
    })
    const client = await connect(t, url('/'))
    await client.next()
    await clock.advance(21_000)
    client.close(1000)
    t.equal((await client.closed).code, code)
  })
}

/** Sends a message whose callback starts a task. Its write is pending until `fail` is called. */
async function startOrder (t: Test) {
  const failure = gate()
  let signal: AbortSignal | undefined
  const { app, url, logs } = await startRoute(t, {
    handleIn (_message, _state, ws) {
      signal = ws.signal
      ws.run(async () => {
        await failure.opened
        throw new Error('the disk is full')
      })
    }
  })
  const client = await connect(t, url('/'))
  client.send('buy')
  await until(() => signal !== undefined)
  const entries = () => logs.map(({ msg, err }) => `${msg}: ${err?.message}`)
  return { app, client, signal: signal!, fail: failure.open, entries }
}
