// Runs the agent of "What changes in a ported route" on the migration page.
import type { Test } from 'tap'
import { test } from '../../helpers/frozen-clock.ts'
import { runBlockWithImports } from '../../helpers/manual/run-block.ts'
import { connectManually } from '../../helpers/manual-link.ts'
import { text } from '../../helpers/raw.ts'
import { startServer } from '../../helpers/server.ts'
import { pass } from '../../helpers/shutdown.ts'
import { turns, until } from '../../helpers/until.ts'

const PAGE = 'docs/getting-started/migration.md'

/** Starts the page's agent, whose model has 100 tokens of 1 kB, for a client that reads nothing. */
async function startAgent (t: Test) {
  const model = { tokens: 0, isRunning: false }
  async function * generate (prompt: string) {
    model.isRunning = true
    try {
      if (prompt === 'fail') throw new Error('overloaded')
      for (; model.tokens < 100; model.tokens++) {
        await turns()
        yield 'x'.repeat(1000)
      }
    } finally {
      model.isRunning = false
    }
  }
  const server = await startServer(t, (app) => {
    const get = (_url: string, route: never) => app.get('/', route)
    return runBlockWithImports(PAGE, "'/agent'", { app: { get }, generate })
  }, { websock: { maxBufferedBytes: 10_000 } })
  const client = await connectManually(t, server.app)
  client.stopReading()
  await client.send(text('go'))
  for (let n = 0; n < 30; n++) await turns()
  const received = () => client.frames().map(({ payload }) => String(payload))
  return { ...server, client, model, received }
}

test('the agent waits for a client that lags', async (t) => {
  const { client, model, received } = await startAgent(t)
  t.ok(model.tokens < 10, `${model.tokens} tokens were generated`)
  await client.read()
  await until(() => received().length === 100)
  t.equal(client.closeCode, undefined)
})

test('the agent stops at a cancel, even from a client that lags', async (t) => {
  const { client, model, received } = await startAgent(t)
  await client.send(text('cancel'))
  await client.read()
  await until(() => !model.isRunning)
  t.equal(received().at(-1), 'cancelled')
})

test('the agent stops at a disconnect', async (t) => {
  const { client, model, logs } = await startAgent(t)
  client.socket.end()
  await client.read()
  await until(() => !model.isRunning)
  t.ok(model.tokens < 10)
  t.strictSame(logs, [])
})

test('the agent closes with 1011 after a failure', async (t) => {
  const { client, logs } = await startAgent(t)
  await client.send(text('fail'))
  await client.read()
  await until(() => client.closeCode !== undefined)
  t.strictSame([client.closeCode, logs.map(({ err }) => err?.message)], [1011, ['overloaded']])
})

test('the agent stops at a shutdown', async (t, clock) => {
  const { app, client, model, logs } = await startAgent(t)
  void app.websock.drain()
  await pass(clock, 1100)
  await client.read()
  await until(() => client.closeCode !== undefined)
  t.strictSame([client.closeCode, model.isRunning, logs], [1012, false, []])
})
