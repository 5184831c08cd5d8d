import t from 'tap'
import { joinRoom, readStream } from '../../src/client/index.ts'
import type { Teardown } from '../helpers/server.ts'
import { lastCall, sentValues, simulateApi } from './procedure-simulation.ts'
import { track, type Fields, type Options } from './simulation.ts'

/** A client whose server accepts each join, with its input as the topic. */
async function simulateServer (t: Teardown, options: Options = {}) {
  const { sim, api } = await simulateApi(t, options)
  const server = { hasRateLimit: false }
  sim.socket.handle = sim.handle = ({ kind, ref, input, asksLimit }, socket) => {
    const unlimited = asksLimit === true && !server.hasRateLimit ? true : undefined
    if (kind === 'join') socket.push({ $reply: ref, topics: [input], position: '', unlimited })
  }
  const joinRows = (count: number) =>
    Array.from({ length: count }, (_, row) => joinRoom(api.cards.watch, `row ${row}`, {}))
  return { sim, api, server, joinRows }
}

void t.test('calls follow 100 leaves and 100 joins immediately without a rateLimit', async (t) => {
  const { sim, api, joinRows } = await simulateServer(t)
  const page = joinRows(100)
  await sim.settle()
  for (const row of page) row.leave()
  joinRows(100)
  for (let i = 0; i < 100; i++) track(api.cards.list(i))
  await sim.settle()

  t.strictSame(sim.socket.sent.map(({ $call = 'leave' }) => $call), [
    'cards.watch', 'leave', 'cards.watch', 'cards.list'
  ].flatMap((name) => Array(100).fill(name)))
  t.notOk(sim.socket.sent.slice(100).some(({ asksLimit }) => asksLimit), 'it does not ask again')
})

void t.test('a single join that is replaced in quick succession lifts the pace too', async (t) => {
  const { sim, joinRows } = await simulateServer(t)
  for (let i = 0; i < 50; i++) {
    const [row] = joinRows(1)
    await sim.settle()
    row?.leave()
  }

  t.equal(sentValues(sim, '$call').length, 50)
})

void t.test('the pace is lifted for one connection only', async (t) => {
  const { sim, server, joinRows } = await simulateServer(t)
  joinRows(100)
  await sim.settle()
  server.hasRateLimit = true
  await sim.reconnect()
  await sim.clock.advance(3000)
  joinRows(100)
  await sim.settle()
  t.equal(sim.socket.sent.length, 100 + 25)

  await sim.clock.advance(1000)
  t.equal(sim.socket.sent.length, 100 + 75)
})

void t.test('rejoins remain paced without a rateLimit, and later joins do not', async (t) => {
  const { sim, joinRows } = await simulateServer(t)
  joinRows(100)
  await sim.settle()
  await sim.reconnect()
  t.equal(sim.socket.sent.length, 25)

  await sim.clock.advance(1500)
  joinRows(100)
  await sim.settle()
  t.equal(sim.socket.sent.length, 200)
})

void t.test('a client with messagesPerSecond keeps it, and does not ask', async (t) => {
  const { sim, joinRows } = await simulateServer(t, { queue: { messagesPerSecond: 50 } })
  joinRows(100)
  await sim.settle()

  t.equal(sim.socket.sent.length, 25)
  t.strictSame(sentValues(sim, 'asksLimit'), [])
})

void t.test('a join that is rejected with 429 restores the pace for good', async (t) => {
  const { sim, joinRows } = await simulateServer(t)
  joinRows(20)
  await sim.settle()
  sim.socket.push({ $ended: lastCall(sim).ref, error: { statusCode: 429, message: 'too many' } })
  for (const reconnects of [false, true]) {
    if (reconnects) await sim.reconnect()
    await sim.clock.advance(60_000)
    const before = sim.socket.sent.length
    joinRows(100)
    await sim.settle()
    t.equal(sim.socket.sent.length - before, 25)
  }
})

void t.test('messages that were sent offline remain paced without a rateLimit', async (t) => {
  const { sim, joinRows } = await simulateServer(t)
  joinRows(20)
  sim.socket.drop()
  for (let i = 0; i < 100; i++) sim.client.send({ text: i })
  await sim.reconnect()
  await sim.clock.advance(1000)

  t.equal(sentValues(sim, 'text').length, 55)
})

void t.test('the work for a message does not grow with the other joins', async (t) => {
  let reads = 0
  const decode = (text: string): Fields => new Proxy(JSON.parse(text), {
    get (message, field) {
      reads++
      return message[field]
    }
  })
  const codec = { opcode: 'text', encode: JSON.stringify, decode }
  const { sim, api, joinRows } = await simulateServer(t, { codec } as Options)
  const received: unknown[] = []
  joinRoom(api.cards.watch, 'room', { onMessage: (message) => received.push(message) })
  await sim.settle()
  const { ref } = lastCall(sim)
  const countReads = (): number => {
    reads = 0
    sim.socket.push({ $topic: 'room', $message: 'broadcast' })
    sim.socket.push({ $to: ref, $message: 'direct' })
    sim.socket.push({ event: 'ordinary' })
    return reads
  }
  const alone = countReads()
  joinRows(200)
  track(readStream(api.cards.words, 'text').next())
  await sim.settle()

  t.equal(countReads(), alone)
  t.strictSame(received, ['broadcast', 'direct', 'broadcast', 'direct'])
})

void t.test('joins of one topic get a message oldest first, unless they have left', async (t) => {
  const { sim, api } = await simulateApi(t)
  const received: string[] = []
  const joins = ['first', 'second', 'third'].map((name) => joinRoom(api.cards.watch, 'room', {
    onMessage (message) {
      received.push(`${name} ${String(message)}`)
      if (message === 2) joins[1]?.leave()
    }
  }))
  await sim.settle()
  for (const ref of sentValues(sim, 'ref').reverse()) {
    sim.socket.push({ $reply: ref, topics: ['room'], position: '' })
  }
  for (const $message of [1, 2]) sim.socket.push({ $topic: 'room', $message })

  t.strictSame(received, ['first 1', 'second 1', 'third 1', 'first 2', 'third 2'])
})
