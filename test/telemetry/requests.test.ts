import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { Registry } from 'prom-client'
import t, { type Test } from 'tap'
import type { RequestEndMessage, RequestStartMessage } from '../../src/index.ts'
import { websockMetrics } from '../../src/metrics/index.ts'
import { connect } from '../../src/testing/index.ts'
import { startServer } from '../helpers/server.ts'
import { storeRoute } from '../helpers/store-route.ts'
import { until } from '../helpers/until.ts'

const NONE_ENDED = { left: 0, revoked: 0, closed: 0 }

async function start (t: Test) {
  const registry = new Registry()
  const { app } = await startServer(t, async (app) => {
    await app.register(websockMetrics, { registry })
    app.get('/store', storeRoute)
    app.get('/plain', { websocketHandler: {} })
  }, { level: 'silent' })
  const client = await connect(app, '/store', { timeoutMs: 20_000 })
  const stats = (route = '/store') => app.websock.stats().routes[route]!
  return {
    client,
    registry,
    stats,
    /** Resolves with the result or the error. */
    attempt: (message: object) => client.request(message).catch((error: unknown) => error),
    untilGone: () => until(() => Object.keys(stats().closed).length > 0, 'not closed')
  }
}

function collect<Message> (t: Test, name: string): Message[] {
  const messages: Message[] = []
  const listener = (message: unknown): void => { messages.push(message as Message) }
  subscribe(`fastify-websock:${name}`, listener)
  t.teardown(() => unsubscribe(`fastify-websock:${name}`, listener))
  return messages
}

void t.test('lists the declared kinds before the first request', async (t) => {
  const { stats } = await start(t)
  const zero = { 200: 0 }
  t.strictSame(stats().requests, { buy: zero, report: zero, quit: zero, watch: zero })
  t.strictSame(stats().joins, { watch: { active: 0, ended: NONE_ENDED } })
})

void t.test('a route without replies has no request or join counters', async (t) => {
  const { stats } = await start(t)
  t.strictSame(['requests' in stats('/plain'), 'joins' in stats('/plain')], [false, false])
})

void t.test('counts requests by kind and status', async (t) => {
  const { attempt, stats } = await start(t)
  for (const item of ['tea', 'tea', 'gold', 'bomb', 'far too long a name']) {
    await attempt({ event: 'buy', item })
  }
  await attempt({ event: 'report' })
  await attempt({ event: 'report', fails: true })
  t.strictSame(stats().requests?.['buy'], { 200: 2, 400: 1, 409: 1, 500: 1 })
  t.strictSame(stats().requests?.['report'], { 200: 1, 500: 1 })
})

void t.test('kinds that a client invents share one key', async (t) => {
  const { attempt, stats } = await start(t)
  await attempt({ event: 'invented' })
  await attempt({ event: '__proto__' })
  t.strictSame(Object.keys(stats().requests!), ['buy', 'report', 'quit', 'watch', '(unknown)'])
  t.strictSame(stats().requests?.['(unknown)'], { 400: 2 })
})

void t.test('counts a request as unanswered when the connection closes first', async (t) => {
  const { attempt, stats, untilGone } = await start(t)
  await attempt({ event: 'quit' })
  await untilGone()
  t.strictSame(stats().requests?.['quit'], { 200: 0, unanswered: 1 })
})

void t.test('counts a join as active until it is left, revoked or closed', async (t) => {
  const { client, stats, untilGone } = await start(t)
  const left = await client.join({ event: 'watch', aisle: 'a' })
  const revoked = await client.join({ event: 'watch', aisle: 'b' })
  await client.join({ event: 'watch', aisle: 'c' })
  t.strictSame(stats().joins?.['watch'], { active: 3, ended: NONE_ENDED })
  await left.leave()
  client.send({ event: 'evict', aisle: 'b' })
  await revoked.revoked()
  t.strictSame(stats().joins?.['watch'], { active: 1, ended: { left: 1, revoked: 1, closed: 0 } })
  await client.close()
  await untilGone()
  t.strictSame(stats().joins?.['watch'], { active: 0, ended: { left: 1, revoked: 1, closed: 1 } })
})

void t.test('a rejected join is a failed request, and never active', async (t) => {
  const { attempt, stats } = await start(t)
  await attempt({ event: 'watch', aisle: 'staff' })
  t.strictSame(stats().requests?.['watch'], { 200: 0, 403: 1 })
  t.strictSame(stats().joins?.['watch'], { active: 0, ended: NONE_ENDED })
})

void t.test('a join that replaces one with the same ref counts that one as left', async (t) => {
  const { client, stats } = await start(t)
  await client.join({ event: 'watch', aisle: 'a', ref: 1 })
  await client.join({ event: 'watch', aisle: 'b', ref: 1 })
  t.strictSame(stats().joins?.['watch'], { active: 1, ended: { ...NONE_ENDED, left: 1 } })
})

void t.test('exposes requests and joins as metrics', async (t) => {
  const { attempt, registry } = await start(t)
  await attempt({ event: 'buy', item: 'gold' })
  await attempt({ event: 'watch', aisle: 'secret' })
  const text = await registry.metrics()
  for (const line of [
    'websocket_requests_total{route="/store",kind="buy",status="409"} 1',
    'websocket_requests_total{route="/store",kind="watch",status="200"} 1',
    'websocket_joins{route="/store",kind="watch"} 1',
    'websocket_joins_ended_total{route="/store",kind="watch",reason="left"} 0'
  ]) t.ok(text.split('\n').includes(line), line)
  t.notMatch(text, /secret|_(requests|joins)\w*\{route="\/plain"/)
})

void t.test('publishes one end for each start, with the original error', async (t) => {
  const starts = collect<RequestStartMessage>(t, 'request:start')
  const ends = collect<RequestEndMessage>(t, 'request:end')
  const { attempt, untilGone } = await start(t)
  await attempt({ event: 'watch', aisle: 'a' })
  await attempt({ event: 'report', fails: true })
  await attempt({ event: 'quit' })
  await untilGone()
  t.strictSame(starts.map(({ route, kind, isJoin }) => [route, kind, isJoin]), [
    ['/store', 'watch', true], ['/store', 'report', false], ['/store', 'quit', false]
  ])
  t.strictSame(ends.map(({ request }) => starts.indexOf(request)), [0, 1, 2])
  t.strictSame(ends.map(({ statusCode }) => statusCode), [200, 500, undefined])
  t.equal(ends[1]?.code, 'INTERNAL_SERVER_ERROR')
  t.equal(String(ends[1]?.error), 'RangeError: no report')
})
