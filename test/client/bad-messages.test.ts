// A message that makes the server close the connection must not fail other requests.
import t from 'tap'
import type { RequestOptions } from '../../src/client/index.ts'
import { typed } from '../../src/index.ts'
import { startUntyped } from '../helpers/server.ts'
import { connect } from './helpers.ts'
import { watchCards } from './procedure-simulation.ts'
import {
  acknowledge, RECONNECT_MS, simulate, textOf, track,
  type FakeSocket, type Fields, type Outcome, type Simulation
} from './simulation.ts'

/** A server that closes with this code for a message whose text starts with "bad". */
function closeForBad (code: number) {
  return (message: Fields, socket: FakeSocket): void => {
    if (String(textOf(message)).startsWith('bad')) socket.drop(code)
    else acknowledge(message, socket)
  }
}

function say ({ client }: Simulation, text: string, options: RequestOptions = {}): Outcome {
  return track(client.request({ text }, { retry: true, ...options }))
}

void t.test('rejects a request above maxMessageBytes, and delivers the others', async (t) => {
  const handled: string[] = []
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketOptions: { maxMessageBytes: 1000 },
    websocketHandler: {
      handleIn ({ text, ref }, _state, ws) {
        handled.push(text)
        return ws.push({ ref })
      }
    }
  })
  const client = connect(t, server.url('/'))
  const oversized = client.request({ event: 'say', text: 'x'.repeat(2000) }, { retry: true })
  const others = ['a', 'b'].map((text) => client.request({ event: 'say', text }, { retry: true }))

  await t.rejects(oversized, { code: 'lost', sent: true, message: /too big.*maxMessageBytes/ })
  await Promise.all(others)
  t.strictSame(handled, ['a', 'b'])
})

for (const [code, cause] of [[1007, /1007, invalid/], [1009, /1009, message too big/]] as const) {
  void t.test(`after ${code}, resends one at a time and rejects the culprit`, async (t) => {
    const sim = await simulate(t, {}, closeForBad(code))
    const [bad, good, last] = ['bad', 'good', 'last'].map((text) => say(sim, text))
    await sim.clock.advance(2 * RECONNECT_MS)

    t.strictSame(sim.textsByConnection, [['bad', 'good', 'last'], ['bad'], ['good', 'last']])
    t.match(bad?.error, { name: 'ClientError', code: 'lost', sent: true, message: cause })
    t.strictSame([good?.status, last?.status], ['resolved', 'resolved'])
  })
}

void t.test('rejects a sole oversized request without resending it', async (t) => {
  const sim = await simulate(t, {}, closeForBad(1009))
  const bad = say(sim, 'bad')
  await sim.clock.advance(RECONNECT_MS)
  t.equal(bad.error.code, 'lost')
  t.strictSame(sim.textsByConnection, [['bad'], []])
})

void t.test('states the cause for an oversized request without retry', async (t) => {
  const sim = await simulate(t, {}, closeForBad(1009))
  const bad = say(sim, 'bad', { retry: false })
  await sim.settle()
  t.match(bad.error, { code: 'lost', message: /too big/ })
})

void t.test('does not blame a request when a one-way message follows it', async (t) => {
  const sim = await simulate(t)
  const innocent = say(sim, 'innocent')
  sim.client.send({ text: 'bad' })
  sim.handle = acknowledge
  await sim.reconnect(1009)
  t.equal(innocent.status, 'resolved')
})

void t.test('does not blame a request when a one-way message precedes it', async (t) => {
  const sim = await simulate(t)
  sim.client.send({ text: 'bad' })
  const innocent = say(sim, 'innocent')
  sim.handle = acknowledge
  await sim.reconnect(1009)
  t.equal(innocent.status, 'resolved')
})

void t.test('does not blame a request when an aborted one is still unanswered', async (t) => {
  const sim = await simulate(t)
  const controller = new AbortController()
  say(sim, 'bad', { signal: controller.signal })
  controller.abort()
  const innocent = say(sim, 'innocent')
  sim.handle = acknowledge
  await sim.reconnect(1009)
  t.equal(innocent.status, 'resolved')
})

void t.test('counts a one-way message as answered once a later request is', async (t) => {
  const sim = await simulate(t, {}, closeForBad(1009))
  sim.client.send({ text: 'typing' })
  await sim.client.request({ text: 'good' })
  const bad = say(sim, 'bad')
  await sim.settle()
  t.equal(bad.error.code, 'lost')
})

void t.test('holds new messages back while a resent request is in flight', async (t) => {
  const sim = await simulate(t)
  say(sim, 'resent')
  await sim.reconnect(1011)
  t.equal(sim.client.send({ text: 'new' }), 'queued')

  acknowledge(sim.socket.sent[0] as Fields, sim.socket)
  await sim.settle()
  t.strictSame(sim.textsByConnection[1], ['resent', 'new'])
})

void t.test('resends the rest together once a connection has lasted five seconds', async (t) => {
  const sim = await simulate(t)
  for (const text of ['a', 'b', 'c']) say(sim, text)
  await sim.reconnect(1011)
  await sim.clock.advance(4999)
  t.strictSame(sim.textsByConnection[1], ['a'])
  await sim.clock.advance(1)
  t.strictSame(sim.textsByConnection[1], ['a', 'b', 'c'])
})

void t.test('keeps resending one at a time when a short connection is lost', async (t) => {
  const sim = await simulate(t)
  for (const text of ['a', 'b']) say(sim, text)
  await sim.reconnect(1011)
  await sim.clock.advance(4000)
  await sim.reconnect(1006)
  await sim.clock.advance(4000)
  t.strictSame(sim.textsByConnection, [['a', 'b'], ['a'], ['a']])
})

void t.test('resends all requests together after an ordinary disconnect', async (t) => {
  const sim = await simulate(t)
  for (const text of ['a', 'b']) say(sim, text)
  await sim.reconnect(1006)
  t.strictSame(sim.textsByConnection, [['a', 'b'], ['a', 'b']])
})

void t.test('retries a crashing request until its timeout, without charging others', async (t) => {
  const sim = await simulate(t, {}, closeForBad(1011))
  const bad = say(sim, 'bad', { timeoutMs: 3000 })
  const good = say(sim, 'good', { timeoutMs: 1000 })
  await sim.clock.advance(2900)
  t.strictSame([bad.status, good.status], ['pending', 'pending'])

  await sim.clock.advance(400)
  t.match(bad.error, { code: 'timeout', sent: true })
  t.equal(good.status, 'resolved')
})

void t.test('delivers a request that crashes the server only once', async (t) => {
  const sim = await simulate(t)
  const request = say(sim, 'unlucky')
  sim.handle = acknowledge
  await sim.reconnect(1011)
  t.equal(request.status, 'resolved')
})

void t.test('charges waiting requests again while the server is unreachable', async (t) => {
  const sim = await simulate(t)
  say(sim, 'first')
  const second = say(sim, 'second', { timeoutMs: 1000 })
  sim.isReachable = false
  await sim.reconnect(1011)
  await sim.clock.advance(1100)
  t.equal(second.error.code, 'timeout')
})

void t.test('never resends a request more than 100 s after its first sending', async (t) => {
  const sim = await simulate(t, { firstWaitMs: 2000, maxWaitMs: 2000 }, closeForBad(1011))
  say(sim, 'bad 1')
  say(sim, 'bad 2')
  const good = say(sim, 'good')
  await sim.clock.advance(99_000)
  t.equal(good.status, 'pending')

  await sim.clock.advance(30_000)
  t.match(good.error, { code: 'timeout', sent: true })
  t.equal(sim.textsByConnection.flat().filter((text) => text === 'good').length, 1)
})

void t.test('resends a request after 100 s when its timeoutMs is longer', async (t) => {
  const sim = await simulate(t, { firstWaitMs: 2000, maxWaitMs: 2000 }, closeForBad(1011))
  say(sim, 'bad', { timeoutMs: 110_000 })
  const good = say(sim, 'good', { timeoutMs: 120_000 })
  await sim.clock.advance(115_000)
  t.equal(good.status, 'resolved')
})

void t.test('ends an oversized join, and keeps the other joins and requests', async (t) => {
  const sim = await simulate(t, {}, closeForBad(1009))
  const events: string[] = []
  for (const text of ['bad', 'room']) {
    watchCards(sim.client, { text }, {
      onJoin: () => events.push(`${text} joined`),
      onError: ({ code }) => events.push(`${text} ${code}`)
    })
  }
  const request = say(sim, 'good')
  await sim.clock.advance(3 * RECONNECT_MS)
  t.strictSame(events, ['bad lost', 'room joined'])
  t.equal(request.status, 'resolved')
})

void t.test('waits for the replies to joins before it resends a request', async (t) => {
  const sim = await simulate(t, {}, closeForBad(1009))
  const errors: unknown[] = []
  watchCards(sim.client, { text: 'room' }, { onError: (error) => errors.push(error) })
  await sim.settle()
  const [bad, good] = ['bad', 'good'].map((text) => say(sim, text))
  await sim.clock.advance(2 * RECONNECT_MS)

  t.strictSame(sim.textsByConnection.slice(1), [['room', 'bad'], ['room', 'good']])
  t.strictSame([bad?.status, good?.status, errors], ['rejected', 'resolved', []])
})
