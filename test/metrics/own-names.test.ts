// An app without procedures may use the names of their metrics for its own.
import { Counter, Registry } from 'prom-client'
import t from 'tap'
import { websockMetrics } from '../../src/metrics/index.ts'
import { echo, startServer } from '../helpers/server.ts'

void t.test('an app can have its own websocket_procedure_calls_total', async (t) => {
  const registry = new Registry()
  const name = 'websocket_procedure_calls_total'
  const own = new Counter({ name, help: 'Our own calls', registers: [registry] })
  const { app } = await startServer(t, async (app) => {
    await app.register(websockMetrics, { registry })
    app.get('/', { websocketHandler: echo })
  })
  await app.close()
  t.equal(registry.getSingleMetric(name), own)
})
