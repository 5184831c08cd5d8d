// A task that starts after its client has disconnected still gets an abort event.
import { once } from 'node:events'
import t from 'tap'
import { startManual } from '../../helpers/manual-link.ts'
import { closeFrame, text } from '../../helpers/raw.ts'
import { PATIENT } from '../../helpers/shutdown.ts'
import { gate, until } from '../../helpers/until.ts'

type LateTask = (taskSignal: AbortSignal, connectionSignal: AbortSignal) => unknown

const WAYS_TO_WAIT: Record<string, LateTask> = {
  addEventListener: (signal) => new Promise((resolve) => signal.addEventListener('abort', resolve)),
  onabort: (signal) => new Promise((resolve) => { signal.onabort = resolve }),
  'events.once': (signal) => once(signal, 'abort')
}

for (const [way, task] of Object.entries(WAYS_TO_WAIT)) {
  void t.test(`a task of the running callback gets the event: ${way}`, async (t) => {
    t.strictSame(await runAfterDisconnect(t, task, ['watch']), ['started', 'ended'])
  })
}

for (const [way, task] of Object.entries<LateTask>({
  ...WAYS_TO_WAIT,
  'a listener on ws.signal': (_signal, connectionSignal) => once(connectionSignal, 'abort')
})) {
  void t.test(`a task of the backlog gets the event after that backlog: ${way}`, async (t) => {
    const events = await runAfterDisconnect(t, task, ['watch', 'save'])
    t.strictSame(events, ['started', 'saved', 'ended'])
  })
}

/** Starts `task` for the message `watch`, after the close. Resolves after `terminate`. */
async function runAfterDisconnect (
  test: Parameters<typeof startManual>[0], task: LateTask, messages: string[]
): Promise<string[]> {
  const events: string[] = []
  const closed = gate()
  const { client, reasons } = await startManual(test, PATIENT, {
    async handleIn ({ data }, _state, ws) {
      await closed.opened
      if (data === 'save') {
        await new Promise(setImmediate)
        events.push('saved')
        return
      }
      ws.run(async (signal) => {
        events.push(signal.aborted ? 'started too late' : 'started')
        await task(signal, ws.signal)
        events.push('ended')
      })
    }
  })
  await client.send(...messages.map((message) => text(message)), closeFrame(1000))
  closed.open()
  await until(() => reasons.length > 0)
  return events
}
