import { createHook } from 'node:async_hooks'
import { setImmediate as turn, setTimeout as work } from 'node:timers/promises'
import t from 'tap'
import { connect, connectAndSend, refused } from '../../helpers/client.ts'
import { startEndings } from '../../helpers/endings.ts'
import { frame, openRaw, text, wire } from '../../helpers/raw.ts'
import { echo, startServer } from '../../helpers/server.ts'
import { turns } from '../../helpers/until.ts'

void t.test('repeated event loop stalls do not time out a responsive peer', async (t) => {
  const endings = await startEndings(t, {}, { heartbeatIntervalMs: 50, heartbeatTimeoutMs: 200 })
  const raw = await openRaw(t, endings.port)
  for (let pings = 1; pings <= 3; pings++) {
    await raw.until(() => wire(raw).length === pings)
    // The pong arrives in time, but this process reads it only after the timeout.
    raw.write(frame(10))
    const until = performance.now() + 500
    while (performance.now() < until);
    await turn()
  }
  t.strictSame([wire(raw), endings.ends], [['ping', 'ping', 'ping'], []])
})

void t.test('a disconnect is detected while reading is paused', async (t) => {
  const pauses = { init: (ws: { pause: () => void }) => ws.pause() }
  const endings = await startEndings(t, pauses, { heartbeatIntervalMs: 50 })
  const raw = await openRaw(t, endings.port)
  raw.write(text('never read'))
  raw.socket.destroy()
  await endings.until('ends')
  t.match(endings.ends, [{ reason: { type: 'remote', code: 1006 } }])
})

void t.test('only a silent client times out, not an active or paused one', async (t) => {
  const endings = await startEndings(t, {
    handleIn (data, ws) {
      if (data !== 'pause') return ws.push(`${data.length}`)
      ws.postAfter('paused', 1700)
      ws.pause()
    },
    handleInfo (info, ws) {
      ws.resume()
      return ws.push(`${String(info)} till now`)
    }
  }, { heartbeatIntervalMs: 50, heartbeatTimeoutMs: 1500 })
  const [answering, paused, part, silent] = [
    await connect(t, endings.url('/')),
    ...await Promise.all([1, 2, 3].map(() => openRaw(t, endings.port)))
  ] as const
  // One frame of 65 000 bytes, byte by byte, so that no frame is ever complete.
  const big = frame(1, 'x'.repeat(65_000))
  let sent = 5000
  part?.write(big.subarray(0, sent))
  const interval = setInterval(() => part?.write(big.subarray(sent, ++sent)), 10)
  t.teardown(() => clearInterval(interval))
  await paused?.write(text('pause')).until((raw) => wire(raw).includes('text paused till now'))
  await silent?.ended
  clearInterval(interval)
  await part?.write(big.subarray(sent)).until((raw) => wire(raw).includes('text 65000'))
  t.equal(await answering.ask('whole'), '5', 'ws answers pings, so this client stays connected')
})

void t.test('a client stays connected while a callback runs for its message', async (t) => {
  const endings = await startEndings(t, {
    async handleIn (data, ws) {
      if (data === 'question') await work(600)
      return ws.push(data)
    }
  }, { heartbeatIntervalMs: 50, heartbeatTimeoutMs: 100, idleTimeoutMs: 200, maxMailboxLength: 4 })
  const client = await connectAndSend(t, endings.url('/'), 'question')
  for (let n = 0; n < 10; n++) client.send(`${n}`)
  for (const expected of ['question', ...'0123456789']) t.equal(await client.next(), expected)
})

void t.test('an open connection has no timer', async (t) => {
  // process.getActiveResourcesInfo() leaves out timers that do not keep the process alive.
  const timers = new Set<number>()
  // Only timers of the server, because the clients' waits have timers too.
  const isServer = (stack = '') => /[\\/](src.server|node_modules.(ws|fastify))[\\/]/.test(stack)
  let started = 0
  const hook = createHook({
    init (id, type) {
      if (type !== 'Timeout' || !isServer(new Error().stack)) return
      started++
      timers.add(id)
    },
    destroy: (id) => { timers.delete(id) }
  }).enable()
  t.teardown(() => hook.disable())
  // A timer that is cleared at once, to prove that the hook sees timers.
  const endings = await startEndings(t, {
    init: (ws) => { ws.postAfter('never', 60_000).cancel() }
  }, { idleTimeoutMs: 60_000 })
  // One at a time, because macOS limits a server's backlog to 128 connections.
  for (let count = 0; count < 200; count++) {
    const client = await openRaw(t, endings.port)
    client.write(text('x'))
  }
  await endings.until('calls', 400)
  // The hook reports the end of a timer a little later.
  await turns()
  t.ok(started >= 200, 'each `init` started one')
  t.ok(timers.size < 20, `${timers.size} timers with 200 connections`)
})

for (const option of ['heartbeatIntervalMs', 'heartbeatTimeoutMs']) {
  void t.test(`a connection limit does not probe clients when ${option} is 0`, async (t) => {
    const server = await startServer(t, (app) => {
      app.get('/devices', { websocketOptions: { [option]: 0 }, websocketHandler: echo })
      app.get('/people', { websocketHandler: echo })
    }, { websock: { maxConnections: 2, heartbeatTimeoutMs: 50 } })
    const device = await openRaw(t, server.port, { path: '/devices' })
    const deadClient = await openRaw(t, server.port, { path: '/people' })
    t.equal((await refused(server.url('/devices'))).status, 503)
    await deadClient.ended
    await device.write(text('21.5')).until(() => wire(device).length > 0)
    t.strictSame(wire(device), ['text 21.5'])
    device.socket.destroy()
  })
}
