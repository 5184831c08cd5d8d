import crypto from 'node:crypto'
import t from 'tap'
import { z } from 'zod'
import { procedure, start } from './server.ts'

const room = procedure.join({ handler () {} })
const NO_TOPICS = { topics: [], recovered: false, position: '' }

void t.test('a route without rateLimit says so to a join that asks', async (t) => {
  const { peer } = await start(t, {
    room,
    counted: procedure.join({ output: { type: 'integer' }, handler: () => 7 }),
    get: procedure.query({ handler: () => 7 })
  })
  peer.send({ $call: 'room', kind: 'join', ref: 1, asksLimit: true })
  peer.send({ $call: 'counted', kind: 'join', ref: 2, asksLimit: true })
  peer.send({ $call: 'room', kind: 'join', ref: 3 })
  peer.send({ $call: 'room', kind: 'join', ref: 4, asksLimit: 'yes' })
  peer.send({ $call: 'get', ref: 5, asksLimit: true })

  t.strictSame(await peer.take(5), [
    { $reply: 1, ...NO_TOPICS, unlimited: true },
    { $reply: 2, ...NO_TOPICS, unlimited: true, result: 7 },
    { $reply: 3, ...NO_TOPICS },
    { $reply: 4, ...NO_TOPICS },
    { $reply: 5, result: 7 }
  ])
})

void t.test('a route with any rateLimit does not answer asksLimit', async (t) => {
  for (const rateLimit of [{ messages: 99, intervalMs: 1000 }, { bytes: 1e7, intervalMs: 1000 }]) {
    const { peer } = await start(t, { room }, { options: { rateLimit } })
    peer.send({ $call: 'room', kind: 'join', ref: 1, asksLimit: true })
    t.strictSame(await peer.next(), { $reply: 1, ...NO_TOPICS })
  }
})

void t.test('a route on which a burst could fail calls does not answer asksLimit', async (t) => {
  for (const options of [{ maxTasks: 50 }, { slowPeer: 'drop' }] as const) {
    const { peer } = await start(t, { room }, { options })
    peer.send({ $call: 'room', kind: 'join', ref: 1, asksLimit: true })
    t.strictSame(await peer.next(), { $reply: 1, ...NO_TOPICS })
  }
})

void t.test('leaving and joining again needs no hash, stack trace or timer', async (t) => {
  const reasons: Error[] = []
  const watch = procedure.join({
    message: z.string(),
    handler (_input, call) {
      call.defer(() => reasons.push(call.signal.reason))
      void call.subscribe('room')
    }
  })
  const { peer } = await start(t, { watch }, { zod: true, options: { terminateTimeoutMs: 4321 } })
  const { topics } = await peer.enter('watch', 1)
  const hashes = t.capture(crypto, 'createHash', crypto.createHash)
  const timers = t.capture(globalThis, 'setTimeout', setTimeout)
  const { stackTraceLimit } = Error
  peer.leave(1)

  t.strictSame((await peer.enter('watch', 2)).topics, topics)
  t.equal(hashes().length, 0)
  t.strictSame(timers().filter(({ args }) => args[1] === 4321), [])
  t.strictSame(reasons.map(({ stack }) => stack), [
    'FastifyError: The client has cancelled this call'
  ])
  t.equal(Error.stackTraceLimit, stackTraceLimit)
})
