// A task that closes the connection when it ends, also if it ends because of another close.
import { once } from 'node:events'
import type { Test } from 'tap'
import type { WebsocketOptions } from '../../../src/index.ts'
import { exactTest as test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { connectManually } from '../../helpers/manual-link.ts'
import { text, wire } from '../../helpers/raw.ts'
import { startRoute } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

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

/** `outcome` resolves with the frames that the client has received, and the reason of the close. */
async function start (t: Test, clock: FrozenClock, options: WebsocketOptions = {}) {
  let ws: any
  let reason: string | undefined
  const { app } = await startRoute(t, {
    init (_args, context) { ws = context },
    handleIn: () => ws.stop(),
    handleInfo: (code) => ws.stop('normal', code),
    terminate ({ type }) { reason = type }
  }, options)
  const client = await connectManually(t, app)
  async function outcome (): Promise<unknown[]> {
    await clock.runUntil(() => reason !== undefined && wire(client).length > 0)
    return [...wire(client), reason]
  }
  return { ws, client, outcome }
}
