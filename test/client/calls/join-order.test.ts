// Where a join or a leave stands among the queued messages and calls.
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { createApi, joinRoom, readStream, type Subscription } from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { connect } from '../../helpers/client/connect.ts'
import {
  acknowledge, RECONNECT_MS, Simulation, textOf, track, type Options
} from '../../helpers/client/simulation.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { startUntyped } from '../../helpers/server.ts'
import { watchCards, type CardsApi } from './procedure-simulation.ts'

/** Returns a client that is still connecting. Its server answers nothing unless told to. */
function setUp (t: Test, options?: Options) {
  const sim = new Simulation(t, options)
  const { cards } = createApi(sim.client as never) as CardsApi
  return {
    sim,
    cards,
    join: (text: string): Subscription => watchCards(sim.client, { text }),
    mutate: (text: string, retry = false) => track(cards.move({ text }, { retry })),
    /** What the current connection has carried. */
    sent: () => sim.socket.sent.map((frame) => '$leave' in frame ? 'leave' : textOf(frame))
  }
}

void t.test('sends a new join in call order with every kind of queued message', async (t) => {
  const { sim, cards, join, mutate, sent } = setUp(t)
  join('join 1')
  mutate('mutation')
  join('join 2')
  sim.client.send({ text: 'message' })
  join('join 3')
  track(cards.list({ text: 'query' }))
  join('join 4')
  track(readStream(cards.words, { text: 'stream' }).next())
  join('join 5')
  mutate('last')
  await sim.settle()
  t.strictSame(sent(), [
    'join 1', 'mutation', 'join 2', 'message', 'join 3', 'query', 'join 4', 'stream', 'join 5',
    'last'
  ])
})

void t.test('a new join keeps its place through failed attempts to connect', async (t) => {
  const { sim, join, mutate, sent } = setUp(t)
  sim.isReachable = false
  mutate('before')
  join('join')
  mutate('after')
  await sim.clock.advance(3 * RECONNECT_MS)
  sim.isReachable = true
  await sim.clock.advance(RECONNECT_MS)
  t.strictSame(sent(), ['before', 'join', 'after'])
})

void t.test('an unanswered join keeps its place among the calls that are resent', async (t) => {
  const { sim, join, mutate, sent } = setUp(t)
  await sim.settle()
  mutate('before', true)
  join('join')
  mutate('after', true)
  sim.socket.drop()
  join('offline')
  await sim.clock.advance(RECONNECT_MS)
  t.strictSame(sent(), ['before', 'join', 'after', 'offline'])
})

void t.test('a rejoin does not wait for a new join, or for what precedes that', async (t) => {
  const { sim, join, mutate, sent } = setUp(t)
  mutate('retried', true)
  join('unanswered')
  join('answered')
  await sim.settle()
  acknowledge(sim.socket.sent[2]!, sim.socket)
  await sim.reconnect()
  t.strictSame(sent(), ['answered', 'retried', 'unanswered'])
})

for (const isAnswered of [true, false]) {
  const earlier = isAnswered ? 'a rejoin' : 'an unanswered join'
  void t.test(`a join of onInterrupt lets no retried call overtake ${earlier}`, async (t) => {
    const { sim, join, mutate, sent } = setUp(t)
    watchCards(sim.client, { text: 'first' }, { onInterrupt: () => { join('of onInterrupt') } })
    join('second')
    mutate('retried', true)
    await sim.settle()
    if (isAnswered) for (const frame of sim.socket.sent.slice(0, 2)) acknowledge(frame, sim.socket)
    await sim.reconnect()
    t.strictSame(sent(), ['first', 'second', 'retried', 'of onInterrupt'])
  })
}

void t.test('a join of onOpen goes ahead of the queue', async (t) => {
  const { sim, join, mutate, sent } = setUp(t, {
    onOpen: () => { join('of onOpen') }, scope: () => 'same'
  })
  mutate('mutation')
  join('join')
  await sim.settle()
  t.strictSame(sent(), ['of onOpen', 'mutation', 'join'])
})

void t.test('a resent call of onOpen does not let a join overtake the queue', async (t) => {
  const { sim, join, mutate, sent } = setUp(t, {
    scope: () => 'same',
    onOpen () {
      if (sim.sockets.length > 1) return
      mutate('of onOpen', true)
      sim.socket.close()
    }
  })
  mutate('mutation')
  join('join')
  await sim.settle()
  await sim.reconnect()
  t.strictSame(sent(), ['of onOpen', 'mutation', 'join'])
})

void t.test('a join and a leave wait for a paced backlog, but not for later calls', async (t) => {
  const { sim, join, mutate, sent } = setUp(t, { queue: { messagesPerSecond: 1 } })
  const lock = join('lock')
  mutate('first')
  mutate('second')
  await sim.settle()
  t.strictSame(sent(), ['lock'])
  join('join')
  lock.leave()
  mutate('later')
  await sim.clock.advance(6000)
  t.strictSame(sent(), ['lock', 'first', 'second', 'join', 'leave', 'later'])
})

void t.test('sends nothing for a join that is left while it waits', async (t) => {
  const { sim, join, mutate, sent } = setUp(t, { queue: { messagesPerSecond: 1 } })
  mutate('first')
  mutate('second')
  const waiting = join('join')
  mutate('third')
  await sim.settle()
  waiting.leave()
  await sim.clock.advance(3000)
  t.strictSame(sent(), ['first', 'second', 'third'])
})

void t.test('a join is sent when the call that it waits for is aborted', async (t) => {
  const { sim, cards, join, sent } = setUp(t)
  const controller = new AbortController()
  track(cards.move({ text: 'aborted' }, { signal: controller.signal }))
  join('join')
  controller.abort()
  await sim.settle()
  t.strictSame(sent(), ['join'])
})

for (const [policy, expected] of [
  ['refuse', ['a', 'join 1', 'b', 'join 2']],
  ['drop-oldest', ['join 1', 'b', 'join 2', 'c']],
  ['drop-newest', ['a', 'join 1', 'join 2', 'c']]
] as const) {
  void t.test(`a full queue with ${policy} keeps each join, in its place`, async (t) => {
    const { sim, join, mutate, sent } = setUp(t, { queue: { maxMessages: 2, policy } })
    mutate('a')
    join('join 1')
    mutate('b')
    join('join 2')
    mutate('c')
    await sim.settle()
    t.strictSame(sent(), expected)
  })
}

void t.test('keeps the call order of what a route hands back, also with onInterrupt', async (t) => {
  const handled: string[] = []
  const record = { input: Type.String(), handler (text: string) { handled.push(text) } }
  const { url } = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      handleIn: (_message, _state, ws) => ws.stop('restart'),
      procedures: { room: procedure.join(record), save: procedure.mutation(record) }
    }
  })
  const client = connect(t, url('/'))
  const api: any = createApi(client as never)
  joinRoom(api.room, 'rejoin', { onInterrupt: () => { joinRoom(api.room, 'of onInterrupt') } })
  await api.save('before')
  client.send({ event: 'close' })
  joinRoom(api.room, 'join 1')
  const retried = api.save('retried', { retry: true })
  joinRoom(api.room, 'join 2')
  await Promise.all([retried, api.save('plain')])
  await api.save('after')

  t.strictSame(handled, [
    'rejoin', 'before', 'rejoin', 'join 1', 'retried', 'join 2', 'plain', 'of onInterrupt', 'after'
  ])
})
