import { Registry } from 'prom-client'
import t from 'tap'
import websockPlugin from '../../src/index.ts'
import { websockMetrics } from '../../src/metrics/index.ts'
import { findFreePort, startRedis } from '../helpers/brokers.ts'
import { connectAdmin } from '../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { readPage } from '../helpers/manual/pages.ts'
import { aborted, Peer, procedure } from '../helpers/procedures/server.ts'
import { startBusyNode } from '../helpers/pubsub/busy-node.ts'
import { room } from '../helpers/pubsub/kept-rooms.ts'
import { buildApp, type App } from '../helpers/server.ts'
import { startPrometheus } from './prometheus.ts'

const skip = skipWithout('prometheus') || skipWithout('redis-server')
// Without `for`, one bad sample fires an alert. alert-rules.long.test.ts tests the delays.
const RULES = readPage('example/recipes/alerts.yml').replace(/^ +for: .*\n/gm, '')
const FIRED = 'last_over_time(ALERTS{alertstate="firing"}[1h])'
const MESSAGE = { event: 'said', n: 1 } as const

void t.test('no alert fires on a busy node, and each fires for its own failure', {
  skip
}, async (t) => {
  const redis = await startRedis(t)
  const admin = await connectAdmin(t, redis.port)
  const node = await startBusyNode(t, redis.port, addRoutes, {
    fastify: { forceCloseConnections: true }
  })
  const { websock } = node.app
  const open = async (path: string): Promise<Peer> => new Peer(await connect(t, node.url(path)))
  const untilAnswered = await startPrometheus(t, node.port, RULES)
  const expected: string[] = []
  const assertAlsoFires = async (...alerts: string[]): Promise<void> => {
    expected.push(...alerts)
    const series = await untilAnswered(FIRED, ({ length }) => length >= expected.length)
    const fired = series.map(({ metric: { alertname, route = '' } }) => `${alertname}${route}`)
    t.strictSame(fired.sort(), expected.sort(), `fires ${alerts.join(' and ') || 'nothing'}`)
  }

  const healthy = await open('/healthy')
  const over = new AbortController()
  await Promise.all([
    sendTraffic(healthy, over.signal),
    // Three scrapes have seen a subscription and a message in flight.
    untilAnswered(
      'count_over_time((websocket_kept_held > 0 and on () websocket_engine_ready == 0)[1m:1s])',
      ([samples]) => samples !== undefined && samples.value >= 3
    ).finally(() => over.abort())
  ])
  await assertAlsoFires()

  const [throwing, hanging] = [await open('/throwing'), await open('/hanging')]
  for (let ref = 1; ref <= 5; ref++) {
    await throwing.ask('throw')
    hanging.call('hang', ref)
    // This is what the client sends at its timeout.
    hanging.leave(ref)
  }
  await assertAlsoFires('WebsocketCallsFailing/throwing', 'WebsocketCallsFailing/hanging')

  await admin.ask('ACL', 'SETUSER', 'default', '-publish')
  websock.publish('news', 'rejected')
  await assertAlsoFires('WebsocketPublicationsLost')

  node.link.disconnect()
  await assertAlsoFires('WebsocketBrokerDisconnected')

  await websock.broadcast(room('a'), MESSAGE)
  await assertAlsoFires('WebsocketHistoryUnconfirmed')

  // More than the 16 MiB that are buffered during an outage.
  const large = { ...MESSAGE, text: 'x'.repeat(500_000) }
  for (let n = 0; n < 40; n++) void websock.broadcast(room('a'), { ...large, n })
  await assertAlsoFires('WebsocketHistoryLost')
})

void t.test('a restart fires no alert after cancelled streams and a few errors', {
  skip: skipWithout('prometheus')
}, async (t) => {
  const port = await findFreePort()
  async function startNode (): Promise<App> {
    const { app } = buildApp(t, { fastify: { forceCloseConnections: true } })
    await app.register(websockPlugin)
    await addRoutes(app)
    await app.listen({ host: '127.0.0.1', port })
    return app
  }
  const old = await startNode()
  const untilAnswered = await startPrometheus(t, port, RULES)
  const untilTrue = (query: string) => untilAnswered(query, ({ length }) => length > 0)

  const peer = new Peer(await connect(t, `ws://127.0.0.1:${port}/healthy`))
  // Each round is scraped, so that `increase` sees the counters grow.
  for (let round = 1; round <= 7; round++) {
    await sendRound(peer, round)
    for (let post = 0; post < 20; post++) await peer.ask('post')
    await peer.ask('throw')
    await untilTrue(`websocket_requests_total{status="500"} == ${round}`)
  }

  await old.close()
  await untilTrue('up == 0')
  await startNode()
  // The rules have been evaluated several times since the first scrape of the new process.
  await untilTrue('up == 1')
  await untilTrue('min_over_time(up[3s]) == 1')
  t.strictSame(await untilAnswered(FIRED, () => true), [])
})

async function addRoutes (app: App): Promise<void> {
  const registry = new Registry()
  await app.register(websockMetrics, { registry })
  app.get('/metrics', () => registry.metrics())
  const procedures = {
    post: procedure.mutation({
      handler: () => {
        app.websock.publish('news', 'posted')
        return app.websock.broadcast(room('a'), MESSAGE)
      }
    }),
    watch: procedure.stream({
      async * handler (_input, call) {
        yield 'first'
        await aborted(call.signal)
      }
    }),
    throw: procedure.query({ handler: () => { throw new Error('the database is down') } }),
    hang: procedure.query({ handler: (_input, call) => aborted(call.signal) })
  }
  for (const path of ['/healthy', '/throwing', '/hanging']) {
    app.get(path, { websocketHandler: { procedures } } as never)
  }
}

/** Posts messages, and starts and cancels streams, until the signal is aborted. */
async function sendTraffic (peer: Peer, signal: AbortSignal): Promise<void> {
  for (let ref = 1; !signal.aborted; ref++) await sendRound(peer, ref)
}

async function sendRound (peer: Peer, ref: number): Promise<void> {
  await peer.ask('post')
  peer.stream('watch', ref)
  await peer.next()
  peer.leave(ref)
  await peer.next()
}
