// Runs the line with which the guide on background jobs ends a task that closes its connection.
import { once } from 'node:events'
import type { Test } from 'tap'
import type { WebsocketOptions } from '../../../src/index.ts'
import { closeCodeOf, connect } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { runCode } from '../../helpers/manual/run-block.ts'
import { startRoute } from '../../helpers/server.ts'
import { pass } from '../../helpers/shutdown.ts'
import { gate, until } from '../../helpers/until.ts'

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
