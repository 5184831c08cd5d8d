// Closing runs abort listeners, which may close the same connection again.
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import type { Test } from 'tap'
import { createProcedure } from '../../../src/index.ts'
import { exactTest as test } from '../../helpers/frozen-clock.ts'
import { startManualRoute, type ManualClient } from '../../helpers/manual-link.ts'
import { text } from '../../helpers/raw.ts'

const NONE = { opening: 0, open: 0, closing: 0 }
const CHANNELS = ['connection:close', 'reading:resumed', 'request:end']
const CAUSES: Record<string, (client: ManualClient, ws: any) => void> = {
  'the client': (client, ws) => {
    ws.resume()
    client.socket.end()
  },
  'ws.close': (_client, ws) => ws.close(4000),
  'ref.replace': (_client, ws) => { void ws.ref.replace() }
}

for (const listener of ['task', 'join'] as const) {
  for (const [cause, close] of Object.entries(CAUSES)) {
    test(`counts once when ${cause} closes, and then a ${listener}`, async (t, clock) => {
      const events = recordEvents(t)
      const { client, ws, stats } = await start(t, listener, () => {})
      ws.pause()
      close(client, ws)
      await clock.runUntil(() => Object.keys(stats().closed).length > 0)
      const { connections, closed, joins, callbacks } = stats()
      t.strictSame(connections, NONE)
      t.strictSame(Object.values(closed).flatMap((codes) => Object.values(codes)), [1])
      t.hasStrict(joins?.['room'], { active: 0, ended: { closed: 1 } })
      t.equal(callbacks.terminate?.calls, 1)
      t.strictSame(events.sort(), CHANNELS)
    })
  }

  test(`terminateTimeoutMs applies after a ${listener} has closed again`, async (t, clock) => {
    const { ws, stats } = await start(t, listener, () => new Promise(() => {}))
    ws.close(4000)
    await clock.runUntil(() => Object.keys(stats().closed).length > 0)
    t.equal(stats().timeouts.callback, 1)
    t.strictSame(stats().connections, NONE)
  })
}

/** Connects a client that has a join. Either that or a task calls `ws.close` when it is aborted. */
async function start (t: Test, listener: 'task' | 'join', terminate: () => unknown) {
  const closeOnAbort = (signal: AbortSignal): Promise<unknown> => {
    signal.addEventListener('abort', () => ws.close(1000))
    return once(signal, 'abort')
  }
  const room = createProcedure().join({
    message: {},
    handler (_input, call) {
      if (listener === 'join') void closeOnAbort(call.signal)
    }
  })
  const { app, client, ws } = await startManualRoute(t, {
    schema: { websocket: { send: {} } },
    websocketHandler: { procedures: { room }, terminate }
  })
  await client.send(text('{"$call":"room","kind":"join","ref":1}'))
  if (listener === 'task') ws.run(closeOnAbort)
  return { client, ws, stats: () => app.websock.stats().routes['/']! }
}

function recordEvents (t: Test): string[] {
  const events: string[] = []
  for (const name of CHANNELS) {
    const record = (): void => { events.push(name) }
    subscribe(`fastify-websock:${name}`, record)
    t.teardown(() => unsubscribe(`fastify-websock:${name}`, record))
  }
  return events
}
