import { hasSubscribers } from 'node:diagnostics_channel'
import Fastify from 'fastify'
import { Registry } from 'prom-client'
import t from 'tap'
import websock, { createProcedure } from '../../src/index.ts'
import { websockMetrics } from '../../src/metrics/index.ts'
import { connect } from '../../src/testing/index.ts'
import type { Teardown } from '../helpers/server.ts'

const NAME = 'websocket_procedure_duration_seconds'
const procedure = createProcedure()
const procedures = {
  get: procedure.query({ handler: () => 1 }),
  fail: procedure.mutation({ handler () { throw new Error('bug') } }),
  unused: procedure.query({ handler: () => 1 })
}

async function start (t: Teardown, options: object) {
  const registry = new Registry()
  const app = Fastify()
  t.teardown(() => app.close())
  await app.register(websock)
  await app.register(websockMetrics, { registry, ...options })
  await app.register(async (child) => {
    // A context may have a decorator of its own, for example one that prefixes topics.
    child.decorate('websock', Object.create(app.websock))
    child.get('/ws', { websocketHandler: { procedures } })
  })
  const { api } = await connect(app, '/ws', { timeoutMs: 60_000 }) as any
  const lines = async () => (await registry.metrics()).split('\n')
    .filter((line) => line.startsWith(NAME) && !line.includes('_sum'))
  return { app, api, lines }
}

void t.test('there is no histogram by default', async (t) => {
  const { api, lines } = await start(t, {})
  await api.get()
  t.strictSame(await lines(), [])
  t.notOk(hasSubscribers('fastify-websock:request:start'))
})

void t.test('records each call of its own app, until that closes', async (t) => {
  const options = { callDurationBuckets: [1e-9, 600] }
  const [{ app, api, lines }, other] = [await start(t, options), await start(t, options)]
  await Promise.all(Array.from({ length: 3 }, () => api.get()))
  await t.rejects(api.fail())
  await t.rejects(api.chosenByTheClient())
  await other.api.get()

  const seriesOf = (path: string, kind: string, count: number) => {
    const labels = `route="/ws",procedure="${path}",procedure_kind="${kind}"`
    return [
      `${NAME}_bucket{le="1e-9",${labels}} 0`,
      `${NAME}_bucket{le="600",${labels}} ${count}`,
      `${NAME}_bucket{le="+Inf",${labels}} ${count}`,
      `${NAME}_count{${labels}} ${count}`
    ]
  }
  t.strictSame(await lines(), [
    ...seriesOf('get', 'query', 3),
    ...seriesOf('fail', 'mutation', 1),
    ...seriesOf('unused', 'query', 0)
  ])

  await Promise.all([app.close(), other.app.close()])
  t.strictSame(await lines(), [])
  t.notOk(hasSubscribers('fastify-websock:request:start'))
})

void t.test('rejects buckets that are not ascending positive numbers', async (t) => {
  for (const callDurationBuckets of [true, [], [0], [2, 1], [1, 1], ['1'], [1, Infinity]]) {
    await t.rejects(start(t, { callDurationBuckets }), { code: 'FST_WEBSOCK_INVALID_OPTION' })
  }
})
