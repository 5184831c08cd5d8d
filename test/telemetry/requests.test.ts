import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import t, { type Test } from 'tap'
import type { RequestEndMessage, RequestStartMessage } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { startWithMetrics } from '../helpers/metrics.ts'
import { Peer } from '../helpers/procedures/server.ts'
import { storeRoute } from '../helpers/procedures/store-route.ts'
import { until } from '../helpers/until.ts'

const NONE_ENDED = { left: 0, revoked: 0, closed: 0, completed: 0 }

async function start (t: Test) {
  const { app, url, registry } = await startWithMetrics(t, (app) => {
    app.get('/store', storeRoute)
    app.get('/plain', { websocketHandler: {} })
  }, { level: 'silent' })
  const peer = new Peer(await connect(t, url('/store')))
  const stats = (route = '/store') => app.websock.stats().routes[route]!
  return {
    peer,
    registry,
    stats,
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

void t.test('lists the procedures before the first call', async (t) => {
  const { stats } = await start(t)
  const zero = { 200: 0 }
  t.strictSame(stats().requests, { buy: zero, report: zero, quit: zero, watch: zero })
  t.strictSame(stats().joins, { watch: { active: 0, ended: NONE_ENDED } })
})

void t.test('a route without procedures has no request or join counters', async (t) => {
  const { stats } = await start(t)
  t.strictSame(['requests' in stats('/plain'), 'joins' in stats('/plain')], [false, false])
})

void t.test('counts calls by path and status', async (t) => {
  const { peer, stats } = await start(t)
  for (const item of ['tea', 'tea', 'gold', 'bomb', 'far too long a name']) {
    await peer.ask('buy', { item })
  }
  await peer.ask('report', {})
  await peer.ask('report', { fails: true })
  t.strictSame(stats().requests?.['buy'], { 200: 2, 400: 1, 409: 1, 500: 1 })
  t.strictSame(stats().requests?.['report'], { 200: 1, 500: 1 })
})

void t.test('paths that a client invents share one key', async (t) => {
  const { peer, stats } = await start(t)
  await peer.ask('invented')
  await peer.ask('__proto__')
  t.strictSame(Object.keys(stats().requests!), ['buy', 'report', 'quit', 'watch', '(unknown)'])
  t.strictSame(stats().requests?.['(unknown)'], { 400: 2 })
})

void t.test('counts a call as unanswered when the connection closes first', async (t) => {
  const { peer, stats, untilGone } = await start(t)
  peer.call('quit', 'quit')
  await untilGone()
  t.strictSame(stats().requests?.['quit'], { 200: 0, unanswered: 1 })
})

void t.test('counts a join as active until it is left, revoked or closed', async (t) => {
  const { peer, stats, untilGone } = await start(t)
  for (const aisle of 'abc') await peer.enter('watch', aisle, { aisle })
  t.strictSame(stats().joins?.['watch'], { active: 3, ended: NONE_ENDED })
  peer.leave('a')
  peer.send({ event: 'evict', aisle: 'b' })
  t.equal((await peer.next()).$ended, 'b')
  const ended = { ...NONE_ENDED, left: 1, revoked: 1 }
  t.strictSame(stats().joins?.['watch'], { active: 1, ended })
  peer.client.close()
  await untilGone()
  t.strictSame(stats().joins?.['watch'], { active: 0, ended: { ...ended, closed: 1 } })
})

void t.test('a rejected join is a failed call, and never active', async (t) => {
  const { peer, stats } = await start(t)
  await peer.enter('watch', 1, { aisle: 'staff' })
  t.strictSame(stats().requests?.['watch'], { 200: 0, 403: 1 })
  t.strictSame(stats().joins?.['watch'], { active: 0, ended: NONE_ENDED })
})

void t.test('a join that replaces one with the same ref counts that one as left', async (t) => {
  const { peer, stats } = await start(t)
  await peer.enter('watch', 1, { aisle: 'a' })
  await peer.enter('watch', 1, { aisle: 'b' })
  t.strictSame(stats().joins?.['watch'], { active: 1, ended: { ...NONE_ENDED, left: 1 } })
})

void t.test('exposes calls and joins as metrics', async (t) => {
  const { peer, registry } = await start(t)
  await peer.ask('buy', { item: 'gold' })
  await peer.enter('watch', 1, { aisle: 'secret' })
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
  const { peer, untilGone } = await start(t)
  await peer.enter('watch', 1, { aisle: 'a' })
  await peer.ask('report', { fails: true })
  peer.call('quit', 'quit')
  await untilGone()
  t.strictSame(starts.map(({ route, kind, isJoin }) => [route, kind, isJoin]), [
    ['/store', 'watch', true], ['/store', 'report', false], ['/store', 'quit', false]
  ])
  t.strictSame(ends.map(({ request }) => starts.indexOf(request)), [0, 1, 2])
  t.strictSame(ends.map(({ statusCode }) => statusCode), [200, 500, undefined])
  t.equal(ends[1]?.code, 'INTERNAL_SERVER_ERROR')
  t.equal(String(ends[1]?.error), 'RangeError: no report')
})
