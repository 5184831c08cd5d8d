// An app without procedures may use their names for something of its own.
import { Counter, Registry } from 'prom-client'
import t from 'tap'
import { websockMetrics } from '../../src/metrics/index.ts'
import { connect } from '../helpers/client.ts'
import { echo, startRoute, startServer } from '../helpers/server.ts'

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

void t.test('a handler can have a getter `procedures` that throws at startup', async (t) => {
  const handler = { ...echo, get procedures (): never { throw new Error('not connected yet') } }
  const server = await startRoute(t, handler as never)
  t.equal(await (await connect(t, server.url('/'))).ask('hello'), 'hello')
  t.match(server.logs, [{ level: 40, err: { message: 'not connected yet' } }])
})
