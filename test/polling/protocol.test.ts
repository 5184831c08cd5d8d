import dns from 'node:dns'
import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import websock from '../../src/index.ts'
import { findInternals } from '../../src/server/plugin/plugin.ts'
import { closeFrame, frame, text } from '../helpers/frames.ts'
import { KIB } from '../helpers/memory.ts'
import {
  headOf, openSocket, post, RawConnection, startPolling, TestClock, textsOf, TYPE
} from '../helpers/polling/server.ts'
import { buildApp, echo, listen, type Handler } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

void t.test('open returns a token, the subprotocol and the cookies of hooks', async (t) => {
  const { app } = buildApp(t)
  await app.register(websock, { longPolling: true, subprotocols: ['b'], drain: { timeoutMs: 50 } })
  app.addHook('onRequest', async (_request, reply) => {
    reply.raw.writeEarlyHints({ link: '</app.js>; rel=preload; as=script' })
    reply.header('set-cookie', ['one=1', 'two=2'])
  })
  app.get('/', { websocketHandler: echo })
  const { status, headers, body } = await post((await listen(app)).http('/'), 'open a,b')
  t.equal(status, 200)
  t.match(String(body), /^[\w-]{12}\.[\w-]{22} b$/)
  t.equal(headers['content-type'], TYPE)
  t.strictSame(headers['set-cookie'], ['one=1', 'two=2'])
})

void t.test('open accepts as long a subprotocol as an upgrade does', async (t) => {
  const { http } = await startPolling(t, echo, { subprotocols: ['chat'] })
  t.equal((await post(http('/'), `open chat,bearer.${'x'.repeat(15 * KIB)}`)).status, 200)
  t.equal((await post(http('/'), `open chat,bearer.${'x'.repeat(16 * KIB)}`)).status, 400)
})

void t.test('repeats bytes until a poll acknowledges them', async (t) => {
  const { http } = await startPolling(t)
  const connection = await RawConnection.open(http('/'))
  await connection.send(0, text('one'))
  t.strictSame(textsOf(await connection.poll(0)), ['one'])
  await connection.send(9, text('two'))
  t.strictSame(textsOf(await connection.poll(0)), ['one', 'two'])
  t.strictSame(textsOf(await connection.poll(5)), ['two'])
})

void t.test('skips the bytes of a send that it has already received', async (t) => {
  const { http } = await startPolling(t)
  const connection = await RawConnection.open(http('/'))
  const bytes = Buffer.concat([text('one'), text('two')])
  for (const [from, to] of [[0, 12], [0, 12], [4, 18], [0, 9]] as const) {
    t.equal((await connection.send(from, bytes.subarray(from, to))).status, 200)
  }
  t.strictSame(textsOf(await connection.poll(0)), ['one', 'two'])
})

void t.test('a wrong offset is rejected, and the connection continues', async (t) => {
  const { http } = await startPolling(t)
  const connection = await RawConnection.open(http('/'))
  t.equal((await connection.poll(1)).status, 400)
  t.equal((await connection.send(1, text('lost'))).status, 400)
  await connection.send(0, text('one'))
  t.strictSame(textsOf(await connection.poll(0)), ['one'])
})

void t.test('a new poll ends the held one, but a late copy of an old one does not', async (t) => {
  const { app, http } = await startPolling(t)
  const clock = new TestClock(app)
  const connection = await RawConnection.open(http('/'))
  await connection.send(0, text('one'))
  await connection.poll(0)
  const first = connection.poll(5)
  await clock.pollIsHeld()
  const second = connection.poll(5)
  t.match(await first, { status: 200, body: { length: 0 } })
  t.match(await connection.poll(0), { status: 200, body: { length: 0 } })
  await connection.send(9, text('two'))
  t.strictSame(textsOf(await second), ['two'])
})

void t.test('a response has at most 128 KiB', async (t) => {
  const large = 'x'.repeat(200 * KIB)
  const { http } = await startPolling(t, { init: (_args, ws) => ws.push(large, {}) })
  const connection = await RawConnection.open(http('/'))
  t.equal((await connection.poll(0)).body.length, 128 * KIB)
  t.equal((await connection.poll(128 * KIB)).body.length, 72 * KIB + 10)
})

void t.test('a response ends at 128 KiB in the middle of a smaller message', async (t) => {
  const { http } = await startPolling(t)
  const connection = await RawConnection.open(http('/'))
  const message = text('x'.repeat(50 * KIB))
  for (let index = 0; index < 3; index++) await connection.send(index * message.length, message)
  t.equal((await connection.poll(0)).body.length, 128 * KIB)
  t.equal((await connection.poll(128 * KIB)).body.length, 22 * KIB + 3 * 4)
})

void t.test('holds a poll for 20 s, and ends a connection after 40 s without one', async (t) => {
  const { app, http } = await startPolling(t)
  const clock = new TestClock(app)
  const connection = await RawConnection.open(http('/'))
  const poll = connection.poll(0)
  await clock.pollIsHeld()
  await clock.pass(19_999)
  t.strictSame(app.websock.stats().polling?.responses, { 200: 1 }, 'only open is answered')
  await clock.pass(1)
  t.match(await poll, { status: 200, body: { length: 0 } })
  await clock.pass(39_999)
  t.equal(app.websock.connections.size, 1)
  await clock.pass(1)
  t.equal((await connection.poll(0)).status, 410)
  t.strictSame(app.websock.stats().routes['/']?.closed, { remote: { 1006: 1 } })
})

void t.test('a connection outlasts the 30 s that a client waits for a lost response', async (t) => {
  const { app, http } = await startPolling(t)
  const clock = new TestClock(app)
  const connection = await RawConnection.open(http('/'))
  await connection.send(0, text('one'))
  await connection.poll(0)
  await clock.pass(31_000)
  t.strictSame(textsOf(await connection.poll(0)), ['one'])
})

void t.test('a stall of the server gives a connection another 40 s', async (t) => {
  const { app, http } = await startPolling(t)
  const clock = new TestClock(app)
  const connection = await RawConnection.open(http('/'))
  const { loop } = findInternals(app)!
  loop.recentStallMs = () => 25_000
  await clock.pass(40_000)
  loop.recentStallMs = () => 0
  await clock.pass(39_999)
  t.equal((await connection.send(0, text('one'))).status, 200)
  await clock.pass(1)
  t.equal((await connection.poll(0)).status, 410)
})

void t.test('closes after a protocol error when the close frame is acknowledged', async (t) => {
  const { app, http } = await startPolling(t, echo, { closeTimeoutMs: 60_000 })
  const connection = await RawConnection.open(http('/'))
  await connection.send(0, frame(1, 'one', { masked: false }))
  const { body } = await connection.poll(0)
  t.equal(body.readUInt16BE(2), 1002)
  t.strictSame((await connection.poll(0)).body, body, 'a lost close frame is repeated')
  t.equal((await connection.poll(body.length)).status, 410)
  t.equal(app.websock.stats().routes['/']?.timeouts.close, 0)
})

void t.test('during a drain, probe and open fail, but poll and send work', async (t) => {
  const handler: Handler = { handleDrain: (_info, _state, ws) => ws.push('bye') }
  const { app, http } = await startPolling(t, handler, {}, {
    websock: { drain: { timeoutMs: 60_000 } }
  })
  const connection = await RawConnection.open(http('/'))
  t.equal((await post(http('/'), 'probe')).status, 200)
  const closed = app.close()
  await until(() => app.websock.stats().routes['/']?.messagesSent === 1)
  t.equal((await post(http('/'), 'probe')).status, 503)
  t.equal((await post(http('/'), 'open ')).status, 503)
  const answer = await connection.poll(0)
  t.equal(textsOf(answer)[0], 'bye')
  t.equal(answer.headers.connection, 'close')
  t.equal((await connection.send(0, closeFrame(1012))).status, 200)
  t.equal((await connection.poll(answer.body.length)).status, 410)
  await closed
})

void t.test('an upload that has stalled does not delay app.close()', async (t) => {
  const { app, port } = await startPolling(t)
  const clock = new TestClock(app)
  const { socket, received } = openSocket(t, port)
  socket.write(`${headOf(1000)}incomplete`)
  await clock.started(20_000)
  const closed = app.close()
  await until(() => socket.closed)
  t.match(received(), /^HTTP\/1.1 503 /)
  await closed
})

/** Reads the address only when the test allows it. */
function readAddressLater (): { handler: Handler, read: () => Promise<unknown> } {
  const allowed = gate()
  const addresses: unknown[] = []
  return {
    handler: {
      async init ({ request }) {
        await allowed.opened
        addresses.push(request.ip)
      }
    },
    async read () {
      allowed.open()
      await until(() => addresses.length > 0)
      return addresses[0]
    }
  }
}

void t.test('init can read the address after the socket of open has closed', async (t) => {
  const { handler, read } = readAddressLater()
  const { app, http } = await startPolling(t, handler)
  const closed = new Promise((resolve) => {
    app.server.once('connection', (socket) => socket.on('close', resolve))
  })
  await post(http('/'), 'open ', { connection: 'close' })
  await closed
  t.equal(await read(), '127.0.0.1')
})

void t.test('works on an HTTP/2 server', async (t) => {
  const { handler, read } = readAddressLater()
  const { http } = await startPolling(t, { ...echo, ...handler }, {}, {
    fastify: { http2: true } as object
  })
  const session = connectHttp2(http('/'))
  const ask = async (body: string | Buffer): Promise<Buffer> => {
    const stream = session.request({ ':method': 'POST', accept: TYPE, origin: http('') })
    return Buffer.concat(await stream.end(body).toArray())
  }
  const token = String(await ask('open ')).trim()
  await ask(Buffer.concat([Buffer.from(`send ${token} 0\n`), text('one')]))
  t.equal(await read(), '127.0.0.1')
  t.equal(String((await ask(`poll ${token} 0`)).subarray(2)), 'one')
  session.close()
  await once(session, 'close')
})

void t.test('serves each address of localhost', {
  skip: process.platform !== 'linux' && 'only Linux has a second loopback address'
}, async (t) => {
  const addresses = [{ address: '127.0.0.1', family: 4 }, { address: '127.0.0.2', family: 4 }]
  const { lookup } = dns
  t.capture(dns, 'lookup', (host: string, options: any, done: any) => {
    if (host !== 'localhost') lookup(host, options, done)
    else if (typeof options === 'function') options(null, '127.0.0.1', 4)
    else done(null, addresses)
  })
  const { app } = buildApp(t)
  await app.register(websock, { longPolling: true })
  app.get('/', { websocketHandler: echo })
  await app.listen({ host: 'localhost', port: 0 })
  t.equal(app.addresses().length, 2)
  for (const { address, port } of app.addresses() as AddressInfo[]) {
    t.equal((await post(`http://${address}:${port}/`, 'probe')).status, 200, address)
  }
})

void t.test('an open that is aborted during a hook creates no connection', async (t) => {
  const hook = gate()
  const { app } = buildApp(t)
  await app.register(websock, { longPolling: true })
  app.get('/', { onRequest: () => hook.opened, websocketHandler: echo })
  const { port } = await listen(app)
  const { socket } = openSocket(t, port)
  socket.write(`${headOf(5)}open `)
  await until(() => app.websock.stats().upgradesPending === 1)
  socket.destroy()
  await until(() => app.websock.stats().upgradesPending === 0)
  hook.open()
  await post(`http://127.0.0.1:${port}/`, 'probe')
  t.equal(app.websock.stats().routes['/']?.accepted, 0)
})
