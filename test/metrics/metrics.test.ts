import { AggregatorRegistry, Counter, Registry } from 'prom-client'
import t, { type Test } from 'tap'
import websock, { type WebsockOptions } from '../../src/index.ts'
import { websockMetrics } from '../../src/metrics/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { simulateRemoteCrash } from '../../src/testing/index.ts'
import { ask, connect, refused } from '../helpers/client.ts'
import { exactTest as test } from '../helpers/frozen-clock.ts'
import { connectManually } from '../helpers/manual-link.ts'
import { join, startRooms } from '../helpers/pubsub/kept-rooms.ts'
import { text } from '../helpers/raw.ts'
import { buildApp, echo, startServer, type TestServer } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

/** Starts a server that writes its metrics to the registry, and echoes each message twice. */
function start (
  t: Test, registry: Registry, options: { prefix?: string } = {}, websock: WebsockOptions = {}
): Promise<TestServer> {
  return startServer(t, async (app) => {
    await app.register(websockMetrics, { registry, ...options })
    app.get('/rooms/:room', {
      websocketHandler: { handleIn: ({ data }, _state, ws) => ws.push([data, data]) }
    })
  }, { websock })
}

void t.test('exposes the counters of stats() with bounded labels', async (t) => {
  const registry = new Registry()
  const engine = new MemoryNetwork().createEngine()
  const { app, url } = await start(t, registry, {}, { engine })
  await ask(t, url('/rooms/secret?token=secret'), 'hello')
  const other = await connect(t, url('/rooms/secret'))
  other.close(4000)
  await refused(url('/rooms/secret'), { origin: 'https://secret.example' })
  await refused(url('/secret'))
  await until(() => app.websock.connections.size === 1 &&
    app.websock.stats().routes['/rooms/:room']?.connections.closing === 0, 'no end')
  await simulateRemoteCrash(app)
  const text = await registry.metrics()
  for (const line of [
    '# TYPE websocket_connections gauge',
    'websocket_connections{route="/rooms/:room",state="open"} 1',
    '# TYPE websocket_connections_accepted_total counter',
    'websocket_connections_accepted_total{route="/rooms/:room"} 2',
    'websocket_connections_closed_total{route="/rooms/:room",type="remote",code="4000"} 1',
    'websocket_upgrades_refused_total{route="/rooms/:room",reason="FST_WEBSOCK_ORIGIN_REFUSED"} 1',
    'websocket_upgrades_refused_total{route="",reason="404"} 1',
    'websocket_messages_received_total{route="/rooms/:room"} 1',
    'websocket_messages_sent_total{route="/rooms/:room"} 2',
    'websocket_callbacks_total{route="/rooms/:room",callback="handleIn"} 1',
    'websocket_peers_slow 0',
    'websocket_presence_entries{origin="here"} 0',
    'websocket_engine_ready{engine="memory"} 1',
    'websocket_engine_suspected_crashes_total{engine="memory"} 1'
  ]) t.ok(text.split('\n').includes(line), line)
  t.notMatch(text, /secret/)
  const sent = /^websocket_messages_sent_total\{[^}]*\} 2$/m
  t.match(await registry.metrics(), sent, 'a second scrape does not add the counts again')
})

void t.test('exposes recovery results and the size of the history', async (t) => {
  const registry = new Registry()
  const server = await startRooms(t, {}, (app) => {
    void app.register(websockMetrics, { registry })
  })
  const [first, last] = await server.emit('a', ...Array.from({ length: 11 }, (_, n) => n + 1))
  for (const since of [last, last, '', `${first?.slice(0, 7)}unknown`]) {
    await join(t, server, `/rooms/a?since=${since}`)
  }
  const lines = (await registry.metrics()).split('\n')
  for (const line of [
    'websocket_kept_followers 4',
    'websocket_kept_returns_total{result="recovered"} 2',
    'websocket_kept_returns_total{result="missed"} 1',
    'websocket_kept_messages 10'
  ]) t.ok(lines.includes(line), line)
})

void t.test('each scrape reads stats() once', async (t) => {
  const registry = new Registry()
  const { app: { websock } } = await start(t, registry)
  const { stats } = websock
  let calls = 0
  Object.assign(websock, { stats: () => { calls++; return stats() } })
  for (const expected of [1, 2]) {
    await registry.metrics()
    t.equal(calls, expected)
    await new Promise(setImmediate)
  }
})

void t.test('two apps can share a registry with different prefixes', async (t) => {
  const registry = new Registry()
  const one = await start(t, registry, { prefix: 'one_' })
  await start(t, registry, { prefix: 'two_' })
  await connect(t, one.url('/rooms/1'))
  const text = await registry.metrics()
  t.match(text, /^one_connections\{route="\/rooms\/:room",state="open"\} 1$/m)
  t.match(text, /^two_connections\{route="\/rooms\/:room",state="open"\} 0$/m)
  const both = registry.getMetricsAsArray().length
  await one.app.close()
  t.equal(registry.getMetricsAsArray().length, both / 2, 'a closed app removes its metrics')
  t.notMatch(await registry.metrics(), /one_/)
  await start(t, registry, { prefix: 'one_' })
})

void t.test('closing an app does not remove the metrics of a newer app', async (t) => {
  const registry = new Registry()
  const old = await start(t, registry)
  const before = registry.getMetricsAsArray().length
  registry.clear()
  await start(t, registry)
  await old.app.close()
  t.equal(registry.getMetricsAsArray().length, before)
})

void t.test('the aggregated engine_ready is 1 only if it is 1 in every worker', async (t) => {
  const network = new MemoryNetwork()
  const workers = await Promise.all([1, 2, 3].map(async () => {
    const registry = new Registry()
    const engine = network.createEngine()
    const { app } = await start(t, registry, {}, { engine })
    await until(() => app.websock.ready(), 'not ready')
    return { registry, engine }
  }))
  const ready = async (): Promise<string | undefined> => {
    const all = workers.map(({ registry }) => registry.getMetricsAsJSON())
    const text = await AggregatorRegistry.aggregate(await Promise.all(all)).metrics()
    return /^websocket_engine_ready\{.*\} (.*)$/m.exec(text)?.[1]
  }
  t.equal(await ready(), '1')
  network.goDown(workers[2]?.engine)
  // All scrapes of one turn have the same counts.
  await new Promise(setImmediate)
  t.equal(await ready(), '0')
})

void t.test('rejects invalid options and taken metric names, each with its code', async (t) => {
  const errorCodeOf = async (options: object, plugin = true): Promise<unknown> => {
    const { app } = buildApp(t)
    if (plugin) await app.register(websock)
    return app.register(websockMetrics, options as never).then(() => undefined, ({ code }) => code)
  }
  const registry = new Registry()
  t.equal(await errorCodeOf({ registry }, false), 'FST_WEBSOCK_NOT_REGISTERED')
  t.equal(await errorCodeOf({}), 'FST_WEBSOCK_INVALID_REGISTRY')
  t.equal(await errorCodeOf({ registry: {} }), 'FST_WEBSOCK_INVALID_REGISTRY')
  t.equal(await errorCodeOf({ registry, prefix: '9-' }), 'FST_WEBSOCK_INVALID_OPTION')
  t.equal(await errorCodeOf({ registry, registers: [] }), 'FST_WEBSOCK_UNKNOWN_OPTION')
  const own = new Counter({ name: 'websocket_sent_bytes_total', help: 'x', registers: [registry] })
  t.equal(await errorCodeOf({ registry }), 'FST_WEBSOCK_METRIC_EXISTS')
  t.strictSame(registry.getMetricsAsArray(), [own], 'nothing is registered')
  registry.clear()
  t.equal(await errorCodeOf({ registry }), undefined)
})

// An app without procedures may use the names of their metrics for its own.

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
