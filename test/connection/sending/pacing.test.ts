// The limits of a sender that awaits `ws.drained()`. pacing-matrix.test.ts uses real sockets.
import { once } from 'node:events'
import type { Test } from 'tap'
import { createProcedure } from '../../../src/index.ts'
import { exactTest as test } from '../../helpers/frozen-clock.ts'
import { connectManually, startManual, type ManualClient } from '../../helpers/manual-link.ts'
import { text } from '../../helpers/raw.ts'
import { startUntyped, type Handler } from '../../helpers/server.ts'
import { gate, turns } from '../../helpers/until.ts'

const LIMITS = { maxBufferedBytes: 10 * (100 + 256) }
/** Its frame has 100 bytes, so ten of them fill the backlog. */
const SMALL = 'x'.repeat(98)
const IMAGE = Buffer.alloc(100_000)
const SLOW_PEER = [{ code: 1013, error: { code: 'FST_WEBSOCK_SLOW_PEER' } }]

function received (client: ManualClient): string[] {
  return client.frames()
    .filter(({ opcode }) => opcode < 8)
    .map(({ payload }) => payload.equals(IMAGE) ? 'image' : String(payload))
}

/** Connects a client that has read nothing of a paced image. */
async function startDownload (t: Test, handler?: Handler) {
  const connected = await startManual(t, LIMITS, handler)
  connected.client.stopReading()
  connected.ws.send(IMAGE)
  const drained = connected.ws.drained()
  await turns()
  return { ...connected, drained }
}

/** Fills the socket, the backlog and the burst. */
async function useUpRoom (ws: { send (message: Buffer): boolean }): Promise<void> {
  for (let count = 0; count < 3; count++) {
    ws.send(IMAGE)
    await turns()
  }
}

/** Starts a task that tries to send a last message while the connection closes. */
function sendOnAbort (ws: any): void {
  ws.run((signal: AbortSignal) => {
    signal.addEventListener('abort', () => {
      void ws.drained()
      ws.send('last')
    })
    return once(signal, 'abort')
  })
}

for (const kind of ['sync', 'async']) {
  test(`ws.drained waits for a task's first message, after a ${kind} result`, async (t) => {
    let isDrained = false
    const { client } = await startManual(t, LIMITS, {
      handleIn (_message, _state, ws) {
        ws.run(async () => {
          ws.send(IMAGE)
          isDrained = await ws.drained()
          ws.send('end')
        })
        const result = ws.push('started')
        return kind === 'sync' ? result : Promise.resolve(result)
      }
    })
    client.stopReading()
    await client.send(text('go'))
    t.equal(isDrained, false)
    await client.read()
    t.equal(isDrained, true)
    t.strictSame(received(client), ['started', 'image', 'end'])
  })
}

test('a large first message and a broadcast on a new topic follow the result', async (t) => {
  const { client } = await startManual(t, LIMITS, {
    handleIn (_message, _state, ws) {
      ws.subscribe('room')
      ws.run(async () => {
        ws.send(IMAGE)
        await ws.drained()
      })
      ws.server.websock.broadcast('room', 'joined')
      return ws.push('started')
    }
  })
  client.stopReading()
  await client.send(text('go'))
  await client.read()
  t.strictSame(received(client), ['started', 'image', 'joined'])
})

test('calls of ws.drained do not make small messages overtake the result', async (t) => {
  const rows = Array(50).fill('x'.repeat(64))
  const { client } = await startManual(t, LIMITS, {
    handleIn (_message, _state, ws) {
      for (const row of rows) {
        ws.run(async () => {
          ws.send(row)
          await ws.drained()
        })
      }
      return ws.push('started')
    }
  })
  client.stopReading()
  await client.send(text('go'))
  await client.read(1)
  t.strictSame(received(client), ['started', ...rows], 'all in one write')
})

test('ws.drained resolves with false if the callback that started its task stops', async (t) => {
  let drained
  const { client } = await startManual(t, LIMITS, {
    handleIn (_message, _state, ws) {
      ws.run(async () => {
        ws.send(IMAGE)
        drained = await ws.drained()
      })
      return ws.stop()
    }
  })
  client.stopReading()
  await client.send(text('go'))
  t.equal(drained, false)
})

test('messages and broadcasts queue behind a paced message, in order', async (t) => {
  const { app, client, ws, drained } = await startDownload(t, {
    init (_args, ws) { ws.subscribe('room') }
  })
  ws.send('progress')
  app.websock.broadcast('room', 'news')
  t.equal(app.websock.stats().slowPeers.count, 1)
  await client.read()
  t.equal(await drained, true)
  t.strictSame(received(client), ['image', 'progress', 'news'])
})

test('the room behind it is limited, however often ws.drained is called', async (t) => {
  const { ws, reasons } = await startDownload(t)
  let accepted = 0
  for (; accepted < 500 && ws.send(SMALL); accepted++) void ws.drained()
  await turns()
  t.equal(accepted, 10 + 160)
  t.match(reasons, SLOW_PEER)
})

test('further large messages use up that room', async (t) => {
  const { ws } = await startDownload(t)
  t.equal(ws.send([IMAGE, IMAGE]), true)
  void ws.drained()
  t.equal(ws.send(SMALL), false)
})

test('the mailbox runs during a download, until a callback returns a message', async (t) => {
  const handled: unknown[] = []
  const { client, ws } = await startDownload(t, {
    handleIn ({ data }, _state, ws) {
      handled.push(data)
      return data === 'status' ? ws.push('busy') : ws.ok()
    }
  })
  ws.send('progress')
  await client.send(text('typing'), text('cancel'), text('status'), text('later'))
  t.strictSame(handled, ['typing', 'cancel', 'status'])
  await client.read()
  t.equal(handled.at(-1), 'later')
  t.strictSame(received(client), ['image', 'progress', 'busy'])
})

test('a stalled client is closed after 15 s, and nothing follows the loss', async (t, clock) => {
  const { client, ws, reasons, drained } = await startDownload(t)
  sendOnAbort(ws)
  ws.send('lost')
  t.equal(await clock.runUntil(() => reasons.length > 0), 15_000)
  t.match(reasons, SLOW_PEER)
  t.equal(await drained, false)
  await client.read()
  t.strictSame(received(client), ['image'])
})

test('nothing follows the loss if a client stalls with a half-full buffer', async (t, clock) => {
  const { app, client, ws, reasons } = await startManual(t, LIMITS)
  const chunk = 'x'.repeat(LIMITS.maxBufferedBytes * 0.6)
  sendOnAbort(ws)
  client.stopReading()
  ws.send(chunk)
  await turns()
  ws.send(chunk)
  void ws.drained()
  t.equal(ws.send('lost'), true)
  await client.read(1)
  await clock.runUntil(() => reasons.length > 0)
  await client.read()
  t.strictSame(received(client), [chunk, chunk])
  t.equal(client.closeCode, 1013)
  t.strictSame(app.websock.stats().routes['/']?.connections, { opening: 0, open: 0, closing: 1 })
})

test('ws.drained makes no room after a message has been lost', async (t) => {
  const { client, ws } = await startManual(t, LIMITS)
  sendOnAbort(ws)
  client.stopReading()
  await useUpRoom(ws)
  ws.send('lost')
  await client.read()
  t.strictSame(received(client), ['image', 'image', 'image'])
})

test('ws.drained makes no room after a broadcast has been lost', async (t) => {
  const { app, client, ws } = await startManual(t, LIMITS, {
    init (_args, ws) { ws.subscribe('room') }
  })
  client.stopReading()
  await useUpRoom(ws)
  app.websock.broadcast('room', 'lost')
  void ws.drained()
  app.websock.broadcast('room', 'later')
  await turns()
  await client.read()
  t.strictSame(received(client), ['image', 'image', 'image'])
  t.equal(client.closeCode, 1013)
})

test('ws.drained makes no room after an info has been lost', async (t) => {
  const { client, ws } =
    await startManual(t, { ...LIMITS, maxMailboxInfos: 1 }, { handleInfo () {} })
  client.stopReading()
  ws.send(IMAGE)
  void ws.drained()
  ws.post('kept')
  ws.post('lost')
  t.equal(ws.send('later'), false)
})

test('while ws.drained waits, further calls do not split the next write', async (t) => {
  const { client, ws } = await startManual(t, LIMITS)
  const messages = ['x'.repeat(LIMITS.maxBufferedBytes / 2), 'a', 'b', 'c']
  client.stopReading()
  for (const message of messages) {
    ws.send(message)
    void ws.drained()
  }
  await client.read(2)
  t.strictSame(received(client), messages)
})

test('a message queues behind a large one while a stream waits', async (t) => {
  const ready = gate()
  const rows = createProcedure().stream({
    async * handler () {
      await ready.opened
      yield 'row'
    }
  })
  let ws: any
  const { app } = await startUntyped(t, {
    schema: { websocket: { send: {} } },
    websocketOptions: LIMITS,
    websocketHandler: { init (_args, context) { ws = context }, procedures: { rows } }
  })
  const client = await connectManually(t, app)
  await client.send(text('{"$call":"rows","kind":"stream","ref":1}'))
  client.stopReading()
  t.equal(ws.send('x'.repeat(IMAGE.length)), true)
  ready.open()
  await turns()
  t.equal(ws.send(SMALL), true)
})
