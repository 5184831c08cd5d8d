// Tasks and timers of a connection that is closing.
import { once } from 'node:events'
import t, { type Test } from 'tap'
import type { WebsocketOptions } from '../../../src/index.ts'
import { exactTest as test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { startManual } from '../../helpers/manual-link.ts'
import { closeFrame, text, wire } from '../../helpers/raw.ts'
import { PATIENT, Recorder } from '../../helpers/shutdown.ts'
import { gate, turns, until } from '../../helpers/until.ts'

// A task that closes the connection when it ends, also if it ends because of another close.

const TASKS: Record<string, (ws: any, signal: AbortSignal) => Promise<unknown>> = {
  'closes in finally': (ws, signal) => once(signal, 'abort').finally(() => ws.close()),
  'closes in a listener' (ws, signal) {
    signal.addEventListener('abort', () => ws.close())
    return once(signal, 'abort')
  },
  'listens to ws.signal': (ws) => once(ws.signal, 'abort').finally(() => ws.close()),
  'posts an info that stops': (ws, signal) => once(signal, 'abort').finally(() => ws.post(1000))
}

const CAUSES: Record<string, [close: (ws: any) => unknown, frame: string, reason: string]> = {
  'a shutdown': [(ws) => ws.server.websock.drain(), 'close 1012', 'shutdown'],
  'a kick': [(ws) => ws.ref.close(4001, 'kicked'), 'close 4001 kicked', 'normal'],
  'an error': [(ws) => ws.send(5), 'close 1011', 'error']
}

for (const shutdownMessages of ['drop', 'finish'] as const) {
  for (const [name, task] of Object.entries(TASKS)) {
    for (const [cause, [close, frame, reason]] of Object.entries(CAUSES)) {
      test(`${cause} keeps its code if a task ${name} (${shutdownMessages})`, async (t, clock) => {
        const { ws, outcome } = await start(t, clock, { shutdownMessages })
        ws.run((signal: AbortSignal) => task(ws, signal))
        close(ws)
        t.strictSame(await outcome(), [frame, reason])
      })
    }
  }
}

test('a task that finishes before a shutdown aborts it keeps its code', async (t, clock) => {
  const { ws, outcome } = await start(t, clock)
  const finished = gate()
  ws.run(() => finished.opened.then(() => ws.close()))
  void ws.server.websock.drain()
  await clock.advance(500)
  finished.open()
  t.strictSame(await outcome(), ['close 1000', 'normal'])
})

const DECISIONS: Record<string, [close: (ws: any, client: any) => unknown, frame: string]> = {
  'a kick': [(ws) => ws.ref.close(), 'close 1000'],
  'a ban by ws.close': [(ws) => ws.close(4403), 'close 4403'],
  'the stop of a message': [(_ws, client) => client.send(text('quit')), 'close 1000'],
  'the stop of an info with another code than 1000': [(ws) => ws.post(4001), 'close 4001']
}

for (const [name, [close, frame]] of Object.entries(DECISIONS)) {
  test(`${name} keeps its code after a shutdown has aborted a task`, async (t, clock) => {
    const { ws, client, outcome } = await start(t, clock)
    const cleanedUp = gate()
    ws.run(() => cleanedUp.opened)
    void ws.server.websock.drain()
    await clock.advance(1_500)
    await close(ws, client)
    await clock.runUntil(() => wire(client).length > 0)
    cleanedUp.open()
    t.strictSame(await outcome(), [frame, 'normal'])
  })
}

// A task that starts after its client has disconnected still gets an abort event.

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

const METHODS: Record<string, (ws: any) => unknown> = {
  postAfter: (ws) => ws.postAfter('forfeit', 0),
  postAt: (ws) => ws.postAt('forfeit', Date.now()),
  postInterval: (ws) => ws.postInterval('tick', 1),
  run: (ws) => ws.run(() => {})
}

for (const [name, call] of Object.entries(METHODS)) {
  void t.test(`ws.${name} in terminate logs one warning`, async (t) => {
    const route = await new Recorder().start(t, PATIENT, {
      async terminate (_reason, _state, ws) {
        call(ws)
        await turns()
        call(ws)
      }
    })
    await route.sendClose()
    await route.closingEntry()
    t.equal(route.warnings.length, 1)
    t.match(route.warnings[0]?.msg, new RegExp(`ws.${name}.*\`terminate\`.*setTimeout`))
  })

  void t.test(`ws.${name} that merely races with a close logs nothing`, async (t) => {
    const route = await new Recorder().start(t, PATIENT, {
      handleIn (_message, _state, ws) { call(ws) }
    })
    await route.send('slow')
    await route.sendClose()
    route.release()
    await route.closingEntry()
    call(route.ws)
    t.strictSame(route.warnings, [])
  })
}

/** `outcome` resolves with the frames that the client has received, and the reason of the close. */
async function start (t: Test, clock: FrozenClock, options: WebsocketOptions = {}) {
  const { client, ws, reasons } = await startManual(t, options, {
    handleIn: (_message, _state, ws) => ws.stop(),
    handleInfo: (code, _state, ws) => ws.stop('normal', code as never)
  })
  async function outcome (): Promise<unknown[]> {
    await clock.runUntil(() => reasons.length > 0 && wire(client).length > 0)
    return [...wire(client), reasons[0]?.type]
  }
  return { ws, client, outcome }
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
