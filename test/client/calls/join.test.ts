// The client's side of joins, against a scripted server. `join-server.test.ts` uses a real one.
import t from 'tap'
import type { Subscription } from '../../../src/client/index.ts'
import {
  acknowledge, simulate, Simulation, track, type Fields
} from '../../helpers/client/simulation.ts'
import { lastCall, watchCards } from './procedure-simulation.ts'

const FORBIDDEN = { statusCode: 403, code: 'FORBIDDEN', message: 'Forbidden' }

interface Room extends Subscription {
  /** The calls of its callbacks, in order. */
  readonly events: unknown[]
}

function open ({ client }: Simulation, id: string, since?: string): Room {
  const events: unknown[] = []
  const subscription = watchCards(client, { id }, {
    since,
    onJoin: (joined) => events.push(joined.recovered ? 'recovered' : 'reset'),
    onMessage: (message) => events.push(message),
    onError: ({ code }) => events.push(code)
  })
  return Object.assign(subscription, { events })
}

/** Accepts each join, with a plain topic and a kept topic that are named after the room. */
function acceptJoins (sim: Simulation): void {
  sim.handle = ({ input, ref, since }, socket) => {
    if (input === undefined) return
    const { id } = input
    const position = since || 'room_a.0'
    socket.push({ $reply: ref, topics: [id, `${id}.0`], recovered: since !== '', position })
  }
}

async function simulateRooms (...args: ConstructorParameters<typeof Simulation>) {
  const sim = new Simulation(...args)
  acceptJoins(sim)
  await sim.settle()
  return sim
}

void t.test('delivers a broadcast to the joins of its topic only', async (t) => {
  const sim = await simulateRooms(t)
  const rooms = [open(sim, 'a'), open(sim, 'a'), open(sim, 'b')]
  await sim.settle()
  sim.socket.push({ $topic: 'a', $message: 'for a' })
  sim.socket.push({ text: 'for no room' })
  t.strictSame(rooms.map(({ events }) => events), [
    ['reset', 'for a'], ['reset', 'for a'], ['reset']
  ])
})

void t.test('passes no frame of a join to the listeners of the client', async (t) => {
  const received: unknown[] = []
  const sim = await simulateRooms(t, { onMessage: (message) => received.push(message) })
  open(sim, 'a')
  await sim.settle()
  sim.socket.push({ $topic: 'a', $message: 'hello' })
  sim.socket.push({ $ended: lastCall(sim).ref, error: FORBIDDEN })
  sim.socket.push({ text: 'ordinary' })
  t.strictSame(received, [{ text: 'ordinary' }])
})

void t.test('rejoins from the position of the last message of its kept topic', async (t) => {
  const sim = await simulateRooms(t)
  const room = open(sim, 'a')
  await sim.settle()
  sim.socket.push({ $topic: 'a.0', $message: 'kept', position: 'room_a.1' })
  sim.socket.push({ $topic: 'a', $message: 'plain', position: 'top left' })
  t.equal(room.position, 'room_a.1')

  await sim.reconnect()
  t.match(sim.socket.sent, [{ input: { id: 'a' }, since: 'room_a.1' }])
  t.strictSame(room.events, ['reset', 'kept', 'plain', 'recovered'])
})

void t.test('starts over after a message of its kept topic that has no position', async (t) => {
  const sim = await simulateRooms(t)
  const room = open(sim, 'a', 'room_a.5')
  await sim.settle()
  sim.socket.push({ $topic: 'a.0', $message: 'kept' })
  await sim.reconnect()
  t.strictSame(room.events, ['recovered', 'kept', 'reset'])
})

void t.test('resumes from the since option', async (t) => {
  const sim = await simulateRooms(t)
  const room = open(sim, 'a', 'room_a.5')
  await sim.settle()
  t.strictSame([room.events, room.position], [['recovered'], 'room_a.5'])
})

void t.test('keeps the positions of joins out of the URL', async (t) => {
  const sim = await simulateRooms(t)
  open(sim, 'a')
  await sim.settle()
  sim.socket.push({ $topic: 'a.0', $message: 'kept', position: 'room_a.1' })
  sim.socket.push({ position: 'global.1' })
  await sim.reconnect()
  t.strictSame(sim.positions, ['', 'global.1'])
})

void t.test('treats $topic as an ordinary field on a client without joins', async (t) => {
  const sim = await simulate(t)
  sim.socket.push({ $topic: 'news.today', position: 'global.1' })
  await sim.reconnect()
  t.strictSame(sim.positions, ['', 'global.1'])
})

void t.test('sends onOpen messages, rejoins, retried requests and then the queue', async (t) => {
  const sim: Simulation = new Simulation(t, {
    onOpen: () => sim.client.send({ text: 'auth' }), scope: () => 'ann'
  })
  await sim.settle()
  track(sim.client.request({ text: 'retried' }, { retry: true }))
  watchCards(sim.client, { text: 'old join' })
  await sim.settle()
  acknowledge(lastCall(sim), sim.socket)
  sim.socket.drop()
  sim.client.send({ text: 'queued' })
  watchCards(sim.client, { text: 'new join' })
  sim.client.wake()
  await sim.settle()
  t.strictSame(sim.textsByConnection[1], ['auth', 'old join', 'retried', 'queued', 'new join'])
})

void t.test('sends a join before a request that follows it in the same turn', async (t) => {
  const sim = await simulate(t, {}, acknowledge)
  watchCards(sim.client, { text: 'join' })
  await sim.client.request({ text: 'say' })
  t.strictSame(sim.textsByConnection, [['join', 'say']])
})

void t.test('sends one frame for join, leave and join in one turn', async (t) => {
  const sim = await simulateRooms(t)
  const first = open(sim, 'a')
  first.leave()
  const second = open(sim, 'a')
  await sim.settle()
  t.equal(sim.socket.sent.length, 1)
  t.strictSame([first.events, second.events], [[], ['reset']])
})

void t.test('leave sends $leave once, and nothing is delivered afterwards', async (t) => {
  const sim = await simulateRooms(t)
  const room = open(sim, 'a')
  await sim.settle()
  const ref = lastCall(sim).ref
  room.leave()
  room.leave()
  sim.socket.push({ $topic: 'a', $message: 'in flight' })
  await sim.settle()
  t.strictSame(sim.socket.sent.slice(1), [{ $leave: ref }])
  t.strictSame(room.events, ['reset'])
})

void t.test('ignores the reply to a join that was left while in flight', async (t) => {
  const sim = await simulate(t, { onMessage: () => t.fail('a reply is not a message') })
  const room = open(sim, 'a')
  await sim.settle()
  const ref = lastCall(sim).ref
  room.leave()
  sim.socket.push({ $reply: ref, topics: ['a'], recovered: false, position: '' })
  await sim.settle()
  t.strictSame(sim.socket.sent.at(-1), { $leave: ref })
  t.strictSame(room.events, [])
})

void t.test('sends neither the join nor its leave on a later connection', async (t) => {
  const sim = await simulateRooms(t)
  const [before, after] = [open(sim, 'a'), open(sim, 'b')]
  await sim.settle()
  before.leave()
  sim.socket.drop()
  after.leave()
  sim.client.wake()
  await sim.settle()
  t.strictSame([sim.status, sim.socket.sent], ['open', []])
})

void t.test('does not deliver to a join that another callback has just left', async (t) => {
  const sim = await simulateRooms(t)
  watchCards(sim.client, { id: 'a' }, { onMessage: () => second.leave() })
  const second = open(sim, 'a')
  await sim.settle()
  sim.socket.push({ $topic: 'a', $message: 'hello' })
  t.strictSame(second.events, ['reset'])
})

void t.test('ends with onError after a 4xx reply, and does not rejoin', async (t) => {
  const sim = await simulate(t)
  const room = open(sim, 'a')
  await sim.settle()
  sim.socket.push({ $reply: lastCall(sim).ref, error: FORBIDDEN })
  await sim.reconnect()
  t.strictSame([room.events, sim.socket.sent], [['FORBIDDEN'], []])
})

void t.test('ends with onError when it is revoked, and delivers nothing more', async (t) => {
  const sim = await simulateRooms(t)
  const room = open(sim, 'a')
  await sim.settle()
  sim.socket.push({ $ended: lastCall(sim).ref, error: FORBIDDEN })
  sim.socket.push({ $topic: 'a', $message: 'for another join' })
  await sim.reconnect()
  t.strictSame([room.events, sim.socket.sent], [['reset', 'FORBIDDEN'], []])
})

void t.test('reports a rejection to the client when the join has no onError', async (t) => {
  const errors: unknown[] = []
  const sim = await simulate(t, { onError: (error) => errors.push(error) })
  watchCards(sim.client)
  await sim.settle()
  sim.socket.push({ $reply: lastCall(sim).ref, error: FORBIDDEN })
  await sim.settle()
  t.match(errors, [{ name: 'ReplyError', statusCode: 403 }])
})

for (const statusCode of [429, 500, 503]) {
  void t.test(`retries with backoff on the same connection after ${statusCode}`, async (t) => {
    const errors: Fields[] = []
    const options = { maxWaitMs: 10_000, onError: (error: unknown) => errors.push(error as Fields) }
    const sim = await simulate(t, options, ({ ref }, socket) => {
      if (errors.length < 2) socket.push({ $reply: ref, error: { ...FORBIDDEN, statusCode } })
      else socket.push({ $reply: ref, topics: [], recovered: true, position: 'room_a.5' })
    })
    const room = open(sim, 'a', 'room_a.5')
    await sim.clock.advance(299)
    t.equal(sim.socket.sent.length, 2, 'the delays are 100 and 200 ms')
    await sim.clock.advance(1)

    t.strictSame(sim.socket.sent.map(({ since }) => since), Array(3).fill('room_a.5'))
    t.strictSame(room.events, ['recovered'])
    t.strictSame(errors.map((error) => error['statusCode']), [statusCode, statusCode])
  })
}

void t.test('does not retry a join that is left during its backoff', async (t) => {
  const sim = await simulate(t)
  const room = open(sim, 'a')
  await sim.settle()
  sim.socket.push({ $reply: lastCall(sim).ref, error: { ...FORBIDDEN, statusCode: 503 } })
  room.leave()
  await sim.clock.advance(1000)
  t.equal(sim.socket.sent.length, 1)
})

void t.test('joins once when the connection is replaced during a backoff', async (t) => {
  const sim = await simulate(t)
  open(sim, 'a')
  await sim.settle()
  sim.socket.push({ $reply: lastCall(sim).ref, error: { ...FORBIDDEN, statusCode: 503 } })
  await sim.reconnect()
  await sim.clock.advance(1000)
  t.equal(sim.socket.sent.length, 1)
})

void t.test('is neither rejected nor evicted by a full queue', async (t) => {
  const sim = new Simulation(t, { queue: { maxMessages: 1, policy: 'drop-oldest' } })
  sim.client.send({ text: 'evicted' })
  watchCards(sim.client, { text: 'join' })
  sim.client.send({ text: 'kept' })
  await sim.settle()
  t.strictSame(sim.textsByConnection, [['join', 'kept']])
})

void t.test('ends with onError when the client is closed, and leaves no timer', async (t) => {
  const sim = await simulate(t, { onError: t.error })
  const room = open(sim, 'a')
  await sim.settle()
  sim.socket.push({ $reply: lastCall(sim).ref, topics: [], recovered: false, position: '' })
  watchCards(sim.client, { id: 'without onError' })
  sim.client.close()
  await sim.settle()
  t.strictSame(room.events, ['reset', 'closed'])
  t.equal(sim.clock.pendingTimers, 0)
})

void t.test('calls onError asynchronously on a client that is already closed', async (t) => {
  const sim = await simulate(t)
  sim.client.close()
  const [room, left] = [open(sim, 'a'), open(sim, 'b')]
  left.leave()
  t.strictSame(room.events, [])
  await sim.settle()
  t.strictSame([room.events, left.events], [['closed'], []])
})

void t.test('reports a callback that throws, and continues to deliver', async (t) => {
  const errors: unknown[] = []
  const sim = await simulateRooms(t, { onError: (error) => errors.push((error as Error).message) })
  watchCards(sim.client, { id: 'a' }, {
    onJoin () { throw new Error('onJoin') },
    onMessage () { throw new Error('onMessage') }
  })
  const other = open(sim, 'a')
  await sim.settle()
  sim.socket.push({ $topic: 'a', $message: 'hello' })
  await sim.settle()
  t.strictSame(errors, ['onJoin', 'onMessage'])
  t.strictSame(other.events, ['reset', 'hello'])
})

void t.test('throws when the input cannot be encoded, and registers nothing', async (t) => {
  const sim = await simulate(t)
  t.throws(() => watchCards(sim.client, { id: 1n }), TypeError)
  await sim.reconnect()
  t.strictSame(sim.socket.sent, [])
})

void t.test('accepts a client behind a proxy, as Vue creates', async (t) => {
  const sim = await simulate(t)
  watchCards(new Proxy(sim.client, {}))
  await sim.settle()
  t.equal(sim.socket.sent.length, 1)
})
