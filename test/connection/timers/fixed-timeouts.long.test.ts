import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import type { TerminateReason } from '../../../src/index.ts'
import { connectAndSend } from '../../helpers/client.ts'
import { KIB } from '../../helpers/memory.ts'
import { openRaw, wireUntilClose } from '../../helpers/raw.ts'
import { startRoute, startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

// These tests wait for timeouts that no option shortens.

void t.test('closes a peer that stops reading with 1013, after the queued messages', async (t) => {
  const chunk = Buffer.alloc(64 * KIB)
  const maxBufferedBytes = 256 * KIB
  const reasons: TerminateReason[] = []
  let handled = 0
  let peakBufferedBytes = 0
  const server = await startRoute(t, {
    init: (_args, ws) => { ws.post('next') },
    handleInfo (_info, _state, ws) {
      handled++
      peakBufferedBytes = Math.max(peakBufferedBytes, ws.bufferedBytes)
      ws.post('next')
      return ws.push(chunk)
    },
    terminate: (reason) => { reasons.push(reason) }
  }, { maxBufferedBytes, closeTimeoutMs: 20_000, heartbeatIntervalMs: 0 })
  const raw = await openRaw(t, server.port)
  raw.socket.pause()
  await until(() => reasons.length > 0)
  t.match(reasons, [{ code: 1013, error: { code: 'FST_WEBSOCK_SLOW_PEER' } }])
  t.ok(peakBufferedBytes <= maxBufferedBytes + chunk.length + 16, `peak: ${peakBufferedBytes}`)
  const handledBeforeClose = handled
  raw.socket.resume()
  t.equal((await wireUntilClose(raw)).at(-1), 'close 1013')
  const chunks = raw.frames().slice(0, -1)
  t.ok(chunks.every(({ payload }) => payload.length === chunk.length), 'frames are complete')
  t.ok(chunks.length >= handled - 1, 'the queued messages arrive')
  t.equal(handled, handledBeforeClose, 'nothing is handled after the close')
  raw.socket.destroy()
})

void t.test('warns once when a callback or task blocks the mailbox for 5 s', async (t) => {
  const waiting: Array<() => void> = []
  const wait = (): Promise<void> => new Promise((resolve) => { waiting.push(resolve) })
  const websocketOptions = { heartbeatIntervalMs: 0, maxTasks: 1, taskOverflow: 'wait' } as const
  const server = await startServer(t, (app) => {
    app.get('/', { websocketOptions, websocketHandler: { handleIn: wait } })
    app.get('/task', {
      websocketOptions,
      websocketHandler: { handleIn (_message, _state, ws) { ws.run(wait) } }
    })
  })
  for (const path of ['/', '/', '/task', '/task']) {
    await connectAndSend(t, server.url(path), 'question', 'answer')
  }
  await until(() => server.logs.length > 1)
  await turn()
  t.match(server.logs.sort((a, b) => String(a.route).localeCompare(String(b.route))), [
    { level: 40, route: '/', msg: /has run for 5 s.*slow query.*ws\.run.*concurrent.*ws\.ask/ },
    { level: 40, route: '/task', msg: /waited for 5 s.*slow query.*maxTasks.*await ws\.ask/ }
  ])
  while (waiting.length > 0) {
    waiting.pop()?.()
    await turn()
  }
})
