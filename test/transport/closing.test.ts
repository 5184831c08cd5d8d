// What a closing socket may hold, and when it sends its FIN.
import { once } from 'node:events'
import type { Socket } from 'node:net'
import type { Test } from 'tap'
import { exactTest, test } from '../helpers/frozen-clock.ts'
import { connectManually, startManual, type ManualClient } from '../helpers/manual-link.ts'
import { binary, closeFrame, frame, openRaw, text, wire, wireUntilClose } from '../helpers/raw.ts'
import { askForReceipts } from '../helpers/receipt-token.ts'
import { startRoute, startServer } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

const TOKEN = 'websock-handover=1r'
const GOODBYE = text(`${TOKEN} 1000 `)

// ── the FIN

type Connected = Awaited<ReturnType<typeof startGreeted>>

async function startGreeted (t: Test, compress: boolean) {
  let side!: { socket: Socket, ws: any }
  const server = await startRoute(t, {
    init ({ request }, ws) {
      side = { socket: request.raw.socket, ws }
      return ws.push('hello '.repeat(500))
    },
    handleIn () {}
  }, { compress, maxMessageBytes: 1000 })
  const path = `/?${askForReceipts(t, TOKEN)}`
  const raw = await openRaw(t, server.port, { path, compress, allowHalfOpen: true })
  await raw.until(() => raw.frames().length === 2)
  return { raw, ...side }
}

const CAUSES: Record<string, (connected: Connected) => unknown> = {
  'a goodbye': ({ raw }) => raw.write(GOODBYE),
  'a takeover': ({ ws }) => ws.ref.replace(),
  'a message that is too big': ({ raw }) => raw.write(binary(Buffer.alloc(1001)))
}

for (const [cause, close] of Object.entries(CAUSES)) {
  for (const answer of ['close frame', 'FIN']) {
    test(`with compression, the FIN after ${cause} waits for the client's ${answer}`, async (t) => {
      const connected = await startGreeted(t, true)
      const { raw, socket } = connected
      await close(connected)
      await wireUntilClose(raw)
      const bytesRead = socket.bytesRead
      raw.write(frame(10))
      await until(() => socket.bytesRead > bytesRead)
      t.equal(socket.writableEnded, false)
      if (answer === 'FIN') raw.socket.end()
      else raw.write(Buffer.concat([frame(10), closeFrame(1000, 'bye')]))
      await until(() => raw.socket.readableEnded)
      t.equal(socket.writableEnded, true)
    })
  }

  test(`without compression, the FIN follows ${cause} immediately`, async (t) => {
    const connected = await startGreeted(t, false)
    const ended = once(connected.raw.socket, 'end')
    await close(connected)
    await ended
    t.match(wire(connected.raw).at(-1), /^close/)
  })
}

test('with compression, a flood after the close gets no FIN, but times out', async (t, clock) => {
  const { raw, socket, ws } = await startGreeted(t, true)
  ws.close()
  raw.write(Buffer.concat(Array(20).fill(binary(Buffer.alloc(900)))))
  await until(() => socket.isPaused())
  t.equal(socket.writableEnded, false)
  await clock.advance(5_000)
  await until(() => socket.destroyed)
})

// ── a goodbye with unsent data

/** Connects a client that has asked for an export and a slow save, and has said goodbye. */
async function startGoodbye (t: Test, limit: string) {
  const saved = gate()
  const { app } = await startRoute(t, {
    handleIn: ({ data }, _state, ws) =>
      data === 'save' ? saved.opened : ws.push(Buffer.alloc(200_000))
  }, {}, { websock: { [limit]: 1 } })
  const path = `/?${askForReceipts(t, TOKEN)}`
  const connect = (): Promise<ManualClient> => connectManually(t, app, {}, path)
  const client = await connect()
  t.teardown(saved.open)
  client.stopReading()
  await client.send(text('export'), text('save'), GOODBYE)
  return { client, connect, saved }
}

for (const limit of ['maxConnections', 'maxConnectionsPerKey']) {
  exactTest(`${limit}: a goodbye with unsent data gives way to the next connection`, async (t) => {
    const { client, connect } = await startGoodbye(t, limit)
    t.equal(client.isDestroyed, false)
    t.equal((await connect()).status, 101)
    t.equal(client.isDestroyed, true)
  })

  exactTest(`${limit}: a goodbye whose data has been read keeps its last receipt`, async (t) => {
    const { client, connect, saved } = await startGoodbye(t, limit)
    await client.read()
    t.equal((await connect()).status, 101)
    saved.open()
    await turns()
    t.strictSame(wire(client).slice(-2), [`text ${TOKEN}{"done":2,"begun":2}`, 'close 1000'])
  })
}

exactTest('a goodbye that is answered immediately still gets its unsent data', async (t) => {
  const { app } = await startRoute(t, {
    handleIn: (_message, _state, ws) => ws.push(Buffer.alloc(200_000))
  })
  const client = await connectManually(t, app, {}, `/?${askForReceipts(t, TOKEN)}`)
  client.stopReading()
  await client.send(text('export'))
  await client.send(GOODBYE)
  await client.read()
  t.equal(client.frames()[1]?.payload.length, 200_000)
  t.equal(client.closeCode, 1000)
})

// ── an unfinished message

exactTest('a message that is unfinished at the close timeout counts once', async (t, clock) => {
  const { client, ws, logs } = await startManual(t, {}, { handleIn () {} }, { level: 'info' })
  const message = text('é'.repeat(1000))
  ws.close()
  await client.send(message.subarray(0, 501))
  await clock.advance(11_000)
  await client.send(message.subarray(501), closeFrame(1000))
  client.socket.end()
  await clock.runUntil(() => logs.at(-1)?.msg === 'websocket closed')
  t.hasStrict(logs.at(-1), { messagesUnhandled: 1, closeUnconfirmed: undefined })
})

// ── `websocket: true` routes

for (const [options, ms] of [[{}, 30_000], [{ closeTimeoutMs: 7_000 }, 7_000]] as const) {
  test(`an unported route waits ${ms} ms with ${JSON.stringify(options)}`, async (t, clock) => {
    const { socket } = await startUnported(t, options)
    await clock.advance(ms - 1)
    t.equal(socket.destroyed, false)
    await clock.advance(1)
    t.equal(socket.destroyed, true)
  })
}

const UNPORTED_SHUTDOWNS = [
  { websock: {}, ms: 30_000 },
  { websock: { closeTimeoutMs: 7_000 }, ms: 7_000 },
  { websock: { closeTimeoutMs: 7_000 }, closeTimeout: 40_000, ms: 40_000 }
]

for (const { ms, websock, ...wsOptions } of UNPORTED_SHUTDOWNS) {
  const title = `a shutdown waits ${ms} ms for an unported route`
  // ws starts no timer for a client that has half-closed its socket.
  for (const isHalfClosed of [false, true]) {
    test(`${title}${isHalfClosed ? ', after a FIN' : ''}`, async (t, clock) => {
      let socket!: Socket
      const { app, port } = await startServer(t, (app) => {
        Object.assign(app.websocketServer.options, wsOptions)
        app.get('/', { websocket: true }, (websocket, request) => {
          socket = request.raw.socket
          websocket.on('message', () => websocket.send(Buffer.alloc(32 << 20)))
        })
      }, { websock })
      const client = await openRaw(t, port)
      client.socket.pause()
      client.write(text('export'))
      if (isHalfClosed) client.socket.end()
      await until(() => socket.writableLength > 0 && socket.readableEnded === isHalfClosed)
      void app.close()
      await clock.advance(ms - 1)
      t.equal(socket.destroyed, false)
      await clock.advance(1)
      t.equal(socket.destroyed, true)
    })
  }
}

const SILENT_CLIENTS = [
  { when: 'is idle', ms: 5_000 },
  { when: 'has a closeTimeout', closeTimeout: 40_000, ms: 40_000 },
  { when: 'may be downloading before a close', isClosing: true, ms: 30_000 },
  { when: 'pings instead of closing', sends: frame(9, Buffer.alloc(0)), ms: 30_000 },
  { when: 'sends instead of closing', sends: text('more'), ms: 30_000 }
]

for (const { when, ms, isClosing, sends, ...wsOptions } of SILENT_CLIENTS) {
  test(`a shutdown waits ${ms} ms for an unported socket that ${when}`, async (t, clock) => {
    let socket: Socket | undefined
    const { app, port } = await startServer(t, (app) => {
      Object.assign(app.websocketServer.options, wsOptions)
      app.get('/', { websocket: true }, (websocket, request) => {
        socket = request.raw.socket
        if (isClosing) websocket.close(1000)
      })
    })
    const client = await openRaw(t, port)
    await until(() => socket !== undefined)
    void app.close()
    if (sends !== undefined) {
      await wireUntilClose(client)
      const { bytesRead } = socket!
      client.write(sends)
      await until(() => socket!.bytesRead > bytesRead)
    }
    await clock.advance(ms - 1)
    t.equal(socket?.destroyed, false)
    await clock.advance(1)
    t.equal(socket?.destroyed, true)
  })
}

/** Connects a client that does not answer the close frame of a `websocket: true` route. */
async function startUnported (t: Test, websock: { closeTimeoutMs?: number }) {
  let socket!: Socket
  const { port } = await startServer(t, (app) => {
    app.get('/', { websocket: true }, (websocket, request) => {
      socket = request.raw.socket
      websocket.close(1000)
    })
  }, { websock })
  await wireUntilClose(await openRaw(t, port))
  return { socket }
}
