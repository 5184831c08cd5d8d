import { Registry } from 'prom-client'
import { websockMetrics } from '../../src/metrics/index.ts'
import { exactTest as test } from '../helpers/frozen-clock.ts'
import { connectManually } from '../helpers/manual-link.ts'
import { text } from '../helpers/raw.ts'
import { startServer } from '../helpers/server.ts'
import { gate, turns } from '../helpers/until.ts'

test('websocket_reserve_bytes shows the memory in use of both reserves', async (t) => {
  const registry = new Registry()
  const saved = gate()
  const { app } = await startServer(t, async (app) => {
    await app.register(websockMetrics, { registry })
    app.get('/', {
      websocketOptions: { maxBufferedBytes: 100_000 },
      websocketHandler: {
        init (_args, ws) { ws.subscribe('room') },
        handleIn: () => saved.opened
      }
    })
  })
  async function scrapeUsed (): Promise<unknown[]> {
    await turns()
    const { values } = await registry.getSingleMetric('websocket_reserve_bytes')!.get()
    const samples = values.map(({ labels, value }) => [labels.reserve, value] as const)
    t.strictSame(Object.fromEntries(samples), app.websock.stats().reserveBytes)
    return samples.filter(([, bytes]) => bytes > 0).map(([reserve]) => reserve)
  }

  const client = await connectManually(t, app)
  client.stopReading()
  t.strictSame(await scrapeUsed(), [])
  for (let count = 0; count < 3; count++) {
    app.websock.broadcast('room', Buffer.alloc(100_000))
    await turns()
  }
  t.strictSame(await scrapeUsed(), ['bursts'])
  await client.send(text('running'), text('queued'))
  client.reset()
  t.strictSame(await scrapeUsed(), ['backlogs'])
  saved.open()
  t.strictSame(await scrapeUsed(), [])
})
