// Stored messages of a kept topic that the `message` schema of a join rejects.
import type { Test } from 'tap'
import { z } from 'zod'
import { topic, typed } from '../../../src/index.ts'
import { test } from '../../helpers/frozen-clock.ts'
import {
  connectPeer, messagesOf, procedure, start, type Peer
} from '../../helpers/procedures/server.ts'

const LINES = topic<{ Message: object }>('lines', { keep: { messages: 500, ms: 60_000 } })
const Line = z.object({ n: z.number(), text: z.string().optional() })
const REJECTED = null
const STALE_MS = 100
const RESTART_MS = 5_000

async function handler (last: number, call: any): Promise<void> {
  await call.follow(LINES, { last })
}

/** `strict` rejects null, and `lenient` stands for the same join on a newer node. */
async function startLines (t: Test) {
  const started = await start(t, {
    strict: procedure.join({ input: typed(), message: Line, handler }),
    lenient: procedure.join({ input: typed(), message: typed(), handler })
  }, { zod: true })
  async function write (...numbers: Array<number | null>): Promise<void> {
    for (const n of numbers) await started.websock.broadcast(LINES, { n })
  }
  return { ...started, write }
}

function enter (peer: Peer, path: string, ref: number, since = '', last = 0): Promise<any> {
  peer.send({ $call: path, kind: 'join', ref, since, input: last })
  return peer.next()
}

/** Returns the position of a client that has joined and left again. */
async function visit (peer: Peer): Promise<string> {
  const { position } = await enter(peer, 'strict', 0)
  peer.leave(0)
  await peer.rest()
  return position
}

test('the join is stale, gets the later messages, and then starts over', async (t, clock) => {
  const { peer, write, logs } = await startLines(t)
  const { topics } = await enter(peer, 'strict', 1)
  await write(1, REJECTED, 2)
  t.strictSame(await peer.rest(), ['broadcast {"n":1}', 'broadcast {"n":2}'])
  await clock.advance(STALE_MS)
  t.strictSame(await peer.next(), { $to: 1, topics, stale: true })

  // Another rejected message neither repeats the notice nor delays the restart.
  await write(REJECTED, 3)
  const { position } = await peer.next()
  await clock.advance(RESTART_MS - STALE_MS - 1)
  t.strictSame(await peer.rest(), [])
  await clock.advance(1)
  t.hasStrict(await peer.next(), { $ended: 1, error: { statusCode: 503 } })

  t.hasStrict(await enter(peer, 'strict', 2, position), { recovered: false })
  await write(4)
  await clock.advance(2 * RESTART_MS)
  t.strictSame(await peer.rest(), ['broadcast {"n":4}'])
  t.equal(messagesOf(logs)[0], 'a broadcast does not match the `message` of a join')
})

test('a join whose schema accepts the message goes on', async (t, clock) => {
  const { peer, server, write } = await startLines(t)
  await enter(await connectPeer(t, server), 'strict', 1)
  await enter(peer, 'lenient', 1)
  await write(REJECTED)
  await clock.advance(2 * RESTART_MS)
  t.strictSame(await peer.rest(), ['broadcast {"n":null}'])
})

test('a join that leaves while it is stale is sent nothing more', async (t, clock) => {
  const { peer, write } = await startLines(t)
  await enter(peer, 'strict', 1)
  await write(REJECTED)
  peer.leave(1)
  await peer.rest()
  await clock.advance(2 * RESTART_MS)
  t.strictSame(await peer.rest(), [])
})

test('the join fails with 503 in place of a clean end', async (t) => {
  const { peer, websock, write } = await startLines(t)
  await enter(peer, 'strict', 1)
  await write(1, REJECTED, 2)
  await websock.endJoins(LINES)
  t.strictSame(await peer.rest(), ['broadcast {"n":1}', 'broadcast {"n":2}', '1 ended 503'])
})

test('a stale join that reconnects is not recovered, with any schema', async (t) => {
  const { peer, server, write } = await startLines(t)
  await enter(peer, 'strict', 1)
  await write(REJECTED, 1)
  const { position } = await peer.next()
  for (const path of ['strict', 'lenient']) {
    t.hasStrict(await enter(await connectPeer(t, server), path, 1, position), { recovered: false })
  }
})

test('a join is not recovered if it can be sent none of its missed messages', async (t, clock) => {
  const { peer, write } = await startLines(t)
  const since = await visit(peer)
  await write(REJECTED, REJECTED)
  t.hasStrict(await enter(peer, 'strict', 1, since), { recovered: false })
  await clock.advance(2 * RESTART_MS)
  t.strictSame(await peer.rest(), [])

  t.hasStrict(await enter(peer, 'lenient', 2, since), { recovered: true })
  t.strictSame(await peer.rest(), ['broadcast {"n":null}', 'broadcast {"n":null}'])
})

test('a join that starts over does not report its messages as expired', async (t) => {
  const { peer, server, websock, write, logs } = await startLines(t)
  const { position: before } = await enter(peer, 'strict', 1)
  async function rejoin (since: string): Promise<void> {
    t.hasStrict(await enter(await connectPeer(t, server), 'strict', 1, since), { recovered: false })
  }
  const countWarnings = () => messagesOf(logs).filter((text) => text.includes('not kept')).length

  await write(REJECTED)
  await rejoin(before)
  await write(1)
  const { position: after } = await peer.next()
  await rejoin(after)
  t.equal(countWarnings(), 0)
  t.hasStrict(websock.stats().kept, { recovered: 0, missed: 0 })

  await websock.clearHistory(LINES)
  await rejoin(before)
  await rejoin(after)
  t.equal(countWarnings(), 1)
  t.hasStrict(websock.stats().kept, { recovered: 0, missed: 2 })
})

test('a rejected message in a replay does not cost the rest of it', async (t, clock) => {
  const { peer, write } = await startLines(t)
  const since = await visit(peer)
  const numbers = [...Array(250).keys()]
  await write(REJECTED, ...numbers)
  t.hasStrict(await enter(peer, 'strict', 1, since), { recovered: true })
  t.strictSame((await peer.take(250)).map(({ $message }) => $message.n), numbers)
  await clock.advance(RESTART_MS)
  t.hasStrict(await peer.take(2), [{ stale: true }, { error: { statusCode: 503 } }])
})

test('the restart waits until a slow client has the stored messages', async (t, clock) => {
  const { peer, websock, write } = await startLines(t)
  await enter(peer, 'strict', 1)
  peer.client.socket.pause()
  await write(REJECTED)
  // More than the buffers of a socket hold.
  const text = 'x'.repeat(100_000)
  for (let n = 0; n < 200; n++) await websock.broadcast(LINES, { n, text })
  await clock.advance(RESTART_MS)
  peer.client.socket.resume()
  const frames = await peer.take(202)
  t.equal(frames.filter((frame) => '$message' in frame).length, 200)
  t.hasStrict(frames.at(-1), { $ended: 1, error: { statusCode: 503 } })
})

test('a rejected message among the `last` ones is only skipped', async (t, clock) => {
  const { peer, server, write } = await startLines(t)
  await write(REJECTED, 1, REJECTED)
  await enter(peer, 'strict', 1, '', 10)
  await write(2)
  const [, { position }] = await peer.take(2)
  await clock.advance(2 * RESTART_MS)
  t.strictSame(await peer.rest(), [])

  for (const [path, recovered] of [['strict', true], ['lenient', false]] as const) {
    t.hasStrict(await enter(await connectPeer(t, server), path, 1, position), { recovered }, path)
  }
})

test('the first message after the `last` ones is not among them', async (t, clock) => {
  const { peer, write } = await startLines(t)
  await write(1)
  await enter(peer, 'strict', 1, '', 10)
  await peer.next()
  await write(REJECTED)
  await clock.advance(STALE_MS)
  t.hasStrict(await peer.next(), { stale: true })
})

test('a join does not resume after a message that a node of 4.0.0 has skipped', async (t) => {
  const { peer, write } = await startLines(t)
  await write(REJECTED, 1)
  await enter(peer, 'strict', 1, '', 10)
  // That version puts `_` before the hash of the schema, for live messages too.
  const since = (await peer.next()).position.replace(/-(?=.{6}$)/, '_')
  t.hasStrict(await enter(peer, 'strict', 2, since), { recovered: false })
})

test('a rejected `call.send` is skipped, because a restart would repeat it', async (t, clock) => {
  const { peer } = await start(t, {
    log: procedure.join({
      message: Line,
      async handler (_input, call) {
        await call.follow(LINES)
        for (const n of [REJECTED, 1]) call.send({ n })
      }
    })
  }, { zod: true })
  await peer.enter('log', 1)
  await clock.advance(2 * RESTART_MS)
  t.strictSame(await peer.rest(), ['to 1: {"n":1}'])
})
