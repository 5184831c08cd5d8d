import { Gauge, Registry } from 'prom-client'
import t from 'tap'
import { websockMetrics } from '../../src/metrics/index.ts'
import { connect } from '../helpers/client.ts'
import { startWithMetrics } from '../helpers/metrics.ts'
import { dial, post } from '../helpers/polling/server.ts'
import { echo, startServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

void t.test('the log, the stats and the metrics show the transport', async (t) => {
  const { app, url, http, logs, registry } = await startWithMetrics(t, (app) => {
    app.get('/', { websocketOptions: { longPolling: true }, websocketHandler: echo })
    app.get('/other', { websocketHandler: echo })
  }, { level: 'debug' })
  const transportsIn = (message: string): unknown[] =>
    logs.filter(({ msg }) => msg === message).map(({ transport }) => transport)
  const { client, opened } = dial(t, url('/'))
  await opened()
  // The second response has the first receipt.
  await until(() => app.websock.stats().polling?.responses[200] === 2)
  await connect(t, url('/'))
  await connect(t, url('/other'))
  await post(http('/'), 'nonsense')

  t.strictSame(transportsIn('websocket opened'), ['polling', 'websocket', undefined])
  const { routes, polling } = app.websock.stats()
  t.strictSame(routes['/']?.transports, { websocket: 1, polling: 1 })
  t.notOk('transports' in routes['/other']!)
  t.strictSame(polling, { responses: { 200: 2, 400: 1 }, relayed: 0 })
  const lines = (await registry.metrics()).split('\n')
  t.strictSame(lines.filter((line) => /^websocket_(transport|polling)/.test(line)), [
    'websocket_transport_connections{route="/",transport="websocket"} 1',
    'websocket_transport_connections{route="/",transport="polling"} 1',
    'websocket_polling_responses_total{status="200"} 2',
    'websocket_polling_responses_total{status="400"} 1',
    'websocket_polling_relayed_total 0'
  ])

  client.close()
  await until(() => transportsIn('websocket closed').length > 0)
  t.strictSame(transportsIn('websocket closed'), ['polling'])
  t.strictSame(app.websock.stats().routes['/']?.transports, { websocket: 1, polling: 0 })
  await app.close()
  t.strictSame(registry.getMetricsAsArray(), [])
})

void t.test('an app without the option has no new field or metric', async (t) => {
  const registry = new Registry()
  const own = new Gauge({ name: 'websocket_transport_connections', help: 'own', registers: [] })
  registry.registerMetric(own)
  const { app, url, logs } = await startServer(t, async (app) => {
    await app.register(websockMetrics, { registry })
    app.get('/', { websocketHandler: echo })
  }, { level: 'debug' })
  ;(await connect(t, url('/'))).close()
  await until(() => logs.some(({ msg }) => msg === 'websocket closed'))
  t.notMatch(JSON.stringify([logs, app.websock.stats()]), /transport|polling/)
  t.notMatch(await registry.metrics(), /polling/)
})
