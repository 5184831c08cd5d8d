import { EventEmitter, on } from 'node:events'
import t from 'tap'
import { z } from 'zod'
import { test } from '../../helpers/frozen-clock.ts'
import {
  brief, connectPeer, messagesOf, procedure, start
} from '../../helpers/procedures/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

/** An endless stream of numbers, which records how far it has got. */
function buildCounter (toMessage: (count: number) => unknown = (count) => count, options = {}) {
  const seen = { pulled: 0, events: [] as string[] }
  const count = procedure.stream({
    ...options,
    async * handler (_input, { defer }) {
      defer(() => seen.events.push('cleaned'))
      try {
        for (;;) yield toMessage(++seen.pulled)
      } finally {
        await turns()
        seen.events.push('finally')
      }
    }
  })
  return { count, seen }
}

void t.test('a stream pulls no more than its window allows', async (t) => {
  const { count, seen } = buildCounter()
  const { peer } = await start(t, { count })
  peer.stream('count', 1, 2)
  t.strictSame([await peer.rest(), seen.pulled], [['to 1: 1', 'to 1: 2'], 2])
  peer.send({ $ack: 1, count: 1 })
  t.strictSame([await peer.rest(), seen.pulled], [['to 1: 3'], 3])
  for (const count of [1, 4, 2.5, '2', null]) peer.send({ $ack: 1, count })
  t.strictSame(await peer.rest(), [], 'invalid acknowledgements are ignored')
  peer.leave(1)
  await until(() => seen.events.length === 2)
  t.strictSame([await peer.rest(), seen.events], [['1 499'], ['finally', 'cleaned']])
})

void t.test('an acknowledgement bypasses a busy mailbox', async (t) => {
  const saved = gate()
  const save = procedure.mutation({ handler: () => saved.opened })
  const { peer } = await start(t, { count: buildCounter().count, save })
  peer.stream('count', 1, 1)
  peer.call('save', 2)
  await peer.next()
  peer.send({ $ack: 1, count: 1 })
  t.equal(brief(await peer.next()), 'to 1: 2')
  saved.open()
})

void t.test('an acknowledgement still arrives during a shutdown', async (t) => {
  const { peer, server } = await start(t, {
    rows: procedure.stream({ async * handler () { yield * [1, 2] } })
  })
  peer.stream('rows', 1, 1)
  await peer.next()
  const idle = await connectPeer(t, server)
  const closed = server.app.close()
  await idle.client.closed
  for (const count of [1, 2]) {
    peer.send({ $ack: 1, count })
    t.equal(brief(await peer.next()), count === 1 ? 'to 1: 2' : '1 ok')
  }
  await closed
})

void t.test('only valid acknowledgements are exempt from the rate limit', async (t) => {
  const { peer } = await start(t, { count: buildCounter().count }, {
    options: { rateLimit: { messages: 5, intervalMs: 3_600_000 } }
  })
  peer.stream('count', 1, 1)
  for (let count = 1; count <= 30; count++) {
    await peer.next()
    peer.send({ $ack: 1, count })
  }
  t.equal(brief(await peer.next()), 'to 1: 31')
  for (let repeat = 0; repeat < 6; repeat++) peer.send({ $ack: 1, count: 30 })
  t.strictSame(await peer.client.closed, { code: 1008, reason: 'rate limit' })
})

void t.test('streams wait for a client that does not read, and stop when cancelled', async (t) => {
  const { count, seen } = buildCounter(() => 'x'.repeat(20_000))
  const { peer, logs } = await start(t, { count }, { options: { maxBufferedBytes: 100_000 } })
  peer.client.socket.pause()
  for (let ref = 0; ref < 20; ref++) peer.stream('count', ref)
  for (let before = -1; seen.pulled !== before || seen.pulled < 20;) {
    before = seen.pulled
    await turns()
    await turns()
  }
  t.ok(seen.pulled < 2_000, `${seen.pulled} messages were pulled`)
  for (let ref = 0; ref < 20; ref++) peer.leave(ref)
  await until(() => seen.events.length === 40)
  peer.client.socket.resume()
  const replies = (await peer.rest()).filter((frame) => !frame.startsWith('to'))
  t.strictSame([replies.length, logs], [20, []])
})

void t.test('an unsendable message fails the stream, and closes its generator', async (t) => {
  const { count, seen } = buildCounter(undefined, { message: z.number().max(1) })
  const { peer, logs } = await start(t, { count }, { zod: true })
  peer.stream('count', 1)
  t.strictSame((await peer.take(2)).map(brief), ['to 1: 1', '1 500'])
  await until(() => seen.events.length === 2)
  t.strictSame(seen.events, ['finally', 'cleaned'])
  t.match(logs, [{ procedure: 'count', err: { message: /the message of `count`/ } }])
})

void t.test("with slowPeer: 'drop', a stream ends normally after a large message", async (t) => {
  const size = 20_000_000
  const rows = procedure.stream({ async * handler () { yield 'x'.repeat(size) } })
  const { peer } = await start(t, { rows }, { options: { slowPeer: 'drop' } })
  peer.stream('rows', 1)
  const [message, end] = await peer.take(2)
  t.strictSame([message.$message.length, end], [size, { $reply: 1 }])
})

void t.test('a handler that returns no async iterable fails with a clear error', async (t) => {
  const { peer, logs } = await start(t, { rows: procedure.stream({ handler: () => [1] }) })
  peer.stream('rows', 1)
  t.equal(brief(await peer.next()), '1 500')
  t.match(logs, [{ err: { message: /must return an async iterable/ } }])
})

void t.test('the return of an iterator is called as soon as its stream ends', async (t) => {
  const source = new EventEmitter()
  const { peer } = await start(t, { feed: procedure.stream({ handler: () => on(source, 'item') }) })
  peer.stream('feed', 1)
  await until(() => source.listenerCount('item') === 1)
  peer.leave(1)
  t.strictSame([await peer.rest(), source.listenerCount('item')], [['1 499'], 0])
})

test('a stream whose client acknowledges nothing fails after stallTimeoutMs', async (t, clock) => {
  const { count, seen } = buildCounter(undefined, { stallTimeoutMs: 1_000 })
  const { peer } = await start(t, { count })
  peer.stream('count', 1, 1)
  await peer.next()
  await clock.advance(900)
  peer.send({ $ack: 1, count: 1 })
  await peer.next()
  await clock.advance(900)
  t.strictSame(await peer.rest(), [], 'an acknowledgement restarts the time')
  await clock.advance(200)
  t.equal(brief(await peer.next()), '1 408')
  await until(() => seen.events.includes('cleaned'))
})

test('a stream that waits for its window does not keep a connection alive', async (t, clock) => {
  const { count } = buildCounter(undefined, { stallTimeoutMs: Infinity })
  const { peer } = await start(t, { count }, { options: { idleTimeoutMs: 2_000 } })
  peer.stream('count', 1, 1)
  await peer.next()
  await clock.runUntilSettled(peer.client.closed)
  t.strictSame(await peer.client.closed, { code: 1000, reason: 'idle' })
})

test('a stream that ignores its signal is abandoned, and a query is not', async (t, clock) => {
  const events: string[] = []
  const never = gate()
  const hang = (_input: unknown, { defer, kind }: any): Promise<void> => {
    defer(() => events.push(kind))
    return never.opened
  }
  const { peer, logs } = await start(t, {
    feed: procedure.stream({ async * handler (input, call) { yield await hang(input, call) } }),
    get: procedure.query({ handler: hang })
  }, { options: { terminateTimeoutMs: 1_000 } })
  peer.stream('feed', 1)
  peer.call('get', 2)
  await peer.rest()
  for (const ref of [1, 2]) peer.leave(ref)
  await peer.take(2)
  await clock.advance(2_000)
  t.strictSame(events, ['stream'])
  t.match(messagesOf(logs), [/a stream has not stopped/])
  t.match(logs[0], { level: 40, procedure: 'feed', route: '/', websocket: String })
  never.open()
  await peer.rest()
  t.strictSame(events, ['stream', 'query'])
})

const MESSAGES = 2_000
const COST_PER_MESSAGE_MS = 0.01

void t.test('busy streams take turns in bursts, and let the event loop run', async (t) => {
  let now = performance.now()
  let started = 0
  let open = (): void => {}
  const opened = new Promise<void>((resolve) => { open = resolve })
  const order: string[] = []
  const count = procedure.stream({
    async * handler (_input, { ref }) {
      started++
      await opened
      for (let number = 0; number < MESSAGES; number++) {
        now += COST_PER_MESSAGE_MS
        order.push(ref)
        yield number
      }
    }
  })
  const { server, peer } = await start(t, { count })
  const other = await connectPeer(t, server)
  peer.stream('count', 'a')
  other.stream('count', 'b')
  await until(() => started === 2)

  performance.now = () => now
  t.teardown(() => { Reflect.deleteProperty(performance, 'now') })
  const sentBeforeNextTurn = new Promise<number>((resolve) => {
    setImmediate(() => resolve(order.length))
  })
  open()
  await Promise.all([peer.take(MESSAGES + 1), other.take(MESSAGES + 1)])

  const firstTurn = await sentBeforeNextTurn
  t.ok(firstTurn < MESSAGES / 2, `${firstTurn} messages in the first turn`)
  // Each switch between connections costs a system call.
  const later = order.slice(firstTurn)
  const switches = later.filter((ref, index) => ref !== later[index - 1]).length
  t.ok(switches < later.length / 20, `${switches} switches in ${later.length} messages`)
})
