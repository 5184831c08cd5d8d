import t from 'tap'
import { joinRoom } from '../../../src/client/index.ts'
import type { Options } from '../../helpers/client/simulation.ts'
import type { Teardown } from '../../helpers/server.ts'
import { lastCall, sentValues, simulateApi } from './procedure-simulation.ts'

/** Joins `cards.watch`, and accepts it with a plain topic and a kept topic. */
async function watch (t: Teardown, options?: Options) {
  const { sim, api } = await simulateApi(t, options)
  const events: unknown[] = []
  const subscription = joinRoom(api.cards.watch, { boardId: 'b1' }, {
    onJoin: (joined) => events.push(joined),
    onMessage: (message) => events.push(message),
    onInterrupt: ({ code }) => events.push(`interrupt ${code}`),
    onEnd: () => events.push('end'),
    onError: (error) => events.push(error)
  })
  await sim.settle()
  const { ref } = lastCall(sim)
  const topics = ['plain', 'kept.0']
  sim.socket.push({ $reply: ref, topics, recovered: false, position: 'p.1', result: 'snapshot' })
  const joined = events.shift()
  return { sim, ref, subscription, events, joined }
}

void t.test('delivers the result, and then its own messages without their frames', async (t) => {
  const others: unknown[] = []
  const { sim, ref, events, joined } = await watch(t, { onMessage: (other) => others.push(other) })
  t.strictSame(lastCall(sim), {
    $call: 'cards.watch', kind: 'join', input: { boardId: 'b1' }, ref, since: ''
  })
  t.strictSame(joined, { recovered: false, result: 'snapshot' })
  sim.socket.push({ $topic: 'plain', $message: 'broadcast' })
  sim.socket.push({ $to: ref, $message: null })
  sim.socket.push({ $topic: 'another', $message: 'not ours' })
  sim.socket.push({ $to: 'another', $message: 'not ours' })
  sim.socket.push({ event: 'ordinary' })
  t.strictSame(events, ['broadcast', null])
  t.strictSame(others, [{ event: 'ordinary' }])
})

void t.test('receives the topics that the join subscribes to later', async (t) => {
  const { sim, ref, events } = await watch(t)
  sim.socket.push({ $to: ref, topics: ['plain', 'later'] })
  sim.socket.push({ $topic: 'later', $message: 'a' })
  t.strictSame(events, ['a'])
})

void t.test('reports a disconnect once, and rejoins from its position', async (t) => {
  const { sim, subscription, events } = await watch(t, { position: 'cursor' })
  sim.socket.push({ $topic: 'kept.0', position: 'p.2', $message: 'a' })
  t.equal(subscription.position, 'p.2', "the client's `position` option does not apply")
  sim.isReachable = false
  await sim.reconnect()
  sim.isReachable = true
  await sim.clock.advance(1000)
  t.has(lastCall(sim), { input: { boardId: 'b1' }, since: 'p.2' })
  sim.socket.push({ $reply: lastCall(sim).ref, topics: [], recovered: true, position: 'p.2' })
  t.strictSame(events, ['a', 'interrupt lost', { recovered: true, result: undefined }])
})

void t.test('rejoins after the server has ended it with 503', async (t) => {
  const { sim, ref, events } = await watch(t)
  sim.socket.push({ $ended: ref, error: { statusCode: 503, code: 'MISSED', message: 'Missed' } })
  sim.socket.push({ $topic: 'plain', $message: 'too late' })
  await sim.clock.advance(1000)
  t.strictSame(events, ['interrupt MISSED'])
  t.equal(sentValues(sim, '$call').length, 2)
})

void t.test('does not rejoin after a clean end', async (t) => {
  const { sim, ref, subscription, events } = await watch(t)
  sim.socket.push({ $ended: ref })
  subscription.leave()
  await sim.settle()
  t.strictSame(sentValues(sim, '$leave'), [])
  await sim.reconnect()
  t.strictSame([events, sim.socket.sent], [['end'], []])
})

void t.test('reports a revocation with its data, and does not rejoin', async (t) => {
  const { sim, ref, events } = await watch(t)
  const error = { statusCode: 403, code: 'REMOVED', message: 'Removed', data: { by: 'ann' } }
  sim.socket.push({ $ended: ref, error })
  await sim.reconnect()
  t.equal(events.length, 1)
  t.has(events[0], { ...error, procedure: 'cards.watch' })
  t.strictSame(sim.socket.sent, [])
})

void t.test('calls nothing after leave', async (t) => {
  const { sim, ref, subscription, events } = await watch(t)
  subscription.leave()
  sim.socket.push({ $to: ref, $message: 'in flight' })
  await sim.settle()
  t.strictSame(sentValues(sim, '$leave'), [ref])
  await sim.reconnect()
  t.strictSame(events, [])
})

void t.test('reports a stale join, which keeps its messages', async (t) => {
  const { sim, ref, events } = await watch(t)
  sim.socket.push({ $to: ref, topics: ['plain'], stale: true })
  sim.socket.push({ $topic: 'plain', $message: 'local' })
  sim.socket.push({ $to: '' })
  await sim.settle()
  t.strictSame([events, lastCall(sim).ref], [['interrupt STALE', 'local'], ref])
})
