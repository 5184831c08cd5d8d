import { once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { connectAndSend } from '../helpers/client.ts'
import { startRoute, type LogLine, type Teardown } from '../helpers/server.ts'
import { gate } from '../helpers/until.ts'

type LateTask = (taskSignal: AbortSignal, connectionSignal: AbortSignal) => unknown

/**
 * Starts `task` for a message whose client has already disconnected. Resolves with the log after
 * `terminate`: a task that never ends leaves a timeout error there.
 */
async function runAfterDisconnect (t: Teardown, task: LateTask): Promise<LogLine[]> {
  const terminated = gate()
  const server = await startRoute(t, {
    init: async (_args, ws) => { await once(ws.signal, 'abort') },
    handleIn: (_message, _state, ws) => { ws.run((signal) => task(signal, ws.signal)) },
    terminate: terminated.open
  }, { terminateTimeoutMs: 1000 })
  const client = await connectAndSend(t, server.url('/'), 'watch')
  client.close(1000)
  await terminated.opened
  return server.logs
}

const WAYS_TO_WAIT: Record<string, LateTask> = {
  addEventListener: (signal) => new Promise((resolve) => signal.addEventListener('abort', resolve)),
  onabort: (signal) => new Promise((resolve) => { signal.onabort = resolve }),
  'events.once': (signal) => once(signal, 'abort'),
  'a listener added after an await': async (signal) => {
    await nextTurn()
    await once(signal, 'abort')
  },
  'a listener on ws.signal': (_signal, connectionSignal) => once(connectionSignal, 'abort')
}

for (const [way, task] of Object.entries(WAYS_TO_WAIT)) {
  void t.test(`a task started after a disconnect gets an abort event: ${way}`, async (t) => {
    t.strictSame(await runAfterDisconnect(t, task), [])
  })
}

void t.test('each listener of such a task is called once, unless it was removed', async (t) => {
  const calls: string[] = []
  await runAfterDisconnect(t, async (signal) => {
    const removed = (): void => { calls.push('removed') }
    signal.addEventListener('abort', removed)
    signal.removeEventListener('abort', removed)
    signal.addEventListener('abort', () => calls.push('first'))
    await nextTurn()
    signal.addEventListener('abort', () => calls.push('second'))
    await nextTurn()
  })
  t.strictSame(calls, ['first', 'second'])
})
