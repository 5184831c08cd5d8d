import type { Test } from 'tap'
import { test } from '../helpers/frozen-clock.ts'
import {
  aborted, brief, procedure, start, statusError, type Peer
} from '../helpers/procedures/server.ts'
import { gate, until } from '../helpers/until.ts'

/** Starts a server whose `drain` resolves once the shutdown of the connection has begun. */
async function startDraining (
  t: Test,
  procedures: object,
  terminateTimeoutMs: number,
  shutdownMessages: 'drop' | 'finish' = 'finish'
) {
  let isDraining = false
  const started = await start(t, procedures, {
    options: { terminateTimeoutMs, shutdownMessages },
    handler: { handleDrain () { isDraining = true } }
  })
  async function drain (): Promise<void> {
    await started.peer.rest()
    void started.websock.drain()
    await until(() => isDraining)
  }
  return { ...started, drain }
}

async function framesUntilClose ({ client }: Peer): Promise<string[]> {
  await client.closed
  return client.received
    .map((frame) => brief(JSON.parse(String(frame))))
    .filter((frame) => !frame.startsWith('barrier'))
}

const TIMES = [[10_000, 1_000, 9_000], [1_600, 800, 800]] as const

for (const [timeoutMs, earlyMs, lateMs] of TIMES) {
  test(`a shutdown of ${timeoutMs} ms aborts queries after ${lateMs} ms`, async (t, clock) => {
    const events: string[] = []
    const handler = async (_input: unknown, { kind, signal }: any): Promise<void> => {
      await aborted(signal)
      events.push(kind)
    }
    const { peer, drain } = await startDraining(t, {
      get: procedure.query({ handler }),
      save: procedure.mutation({ concurrent: true, handler }),
      room: procedure.join({ concurrent: true, handler }),
      feed: procedure.stream({ async * handler (input, call) { yield await handler(input, call) } })
    }, timeoutMs)
    peer.stream('feed', 1)
    peer.join('room', 2)
    peer.call('get', 3)
    peer.call('save', 4)
    await drain()
    await clock.advance(earlyMs - 100)
    t.strictSame(events, [])
    if (lateMs > earlyMs) {
      await clock.advance(200)
      t.strictSame(events, ['stream', 'join'])
      await clock.advance(lateMs - earlyMs - 200)
      t.strictSame(events, ['stream', 'join'])
    }
    await clock.advance(200)
    t.strictSame(await framesUntilClose(peer), ['3 ok', '4 ok'], 'results are still sent')
    t.strictSame(events, ['stream', 'join', 'query', 'mutation'])
  })
}

for (const [kind, options] of [['query', {}], ['mutation', { concurrent: true }]] as const) {
  test(`a shutdown withholds only a ${kind}'s 5xx after its abort`, async (t, clock) => {
    const proceed = gate()
    const failAfter = (wait: (signal: AbortSignal) => Promise<void>, error: Error): object =>
      procedure[kind]({
        ...options,
        async handler (_input, { signal }) {
          await wait(signal)
          throw error
        }
      })
    const { peer, drain } = await startDraining(t, {
      bug: failAfter(() => proceed.opened, new Error('bug')),
      conflict: failAfter(aborted, statusError(409)),
      canceled: failAfter(aborted, new Error('canceled'))
    }, 5_000)
    for (const path of ['bug', 'conflict', 'canceled']) peer.call(path, path)
    await drain()
    await clock.advance(2_000)
    proceed.open()
    await clock.advance(2_100)
    t.strictSame(await framesUntilClose(peer), ['bug 500', 'conflict 409'])
  })
}

test('a shutdown does not abort a mutation that holds the mailbox', async (t, clock) => {
  const proceed = gate()
  let signal: AbortSignal | undefined
  const save = procedure.mutation({
    handler (_input, call) {
      signal = call.signal
      return proceed.opened
    }
  })
  const { peer, websock } = await start(t, { save })
  peer.call('save', 1)
  await until(() => signal !== undefined)
  void websock.drain()
  await clock.advance(4_800)
  t.equal(signal?.aborted, false)
  proceed.open()
  t.strictSame(await framesUntilClose(peer), ['1 ok'])
})

test('`ws.signal` is not aborted while a shutdown waits only for queries', async (t, clock) => {
  const proceed = gate()
  const get = procedure.query({
    async handler (_input, { ws }) {
      await proceed.opened
      return ws.signal.aborted
    }
  })
  const { peer, drain } = await startDraining(t, { get }, 5_000)
  peer.call('get', 1)
  await drain()
  await clock.advance(3_000)
  proceed.open()
  t.strictSame(await peer.next(), { $reply: 1, result: false })
})

test('a query that fails because tasks were cancelled is left to its retry', async (t, clock) => {
  const get = procedure.query({
    async handler (_input, { ws }) {
      ws.run(aborted)
      await aborted(ws.signal)
      ws.signal.throwIfAborted()
    }
  })
  const { peer, drain, logs } = await startDraining(t, { get }, 5_000, 'drop')
  peer.call('get', 1)
  await drain()
  await clock.advance(4_100)
  t.strictSame([await framesUntilClose(peer), logs], [[], []])
})

test('a long poll is aborted in time for a shorter drain.timeoutMs', async (t, clock) => {
  let signal: AbortSignal | undefined
  const poll = procedure.query({ handler: (_input, call) => aborted(signal = call.signal) })
  const { peer, websock } = await start(t, { poll }, { options: { terminateTimeoutMs: 900_000 } })
  peer.call('poll', 1)
  await until(() => signal !== undefined)
  void websock.drain({ timeoutMs: 20_000 })
  await clock.advance(18_900)
  t.equal(signal?.aborted, false)
  await clock.advance(200)
  t.strictSame(await framesUntilClose(peer), ['1 ok'])
})
