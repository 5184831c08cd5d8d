import { setTimeout as wait } from 'node:timers/promises'
import { Registry } from 'prom-client'
import t from 'tap'
import { createProcedure } from '../../src/index.ts'
import { websockMetrics } from '../../src/metrics/index.ts'
import { connect as connectToApp } from '../../src/testing/index.ts'
import { startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect, refused } from '../helpers/client.ts'
import { startExample } from '../helpers/example.ts'
import { readPage } from '../helpers/manual/pages.ts'
import { startServer } from '../helpers/server.ts'
import { startPrometheus } from './prometheus.ts'

const skip = skipWithout('prometheus') || skipWithout('redis-server')

void t.test('Prometheus evaluates the queries of the manual', { skip }, async (t) => {
  const redis = await startRedis(t)
  const server = await startExample(t, 0, { REDIS_URL: `redis://127.0.0.1:${redis.port}` })
  const untilAnswered = await startPrometheus(t, server.port)
  const up = async (query: string, wanted: (value: number) => boolean): Promise<void> => {
    const [series] = await untilAnswered(query, ([first]) =>
      first !== undefined && wanted(first.value))
    t.ok(series, `${query} is ${series?.value}`)
  }
  await up('websocket_engine_ready', (value) => value === 1)

  // The load: three clients chat, three echo, and in each round one leaves and one is refused.
  const chatters = await Promise.all(Array.from({ length: 3 }, (_, n) =>
    connect(t, server.ws(`/ws/chat/lobby?nick=n${n}`))))
  const all = await Promise.all(Array.from({ length: 3 }, () => connect(t, server.ws('/ws/echo'))))
  const over = new AbortController()
  const load = async (): Promise<void> => {
    for (let round = 0; !over.signal.aborted; round++) {
      for (const chatter of chatters) chatter.send({ event: 'say', text: `round ${round}` })
      for (const echo of all) echo.send('hello')
      const leaver = await connect(t, server.ws('/ws/echo'))
      leaver.close(4000 + (round % 2))
      await leaver.closed
      await refused(server.ws('/ws/echo'), { origin: 'https://elsewhere.example' })
      await wait(50)
    }
  }
  const underLoad = load()

  // What the answers to some queries must contain. No answer may be empty.
  const answers: Readonly<Record<string, RegExp>> = {
    'sum by (route, state) (websocket_connections)': /"state":"open".*"value":3/,
    websocket_connections_accepted_total: /"route":"\/ws\/echo"/,
    'websocket_connections_closed_total[5m]': /"code":"4000"/,
    websocket_upgrades_refused_total: /FST_WEBSOCK_ORIGIN_REFUSED/,
    'topk(5,': /"callback":"handleIn"/
  }
  const page = readPage('docs/deployment/observability.md')
  const queries = [...page.matchAll(/```promql\n([^]*?)```/g)]
    .flatMap(([, block = '']) => block.split('\n\n'))
    // The next test evaluates this one.
    .filter((query) => !query.includes('histogram_quantile'))
  t.equal(queries.length, 7)
  for (const query of queries) {
    const [, wanted = /./] = Object.entries(answers).find(([part]) => query.includes(part)) ?? []
    const isWanted = (series: unknown): boolean => wanted.test(JSON.stringify(series).slice(1, -1))
    const series = await untilAnswered(query, isWanted)
    t.ok(series.every(({ value }) => Number.isFinite(value)), query)
  }
  over.abort()
  await underLoad

  await redis.kill()
  await up('websocket_engine_ready', (value) => value === 0)
  await up('sum by (engine) (increase(websocket_engine_outages_total[5m]))', (value) => value > 0)
})

const page = readPage('docs/deployment/observability.md')

void t.test('Prometheus evaluates the p99 query of the manual', {
  skip: skipWithout('prometheus')
}, async (t) => {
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

  const { api } = await connectToApp(app, '/ws', { timeoutMs: 60_000 }) as any
  await api.report()
  const [p99] = await untilAnswered(query, ([first]) => Number.isFinite(first?.value))
  t.strictSame(p99?.metric, { procedure: 'report' })
  t.ok(p99!.value > 0.1 && p99!.value <= 10, `the p99 is ${p99?.value} s`)
})
