import t from 'tap'
import { connect } from '../../helpers/client.ts'
import { startEndings } from '../../helpers/endings.ts'
import { openRaw, text, wire } from '../../helpers/raw.ts'
import { startServer } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

void t.test('app.close() closes all connections with the shutdown code', async (t) => {
  for (const shutdownCode of [undefined, 1001, 1000, 1013, 4000]) {
    const reasons: unknown[] = []
    const server = await startServer(t, (app) => {
      app.get('/', { websocketHandler: { terminate: (reason) => { reasons.push(reason) } } })
      app.get('/foreign', { websocket: true }, () => {})
    }, { websock: shutdownCode === undefined ? {} : { shutdownCode } })
    const paths = ['/', '/', '/', '/foreign']
    const clients = await Promise.all(paths.map((path) => connect(t, server.url(path))))
    await server.app.close()
    const end = { code: shutdownCode ?? 1012, reason: '' }
    for (const client of clients) t.strictSame(await client.closed, end)
    t.strictSame(reasons, Array.from({ length: 3 }, () => ({ type: 'shutdown' })))
    t.strictSame(server.logs, [])
    await t.rejects(connect(t, server.url('/')), { code: 'ECONNREFUSED' })
    await server.app.close()
  }
})

void t.test('a drain may take longer than the pluginTimeout of Fastify', async (t) => {
  const fastify = { pluginTimeout: 4000 }
  const order: string[] = []
  const server = await startServer(t, (app) => {
    app.addHook('onClose', async () => { order.push('onClose') })
    app.get('/', { websocketHandler: { terminate: () => { order.push('terminate') } } })
  }, { websock: { drain: { batchSize: 1, batchIntervalMs: 2200 } }, fastify })
  const clients = await Promise.all(['/', '/', '/'].map((path) => connect(t, server.url(path))))
  await server.app.close()
  for (const client of clients) t.strictSame(await client.closed, { code: 1012, reason: '' })
  t.strictSame(order, ['terminate', 'terminate', 'terminate', 'onClose'])
  t.strictSame(server.logs, [])
})

void t.test('a drain may block the process for longer than pluginTimeout', async (t) => {
  const pluginTimeout = 1500
  const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
  const hooksEnded = gate()
  const order: string[] = []
  const server = await startServer(t, (app) => {
    app.addHook('preClose', async () => hooksEnded.open())
    app.addHook('onClose', async () => { order.push('onClose') })
    app.get('/', {
      websocketOptions: { shutdownMessages: 'drop' },
      websocketHandler: {
        async terminate () {
          block(pluginTimeout)
          await hooksEnded.opened
          order.push('terminate')
        }
      }
    })
  }, { fastify: { pluginTimeout } })
  await connect(t, server.url('/'))
  // Node runs overdue timers of one length together, so this one would let Fastify's go first.
  setTimeout(() => {}, pluginTimeout)
  block(pluginTimeout / 5)
  await server.app.close()
  t.strictSame(order, ['terminate', 'onClose'])
})

void t.test('paused clients and clients that never read cannot block app.close()', async (t) => {
  const limits = { closeTimeoutMs: 300, terminateTimeoutMs: 300, maxMailboxLength: 10 }
  const endings = await startEndings(t, {
    handleIn (data, ws) {
      if (data === 'pause') ws.pause()
      if (data === 'fill') return ws.push(Buffer.alloc(16 << 20) as never)
      if (data === 'hang') return new Promise(() => {})
    }
  }, { ...limits, maxBufferedBytes: 1 << 30 })
  const paused = await openRaw(t, endings.port)
  const answering = await connect(t, endings.url('/'))
  const flooded = await openRaw(t, endings.port)
  const notReading = await openRaw(t, endings.port)
  notReading.socket.pause()
  paused.write(text('pause'))
  answering.send('pause')
  flooded.write(text('hang'))
    .write(Buffer.concat(Array.from({ length: 1000 }, () => text('flood'))))
  notReading.write(text('fill'))
  await endings.until('calls', 8)
  const from = performance.now()
  await endings.app.close()
  const ms = performance.now() - from
  t.ok(ms >= 280 && ms < 20_000, `${ms} ms`)
  t.strictSame(await answering.closed, { code: 1012, reason: '' }, 'a paused client can close')
  t.strictSame(wire(paused), ['close 1012'])
  t.equal(endings.ends.length, 4)
  t.ok(endings.ends.every(({ reason }) => reason.type === 'shutdown'))
  t.equal(endings.calls.length, 8)
})
