import { randomBytes } from 'node:crypto'
import t from 'tap'
import { connectRaw, connectRawTls, handshake, type RawClient } from '../../helpers/raw.ts'
import { HTTPS, startRoute, startServer, type Handler } from '../../helpers/server.ts'

// These tests depend on how the kernel drains a real socket, so they cannot run on a fake clock.
t.jobs = 2

/** Throttles a client. The kernel accepts the first 4 MB immediately, then 1.4 MB at a time. */
function readSlowly ({ socket }: RawClient, bytesPerMs: number): void {
  socket.on('data', (chunk: Buffer) => {
    socket.pause()
    setTimeout(() => socket.resume(), chunk.length / bytesPerMs)
  })
}

void t.test('progress within one large message counts', { buffered: true }, async (t) => {
  const bytes = randomBytes(16_000_000)
  const kinds = { TCP: {}, TLS: { https: HTTPS } }
  const limits = { heartbeatIntervalMs: 5000, heartbeatTimeoutMs: 5000, closeTimeoutMs: 5000 }
  await Promise.all(Object.entries(kinds).map(async ([kind, fastify]) => {
    const { port } = await startServer(t, (app) => {
      const stop: Handler = { init: (_args, ws) => ws.stop('normal', 1000, bytes) }
      app.get('/one', { websocketHandler: { init: (_args, ws) => ws.push(bytes) } })
      app.get('/last', { websocketHandler: stop })
    }, { fastify: fastify as object, websock: limits })
    await Promise.all(['/one', '/last'].map(async (path) => {
      const raw = await (kind === 'TLS' ? connectRawTls(t, port) : connectRaw(t, port))
      readSlowly(raw, 1500)
      raw.write(handshake(path))
      // It takes 11 s when the machine is not busy.
      await raw.until(({ size }) => size > bytes.length, 60_000)
      t.pass(`${path} over ${kind}`)
    }))
  }))
})

void t.test('init does not time out while the peer reads', { buffered: true }, async (t) => {
  const bytes = randomBytes(1_000_000)
  const { port, logs } = await startRoute(t, {
    async init (_args, ws) {
      for (let n = 0; n < 10; n++) {
        ws.send(bytes)
        await ws.drained()
      }
      return ws.push('end')
    }
  }, { initTimeoutMs: 50 })
  const raw = await connectRaw(t, port)
  // A part takes longer than `initTimeoutMs`.
  readSlowly(raw, 4000)
  raw.write(handshake('/'))
  await raw.until(({ size }) => size > 10 * bytes.length + 100)
  t.equal(raw.frames().at(-1)?.payload.toString(), 'end')
  t.strictSame(logs, [])
})
