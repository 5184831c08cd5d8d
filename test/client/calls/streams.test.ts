import t from 'tap'
import { readStream } from '../../../src/client/index.ts'
import { track, type Simulation } from '../../helpers/client/simulation.ts'
import { lastCall, sentValues, simulateApi } from './procedure-simulation.ts'

/** Reads a stream to its end. `messages` grows while the loop runs. */
function collect (stream: AsyncIterable<unknown>) {
  const messages: unknown[] = []
  const read = async (): Promise<void> => {
    for await (const message of stream) messages.push(message)
  }
  return { messages, outcome: track(read()) }
}

function pushMessages (sim: Simulation, ...messages: unknown[]): void {
  for (const $message of messages) sim.socket.push({ $to: lastCall(sim).ref, $message })
}

void t.test('starts with the loop, and yields the messages until the reply', async (t) => {
  const others: unknown[] = []
  const { sim, api } = await simulateApi(t, { onMessage: (message) => others.push(message) })
  const stream = readStream(api.cards.words, 'b1')
  t.strictSame(sim.socket.sent, [])
  const { messages, outcome } = collect(stream)
  const { ref } = lastCall(sim)
  t.strictSame(lastCall(sim), {
    $call: 'cards.words', kind: 'stream', ref, window: 128, input: 'b1'
  })
  pushMessages(sim, 'a', null, 0)
  sim.socket.push({ $to: 'another', $message: 'x' })
  sim.socket.push({ $reply: ref })
  await sim.settle()
  t.strictSame([messages, outcome.status], [['a', null, 0], 'resolved'])
  t.strictSame(others, [])
  t.equal(sim.socket.sent.length, 1, 'no ack and no cancellation')
})

void t.test('acknowledges each half window that the loop has consumed', async (t) => {
  const { sim, api } = await simulateApi(t)
  const stream = readStream(api.cards.words, 1, { window: 4 })
  const first = stream.next()
  pushMessages(sim, 1, 2, 3, 4)
  await first
  await stream.next()
  t.strictSame(sentValues(sim, 'count'), [], 'the loop still handles the second message')
  const { messages } = collect(stream)
  await sim.settle()
  t.strictSame(messages, [3, 4])
  t.strictSame(sentValues(sim, 'count'), [2, 4])
})

void t.test('reports the progress of a slow loop while the server waits', async (t) => {
  const { sim, api } = await simulateApi(t)
  const stream = readStream(api.cards.words, 1, { window: 10 })
  const first = stream.next()
  pushMessages(sim, ...Array(10).keys())
  await first
  await sim.clock.advance(1000)
  await stream.next()
  t.strictSame(sentValues(sim, 'count'), [1])
  await sim.clock.advance(1000)
  await stream.next()
  t.strictSame(sentValues(sim, 'count'), [1], 'the window has room now')
})

void t.test('cancels the stream when the loop is left', async (t) => {
  const { sim, api } = await simulateApi(t)
  const stream = readStream(api.cards.words, 1)
  const pending = stream.next()
  await stream.return?.()
  t.strictSame(await pending, { done: true, value: undefined }, 'a pending read ends too')
  await sim.settle()
  t.strictSame(sentValues(sim, '$leave'), [lastCall(sim).ref])
})

void t.test('throws the reason of its signal, and drops the buffered messages', async (t) => {
  const { sim, api } = await simulateApi(t)
  const controller = new AbortController()
  const reason = new Error('enough')
  const { messages, outcome } = collect(readStream(api.cards.words, 1, controller))
  pushMessages(sim, 'a')
  controller.abort(reason)
  await sim.settle()
  t.strictSame(messages, [])
  t.equal(outcome.error, reason)
  t.strictSame(sentValues(sim, '$leave'), [lastCall(sim).ref])

  await t.rejects(readStream(api.cards.words, 1, controller).next(), reason)
  t.equal(sentValues(sim, '$call').length, 1, 'an aborted signal starts no call')
})

void t.test('sends its window to the server', async (t) => {
  const { sim, api } = await simulateApi(t)
  collect(readStream(api.cards.words, 1, { window: 4 }))
  t.strictSame(sentValues(sim, 'window'), [4])
})

void t.test('has no timeout unless one is given', async (t) => {
  const { sim, api } = await simulateApi(t)
  const unlimited = collect(readStream(api.cards.words, 1))
  const limited = collect(readStream(api.cards.words, 1, { timeoutMs: 5000 }))
  await sim.clock.advance(86_400_000)
  t.equal(unlimited.outcome.status, 'pending')
  t.equal(limited.outcome.error.code, 'timeout')
  t.strictSame(sentValues(sim, '$leave'), [lastCall(sim).ref])
})

void t.test("throws the server's error after the messages before it", async (t) => {
  const { sim, api } = await simulateApi(t)
  const { messages, outcome } = collect(readStream(api.cards.words, 1))
  pushMessages(sim, 'a', 'b')
  const error = { statusCode: 403, code: 'REMOVED', message: 'Removed' }
  sim.socket.push({ $reply: lastCall(sim).ref, error })
  await sim.settle()
  t.strictSame(messages, ['a', 'b'])
  t.has(outcome.error, { ...error, procedure: 'cards.words' })
})

void t.test('fails after a disconnect, and does not start again', async (t) => {
  const { sim, api } = await simulateApi(t)
  const { messages, outcome } = collect(readStream(api.cards.words, 1))
  pushMessages(sim, 'a')
  await sim.reconnect()
  t.strictSame([messages, outcome.error.code], [['a'], 'lost'])
  t.strictSame([sim.status, sim.socket.sent], ['open', []])
})

void t.test('rejects a window that would never be acknowledged', async (t) => {
  const { api } = await simulateApi(t)
  for (const window of [0, -1, 1.5, NaN, Infinity]) {
    t.throws(() => readStream(api.cards.words, 1, { window }), /window must be a positive integer/)
  }
})
