import { AsyncLocalStorage } from 'node:async_hooks'
import { channel, subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { Counter, Registry } from 'prom-client'
import t, { type Test } from 'tap'
import {
  createProcedure, type CallbackFailedMessage, type RequestStartMessage
} from '../../src/index.ts'
import { websockMetrics } from '../../src/metrics/index.ts'
import { connect } from '../helpers/client.ts'
import { startWithMetrics } from '../helpers/metrics.ts'
import { echo, startServer } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

const procedure = createProcedure()

const PROCEDURES = {
  cards: {
    get: procedure.query({ input: { type: 'integer' }, handler: (id) => id }),
    crash: procedure.mutation({ handler () { throw new Error('no database') } }),
    decline: procedure.mutation({
      handler () { throw Object.assign(new Error('locked'), { statusCode: 409 }) }
    })
  },
  leak: procedure.query({
    handler (_input, call) {
      call.defer(() => { throw new Error('no cleanup') })
    }
  }),
  tail: procedure.stream({
    async * handler (_input, { signal }) {
      yield 'first'
      await once(signal, 'abort')
    }
  }),
  failsWhenCancelled: procedure.query({
    async handler (_input, { signal }) {
      await once(signal, 'abort')
      throw new Error('no rollback')
    }
  })
}

async function start (t: Test, procedures: object = PROCEDURES, websocketOptions = {}) {
  const { app, url, registry } = await startWithMetrics(t, (app) => {
    const websocketHandler = { procedures, guard () {} }
    app.get('/api', { websocketOptions, websocketHandler } as never)
    app.get('/plain', { websocketHandler: { handleIn () { throw new Error('boom') } } })
  }, { level: 'silent' })
  const client = await connect(t, url('/api'))
  const stats = (route = '/api') => app.websock.stats().routes[route]!
  return { client, registry, stats, url }
}

function collect<Message> (t: Test, name: string): Message[] {
  const messages: Message[] = []
  const listener = (message: unknown): void => { messages.push(message as Message) }
  subscribe(`fastify-websock:${name}`, listener)
  t.teardown(() => unsubscribe(`fastify-websock:${name}`, listener))
  return messages
}

void t.test('counts calls and server failures by procedure', async (t) => {
  const { client, stats } = await start(t)
  t.hasStrict(stats().procedures?.['cards.get'], {
    kind: 'query', active: 0, calls: 0, failures: 0, ms: 0
  })
  await client.askJson({ $call: 'cards.get', ref: 1, input: 5 })
  await client.askJson({ $call: 'cards.get', ref: 2, input: {} })
  await client.askJson({ $call: 'cards.crash', ref: 3 })
  await client.askJson({ $call: 'cards.decline', ref: 4 })
  const { procedures, requests, callbacks } = stats()
  t.has(procedures, {
    'cards.get': { kind: 'query', active: 0, calls: 2, failures: 0 },
    'cards.crash': { kind: 'mutation', active: 0, calls: 1, failures: 1 },
    'cards.decline': { kind: 'mutation', active: 0, calls: 1, failures: 0 }
  })
  t.strictSame(requests?.['cards.get'], { 200: 1, 400: 1 })
  t.equal(callbacks.handleIn?.failures, 1)
})

void t.test('counts failures that no reply shows', async (t) => {
  const failures = collect<CallbackFailedMessage>(t, 'callback:failed')
  const { client, stats } = await start(t)
  await client.askJson({ $call: 'leak', ref: 1 })
  client.send({ $call: 'failsWhenCancelled', ref: 2 })
  await until(() => stats().procedures?.['failsWhenCancelled']?.active === 1)
  await client.askJson({ $leave: 2 })
  await until(() => failures.length === 2)
  t.strictSame(failures.map(({ callback, procedure }) => [callback, procedure]), [
    ['call.defer', 'leak'], ['procedure', 'failsWhenCancelled']
  ])
  t.has(stats().procedures, { leak: { failures: 1 }, failsWhenCancelled: { failures: 1 } })
  t.strictSame(stats().requests?.['failsWhenCancelled'], { 200: 0, 499: 1 })
})

void t.test('a stream is active until it is cancelled or its connection closes', async (t) => {
  const { client, stats } = await start(t)
  const tail = () => stats().procedures!['tail']!
  await client.askJson({ $call: 'tail', kind: 'stream', ref: 1 })
  await client.askJson({ $call: 'tail', kind: 'stream', ref: 2 })
  const bothOpenAt = performance.now()
  t.strictSame([tail().active, tail().ms], [2, 0])
  await turns()
  const openMs = performance.now() - bothOpenAt
  await client.askJson({ $leave: 1 })
  t.equal(tail().active, 1)
  t.ok(tail().ms >= openMs, 'its time runs until the end')
  client.close(1000)
  await until(() => tail().active === 0)
  t.strictSame(stats().requests?.['tail'], { 200: 0, 499: 1, unanswered: 1 })
})

void t.test('exposes metrics by procedure, and no path that a client invents', async (t) => {
  const { client, registry } = await start(t)
  await client.askJson({ $call: 'invented', ref: 1 })
  await client.askJson({ $call: 'cards.crash', ref: 2 })
  await client.askJson({ $call: 'tail', kind: 'stream', ref: 3 })
  const text = await registry.metrics()
  const crash = '{route="/api",procedure="cards.crash",procedure_kind="mutation"}'
  const tail = '{route="/api",procedure="tail",procedure_kind="stream"}'
  for (const line of [
    `websocket_procedure_calls_total${crash} 1`,
    `websocket_procedure_failures_total${crash} 1`,
    `websocket_procedure_calls_active${tail} 1`,
    `websocket_procedure_seconds_total${tail} 0`,
    'websocket_requests_total{route="/api",kind="(unknown)",status="400"} 1'
  ]) t.ok(text.split('\n').includes(line), line)
  t.notMatch(text, /invented|procedure_\w+\{route="\/plain"/)
})

void t.test('only the calls of procedures have fields about procedures', async (t) => {
  const starts = collect<RequestStartMessage>(t, 'request:start')
  const failures = collect<CallbackFailedMessage>(t, 'callback:failed')
  const { client, stats, url } = await start(t)
  await client.askJson({ $call: 'cards.get', ref: 1, input: 5 })
  await client.askJson({ $call: 'invented', ref: 2 })
  const plain = await connect(t, url('/plain'))
  plain.send('boom')
  await plain.closed
  t.has(starts[0], { kind: 'cards.get', isJoin: false, procedureKind: 'query' })
  t.strictSame(Object.keys(starts[1]!), ['id', 'route', 'server', 'kind', 'isJoin'])
  t.strictSame(Object.keys(failures[0]!), ['id', 'route', 'server', 'callback', 'error'])
  t.notOk('procedures' in stats('/plain'))
})

void t.test('a store bound to procedure:run is active in a call that had to wait', async (t) => {
  const store = new AsyncLocalStorage<string>()
  const run = channel('fastify-websock:procedure:run')
  run.bindStore(store, (request) => (request as RequestStartMessage).kind)
  t.teardown(() => run.unbindStore(store))
  const { opened, open } = gate()
  const handler = async (): Promise<unknown> => {
    await opened
    return store.getStore()
  }
  const procedures = { first: procedure.query({ handler }), second: procedure.query({ handler }) }
  const { client, stats } = await start(t, procedures, { maxConcurrentCalls: 1 })
  client.send({ $call: 'first', ref: 1 })
  client.send({ $call: 'second', ref: 2 })
  await until(() => stats().procedures?.['second']?.active === 1)
  open()
  t.strictSame([await client.nextJson(), await client.nextJson()], [
    { $reply: 1, result: 'first' }, { $reply: 2, result: 'second' }
  ])
})

void t.test('an app without procedures can use the names of their metrics', async (t) => {
  const registry = new Registry()
  const name = 'websocket_procedure_calls_total'
  const own = new Counter({ name, help: 'Its own', registers: [registry] })
  await startServer(t, async (app) => {
    await app.register(websockMetrics, { registry })
    app.get('/plain', { websocketHandler: echo })
  })
  t.equal(registry.getSingleMetric(name), own)
  t.notMatch(await registry.metrics(), /websocket_procedure_failures_total/)
})
