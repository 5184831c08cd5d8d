import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import t from 'tap'
import type { TerminateReason } from '../../src/index.ts'
import { connect, type Client } from '../helpers/client.ts'
import { connectRaw, connectRawTls, handshake, text, type RawClient } from '../helpers/raw.ts'
import { HTTPS, startRoute, startServer, type Handler } from '../helpers/server.ts'
import { serveSlowly } from '../helpers/slow-link.ts'

t.jobs = 3

/** Takes 1.5 s over the slow link, which is longer than every timeout. */
const BYTES = randomBytes(1_500_000)
const PARTS = Array.from({ length: 150 }, (_none, i) => BYTES.subarray(i * 1e4, (i + 1) * 1e4))
const LIMITS = {
  heartbeatIntervalMs: 500,
  heartbeatTimeoutMs: 500,
  idleTimeoutMs: 1000,
  initTimeoutMs: 500,
  closeTimeoutMs: 500,
  maxMessageBytes: 2_000_000,
  maxBufferedBytes: 100_000
}

async function receiveAll (client: Client): Promise<Buffer> {
  const parts: Buffer[] = []
  while (parts.length < PARTS.length) parts.push(await client.next() as Buffer)
  return Buffer.concat(parts)
}

for (const slowPeer of ['close', 'drop', 'wait'] as const) {
  for (const compress of [false, true]) {
    const name = `slow transfers do not time out: slowPeer ${slowPeer}, compress ${compress}`
    void t.test(name, { buffered: true }, async (t) => {
      const handlers: Record<string, Handler> = {
        '/one': { init: (_args, ws) => ws.push(BYTES) },
        '/list': { init (_args, ws) { ws.subscribe('ticks'); return ws.push(PARTS) } },
        '/stream': {
          init: async (_args, ws) => {
            for (const part of PARTS) { ws.send(part); await ws.drained() }
          }
        },
        '/upload': { handleIn: ({ data }, _state, ws) => ws.push(`${data.length}`) },
        '/last': { init: (_args, ws) => ws.stop('normal', 4000, PARTS) }
      }
      const { app } = await startServer(t, (app) => {
        for (const path in handlers) app.get(path, { websocketHandler: handlers[path] as Handler })
      }, { websock: { ...LIMITS, slowPeer, compress } })
      const ticks = setInterval(() => app.websock.broadcast('ticks', 'tick'), 50)
      t.teardown(() => clearInterval(ticks))
      const url = await serveSlowly(t, app)
      const open = (path: string): Promise<Client> => connect(t, url(path))
      const [one, list, stream] = [await open('/one'), await open('/list'), await open('/stream')]
      t.strictSame(await one.next(), BYTES, 'one large message')
      t.strictSame(await receiveAll(list), BYTES, 'a list')
      t.strictSame(await receiveAll(stream), BYTES, 'a stream')
      // A busy client may need longer to compress a message than it may be idle.
      const perMessageDeflate = { threshold: BYTES.length + 1 }
      const upload = await connect(t, url('/upload'), { perMessageDeflate })
      const last = await open('/last')
      t.equal(await upload.ask(BYTES), '1500000', 'an upload')
      t.strictSame(await receiveAll(last), BYTES, 'the last messages before our close')
      t.strictSame(await last.closed, { code: 4000, reason: '' })
      for (let n = 0; n < 100; n++) t.equal(await list.next(), 'tick', 'receiving is activity')
    })
  }
}

void t.test('a stuck peer times out with any slowPeer', { buffered: true }, async (t) => {
  for (const slowPeer of ['close', 'drop', 'wait'] as const) {
    const { app } = await startRoute(t, {
      // More than the kernel takes for a peer that does not read.
      init: (_args, ws) => ws.push(Array.from({ length: 12 }, () => BYTES)),
      terminate: (reason) => { ended(reason) }
    }, { ...LIMITS, slowPeer })
    let ended: (reason: TerminateReason) => void = () => {}
    const end = new Promise<TerminateReason>((resolve) => { ended = resolve })
    const client = await connect(t, (await serveSlowly(t, app))('/'))
    client.socket.pause()
    t.strictSame(await end, { type: 'timeout' }, slowPeer)
  }
})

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

const name = 'closeTimeoutMs applies after a FIN even if the handler keeps sending'
void t.test(name, { buffered: true }, async (t) => {
  const { app, logs } = await startRoute(t, {
    async handleIn (_message, _state, ws) {
      // The peer still receives these when it sends its FIN.
      for (const part of PARTS.slice(0, 9)) ws.send(part)
      await once(ws.signal, 'abort')
      while (ws.send(PARTS[0] as Buffer)) await ws.drained()
    }
  }, { ...LIMITS, terminateTimeoutMs: 10_000 })
  const url = new URL((await serveSlowly(t, app))('/'))
  const raw = await connectRaw(t, Number(url.port), { allowHalfOpen: true })
  raw.write(handshake('/')).write(text('go'))
  await raw.until(({ status }) => status === 101)
  raw.socket.end()
  await raw.ended
  await app.close()
  t.strictSame(logs, [], 'the callback could send no more within terminateTimeoutMs')
  t.ok(raw.size > 10_000, 'it has sent something')
})
