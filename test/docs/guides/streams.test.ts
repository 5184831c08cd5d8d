// Runs the loop of "Streams" that reopens a stream.
import { once } from 'node:events'
import t, { type Test } from 'tap'
import { ClientError, readStream, ReplyError } from '../../../src/client/index.ts'
import {
  evaluateBlock, openTab, procedure, serveProcedures
} from '../../helpers/manual/procedure-blocks.ts'
import { until } from '../../helpers/until.ts'

/** The stream's first run yields 1, and then awaits `interrupt`. The second yields 2, and ends. */
async function openPage (
  t: Test, interrupt = (signal: AbortSignal): Promise<unknown> => once(signal, 'abort')
) {
  let runs = 0
  const prices = procedure.stream({
    async * handler (_input, { signal }) {
      const run = ++runs
      yield run
      if (run === 1) await interrupt(signal)
    }
  })
  const server = await serveProcedures(t, { prices })
  const tab = openTab(t, server)
  const shown: unknown[] = []
  const timers: Array<() => void> = []
  const watchPrices = await evaluateBlock('guides/streams', 'watchPrices', 'watchPrices', {
    ...tab,
    ClientError,
    readStream,
    ReplyError,
    showPrice: (price: number) => shown.push(price),
    showStaleNotice: () => shown.push('stale'),
    setTimeout: (callback: () => void) => timers.push(callback)
  })

  /** Starts the loop, and calls `disturb` at the first price. One delay later, it must end. */
  async function watchThrough (disturb: () => unknown = () => {}): Promise<unknown[]> {
    let hasEnded = false
    void watchPrices().then(() => { hasEnded = true })
    await until(() => shown.length > 0)
    await disturb()
    await until(() => timers.length > 0)
    timers.shift()!()
    await until(() => hasEnded || timers.length > 0)
    t.equal(hasEnded, true)
    return shown
  }
  return { ...tab, app: server.app, shown, watchPrices, watchThrough }
}

const failWith = (statusCode: number) => async () => {
  throw Object.assign(new Error('It failed'), { statusCode })
}

void t.test('reopens the stream after a reconnect', async (t) => {
  const { abandonSocket, watchThrough } = await openPage(t)
  t.strictSame(await watchThrough(abandonSocket), [1, 'stale', 2])
})

for (const statusCode of [429, 503]) {
  void t.test(`reopens the stream after a ${statusCode}`, async (t) => {
    const { watchThrough } = await openPage(t, failWith(statusCode))
    t.strictSame(await watchThrough(), [1, 'stale', 2])
  })
}

void t.test('throws a final error', async (t) => {
  const { shown, watchPrices } = await openPage(t, failWith(403))
  await t.rejects(watchPrices(), { name: 'ReplyError', statusCode: 403 })
  t.strictSame(shown, [1, 'stale'])
})

void t.test('ends when the page closes the client', async (t) => {
  const { client, watchThrough } = await openPage(t)
  t.strictSame(await watchThrough(() => client.close()), [1, 'stale'])
})

void t.test('ends when the server closes with a final code', async (t) => {
  const { app, watchThrough } = await openPage(t)
  const kick = () => [...app.websock.connections][0]!.ref.close(4403, 'banned')
  t.strictSame(await watchThrough(kick), [1, 'stale'])
})

void t.test('takes a shutdown for a temporary failure', async (t) => {
  const { app, client, shown, watchThrough } = await openPage(t)
  await watchThrough(async () => {
    await app.close()
    await until(() => shown.includes('stale'))
    client.close()
  })
  t.strictSame(shown, [1, 'stale'])
})
