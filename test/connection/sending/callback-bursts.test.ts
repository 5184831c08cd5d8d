// What a callback sends without awaiting may exceed `maxBufferedBytes`, like its result.
import { createHash } from 'node:crypto'
import t, { type Test } from 'tap'
import type { WebsockOptions } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { exactTest as test } from '../../helpers/frozen-clock.ts'
import { startManual, type ManualClient } from '../../helpers/manual-link.ts'
import { text } from '../../helpers/raw.ts'
import { startRoute, type Handler } from '../../helpers/server.ts'
import { gate, turns } from '../../helpers/until.ts'

interface Sender { send (message: string): boolean }

const ROWS = Array.from({ length: 240 }, (_none, index) => `${index} `.padEnd(1000, 'x'))
const LARGE = 'x'.repeat(100_000)
const LIMITS = { maxBufferedBytes: 4000, maxMailboxLength: 8 }
const SLOW_PEER = [{ code: 1013 }]

function sendRows (ws: Sender): void {
  for (const row of ROWS) ws.send(row)
}

/** Connects a client that sends one message, and reads nothing. */
async function startStalled (t: Test, options: WebsockOptions, handler: Handler) {
  const connected = await startManual(t, { ...LIMITS, ...options }, handler)
  connected.client.stopReading()
  await connected.client.send(text('download'))
  return connected
}

async function readAll (client: ManualClient): Promise<string[]> {
  await client.read()
  return client.frames().map(({ payload }) => payload.toString())
}

const SENDERS: Record<string, NonNullable<Handler['handleIn']>> = {
  'a loop': (_message, _state, ws) => { sendRows(ws) },
  'an array': (_message, _state, ws) => { ws.send(ROWS) },
  'a loop after an await': async (_message, _state, ws) => {
    await turns()
    sendRows(ws)
  },
  'a loop and a result': (_message, _state, ws) => {
    for (const row of ROWS.slice(0, 200)) ws.send(row)
    return ws.push(ROWS.slice(200))
  },
  'a loop behind the first message of a task': (_message, _state, ws) => {
    ws.run(() => { ws.send(ROWS.slice(0, 1)) })
    for (const row of ROWS.slice(1)) ws.send(row)
  },
  'a loop at the start of a task': (_message, _state, ws) => { ws.run(() => sendRows(ws)) }
}

for (const slowPeer of ['close', 'wait'] as const) {
  for (const [name, handleIn] of Object.entries(SENDERS)) {
    test(`${slowPeer}: ${name} arrives whole, and a broadcast queues behind it`, async (t) => {
      const { app, client, ws, reasons } = await startStalled(t, { slowPeer }, { handleIn })
      await turns()
      ws.subscribe('room')
      app.websock.broadcast('room', 'news')
      t.strictSame(await readAll(client), [...ROWS, 'news'])
      t.strictSame(reasons, [])
    })
  }

  test(`${slowPeer}: the next message waits until the client has read a loop`, async (t) => {
    let handled = 0
    const { client } = await startStalled(t, { slowPeer }, {
      handleIn (_message, _state, ws) {
        handled++
        sendRows(ws)
      }
    })
    await client.send(text('again'))
    t.equal(handled, 1)
    t.strictSame(await readAll(client), [...ROWS, ...ROWS])
  })

  test(`${slowPeer}: a loop outside a callback closes the connection`, async (t) => {
    const { ws, reasons } = await startStalled(t, { slowPeer }, { handleIn () {} })
    sendRows(ws)
    await turns()
    t.match(reasons, SLOW_PEER)
  })

  for (const [name, message, cost] of [['large', ROWS[0]!, 1000], ['empty', '', 64]] as const) {
    test(`${slowPeer}: an endless loop of ${name} messages stops at its limit`, async (t) => {
      const limit = 64 * LIMITS.maxBufferedBytes / cost
      // On top come a write batch, the send buffer, the backlog of other messages and a burst.
      const most = limit + (65_536 + 19 * LIMITS.maxBufferedBytes) / (message.length + 2)
      let accepted = 0
      const { reasons } = await startStalled(t, { slowPeer }, {
        handleIn (_message, _state, ws) {
          while (accepted < most && ws.send(message)) accepted++
        }
      })
      await turns()
      t.ok(accepted > limit && accepted < most, `accepted ${accepted}`)
      t.match(reasons, SLOW_PEER)
    })
  }

  test(`${slowPeer}: a task's loop is not exempt while a callback awaits`, async (t) => {
    const [loaded, started] = [gate(), gate()]
    const { ws, reasons } = await startStalled(t, { slowPeer }, { handleIn: () => loaded.opened })
    ws.run(() => started.opened.then(() => sendRows(ws)))
    await turns()
    started.open()
    await turns()
    loaded.open()
    await turns()
    t.match(reasons, SLOW_PEER)
  })

  for (const [name, pause] of [['turn', turns], ['microtask', async () => {}]] as const) {
    test(`${slowPeer}: a sender in each ${name} is limited while a callback awaits`, async (t) => {
      const loaded = gate()
      const { ws, reasons } =
        await startStalled(t, { slowPeer }, { handleIn: () => loaded.opened })
      let accepted = 0
      for (; accepted < 50 && ws.send(LARGE); accepted++) await pause()
      loaded.open()
      await turns()
      // One fills the buffer, one counts as the result, the rest fill the backlog and the burst.
      t.equal(accepted, slowPeer === 'close' ? 4 : 3 + LIMITS.maxMailboxLength)
      t.match(reasons, SLOW_PEER)
    })
  }

  for (const compress of [false, true]) {
    void t.test(`${slowPeer}: a loop in init works over TCP (compress ${compress})`, async (t) => {
      const server = await startRoute(t, {
        init (_args, ws) {
          // Incompressible, and reused for each message.
          const buffer = createHash('shake256', { outputLength: 100_000 }).digest()
          for (let count = 0; count < 200; count++) ws.send(buffer.fill(count, 99_999))
          ws.close()
        }
      }, {}, { websock: { slowPeer, compress } })
      const client = await connect(t, server.url('/'))
      t.equal((await client.closed).code, 1000)
      t.strictSame(client.received.map((message) => message.at(-1)), [...Array(200).keys()])
    })
  }
}

test('a broadcast queues behind one large message of a callback', async (t) => {
  const { app, client, ws } = await startStalled(t, {}, {
    handleIn (_message, _state, ws) { ws.send(LARGE) }
  })
  ws.subscribe('room')
  app.websock.broadcast('room', 'news')
  t.strictSame(await readAll(client), [LARGE, 'news'])
})

test('a client that reads nothing of a loop is closed after 15 s', async (t, clock) => {
  const { reasons } = await startStalled(t, {}, { handleIn: SENDERS['a loop']! })
  t.equal(await clock.runUntil(() => reasons.length > 0), 15_000)
  t.match(reasons, SLOW_PEER)
})

test('a small ws.send behind a paced task does not pause the mailbox', async (t) => {
  const handled: unknown[] = []
  const { client } = await startStalled(t, {}, {
    handleIn ({ data }, _state, ws) {
      handled.push(data)
      if (data !== 'download') ws.send('noted')
      else ws.run(async () => { while (ws.send(LARGE)) await ws.drained() })
    }
  })
  await client.send(text('status'), text('cancel'))
  t.strictSame(handled, ['download', 'status', 'cancel'])
})

test("slowPeer 'drop' drops the rest of a loop, and counts it", async (t) => {
  const { client, ws } =
    await startStalled(t, { slowPeer: 'drop' }, { handleIn: SENDERS['a loop']! })
  const { length } = await readAll(client)
  t.ok(length < ROWS.length)
  t.equal(ws.droppedMessages, ROWS.length - length)
})
