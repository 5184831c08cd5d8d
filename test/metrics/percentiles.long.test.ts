import { setTimeout as wait } from 'node:timers/promises'
import { Registry } from 'prom-client'
import t from 'tap'
import { createProcedure } from '../../src/index.ts'
import { websockMetrics } from '../../src/metrics/index.ts'
import { connect } from '../../src/testing/index.ts'
import { skipWithout } from '../helpers/browser.ts'
import { readPage } from '../helpers/manual/pages.ts'
import { startServer } from '../helpers/server.ts'
import { startPrometheus } from './prometheus.ts'

const page = readPage('docs/deployment/observability.md')
const skip = skipWithout('prometheus')

void t.test('Prometheus evaluates the p99 query of the manual', { skip }, async (t) => {
  const callDurationBuckets = JSON.parse(/callDurationBuckets: (\[.*?\])/.exec(page)![1]!)
  const [query] = /^histogram_quantile[^`]*/m.exec(page)!
  const registry = new Registry()
  // The slow call is what is measured.
  const report = createProcedure().query({ handler: () => wait(120) })
  const { app, port } = await startServer(t, async (app) => {
    await app.register(websockMetrics, { registry, callDurationBuckets })
    app.get('/metrics', () => registry.metrics())
    app.get('/ws', { websocketHandler: { procedures: { report } } })
  }, { fastify: { forceCloseConnections: true } })
  const untilAnswered = await startPrometheus(t, port)
  await untilAnswered('websocket_procedure_duration_seconds_count', (series) => series.length > 0)

  const { api } = await connect(app, '/ws', { timeoutMs: 60_000 }) as any
  await api.report()
  const [p99] = await untilAnswered(query, ([first]) => Number.isFinite(first?.value))
  t.strictSame(p99?.metric, { procedure: 'report' })
  t.ok(p99!.value > 0.1 && p99!.value <= 10, `the p99 is ${p99?.value} s`)
})
