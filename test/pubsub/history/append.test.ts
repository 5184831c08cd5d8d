import t from 'tap'
import { typed, type Engine } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { connect } from '../../helpers/client.ts'
import { ForgetfulLog } from '../../helpers/pubsub/forgetful-log.ts'
import { readHistory, SkippingClock, startNode } from '../../helpers/pubsub/kept-nodes.ts'
import { room, type Said } from '../../helpers/pubsub/kept-rooms.ts'
import { addUntyped, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

// How `ws.append` uses the outbox.
// test/procedures/joins/append.test.ts covers its effect on the connection.

const BROKER_AWAY = { code: 1013, reason: 'broker away' }
const SAID: Said = { event: 'said', n: 1 }

/** Each client of `/append` appends the same object when it connects, with the id in its query. */
async function start (t: Teardown, engine: Engine) {
  const clock = new SkippingClock(t)
  const node = await startNode(t, engine, {}, (app) => addUntyped(app, {
    '/append': {
      schema: { websocket: { send: typed() } },
      websocketHandler: {
        async init ({ query }, ws) {
          return ws.push({ position: await ws.append(room('a'), SAID, { id: query.id }) })
        }
      }
    }
  }))
  const append = (query = '') => connect(t, node.url(`/append${query}`))
  return { node, clock, append, stats: () => node.app.websock.stats().kept }
}

async function startDuringOutage (t: Teardown) {
  const network = new MemoryNetwork({ log: true })
  const started = await start(t, network.createEngine())
  network.goDown()
  t.teardown(() => network.goUp())
  return { ...started, network }
}

void t.test('append keeps waiting on a topic where broadcast has timed out', async (t) => {
  const { node, clock, network, append } = await startDuringOutage(t)
  void node.broadcastOnce(0)
  await clock.advance(2_100)
  const client = await append()
  network.goUp()
  t.match(await client.nextJson(), { position: String })
})

void t.test('append rejects if the buffer is full, without waiting', async (t) => {
  const { node, append, stats } = await startDuringOutage(t)
  for (const n of countUp(16)) void node.broadcastOnce(n, undefined, 'x'.repeat(1_000_000))
  while (stats().lost === 0) void node.broadcastOnce(0)
  t.strictSame(await (await append()).closed, BROKER_AWAY)
  t.equal(stats().lost, 2)
})

void t.test('a message whose append timed out is stored once with its retry', async (t) => {
  const { node, clock, network, append } = await startDuringOutage(t)
  const first = await append('?id=same')
  await clock.advance(5_100)
  t.strictSame(await first.closed, BROKER_AWAY)
  network.goUp()
  await (await append('?id=same')).next()
  t.strictSame(await readHistory(t, node), [1])
})

void t.test('append never treats the same object as a retry', async (t) => {
  const { node, clock, append, stats } = await startDuringOutage(t)
  void node.app.websock.broadcast(room('a'), SAID)
  await clock.advance(2_100)
  await append()
  await until(() => stats().held === 2, 'the second message')
  t.equal(stats().lost, 0)
})

void t.test('without appendOnce, a retry of an unconfirmed append is sent again', async (t) => {
  const log = new ForgetfulLog()
  const { append } = await start(t, log.engine)
  const failingAppend = t.capture(log, 'append', async () => { throw new Error('timeout') })
  t.strictSame(await (await append('?id=same')).closed, BROKER_AWAY)
  failingAppend.restore()
  t.match(await (await append('?id=same')).nextJson(), { position: String })
})
