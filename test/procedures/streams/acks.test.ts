import t, { type Test } from 'tap'
import type { WebsocketOptions } from '../../../src/index.ts'
import { brief, procedure, start } from '../../helpers/procedures/server.ts'
import type { Teardown } from '../../helpers/server.ts'

const ONE_MESSAGE = { messages: 1, intervalMs: 3_600_000 }
const RATE_LIMITED = { code: 1008, reason: 'rate limit' }

/** Starts a stream with a window of 1, whose call empties the bucket, and reads one message. */
async function startWithEmptyBucket (t: Teardown, options: WebsocketOptions) {
  const seen = { mutations: 0 }
  const { peer } = await start(t, {
    count: procedure.stream({ async * handler () { for (let n = 1; ; n++) yield n } }),
    save: procedure.mutation({ handler () { seen.mutations++ } })
  }, { options })
  peer.stream('count', 1, 1)
  await peer.next()
  return { peer, seen }
}

for (const over of ['close', 'wait'] as const) {
  void t.test(`valid acknowledgements pass an empty bucket, with over: ${over}`, async (t) => {
    const { peer } = await startWithEmptyBucket(t, { rateLimit: { ...ONE_MESSAGE, over } })
    for (let count = 1; count <= 5; count++) {
      peer.send({ $ack: 1, count })
      t.equal(brief(await peer.next()), `to 1: ${count + 1}`)
    }
  })
}

const COUNTED = {
  'an acknowledgement of too many messages': { $ack: 1, count: 2 },
  'an acknowledgement for an unknown stream': { $ack: 2, count: 1 },
  'a cancellation': { $leave: 1 },
  'a call that mentions $ack': { $call: 'save', ref: 2, input: '$ack' },
  'a text ping': '\x80'
}

for (const [name, message] of Object.entries(COUNTED)) {
  void t.test(`${name} exceeds an empty bucket, and is not handled`, async (t) => {
    const { peer, seen } = await startWithEmptyBucket(t, { rateLimit: ONE_MESSAGE })
    peer.send(message)
    t.strictSame(await peer.client.closed, RATE_LIMITED)
    t.equal(seen.mutations, 0)
  })
}

void t.test('a ping frame and a fragment exceed an empty bucket', async (t) => {
  const pinging = await startWithEmptyBucket(t, { rateLimit: ONE_MESSAGE })
  pinging.peer.client.socket.ping()
  t.strictSame(await pinging.peer.client.closed, RATE_LIMITED)

  const fragmenting = await startWithEmptyBucket(t, { rateLimit: ONE_MESSAGE })
  fragmenting.peer.client.socket.send('{"$ack"', { fin: false })
  t.strictSame(await fragmenting.peer.client.closed, RATE_LIMITED)
})

/** Reads streams of three messages to their end. The rate limit then allows one more message. */
async function readStreams (t: Test, streamCount: number) {
  const { peer } = await start(t, {
    three: procedure.stream({ async * handler () { yield * [1, 2, 3] } }),
    check: procedure.query({ handler: () => 'open' })
  }, { options: { rateLimit: { messages: streamCount + 1, intervalMs: 3_600_000 } } })
  for (let ref = 1; ref <= streamCount; ref++) {
    peer.stream('three', ref, 128)
    for (let frame = 0; frame < 4; frame++) await peer.next()
  }
  return peer
}

void t.test('acks that follow the end of a stream are exempt from the rate limit', async (t) => {
  const peer = await readStreams(t, 1)
  for (const count of [1, 2, 3]) peer.send({ $ack: 1, count })
  peer.send({ $call: 'check', ref: 'last' })
  t.strictSame(await peer.next(), { $reply: 'last', result: 'open' })
})

const COUNTED_LATE_ACKS = [
  ['repeated acks', 1, [3, 3, 3]],
  ['acks of too many messages', 1, [4, 5]],
  ['acks that are 64 streams late', 65, [1, 2]]
] as const

for (const [name, streamCount, counts] of COUNTED_LATE_ACKS) {
  void t.test(`${name} count towards the rate limit`, async (t) => {
    const peer = await readStreams(t, streamCount)
    for (const count of counts) peer.send({ $ack: 1, count })
    t.strictSame(await peer.client.closed, RATE_LIMITED)
  })
}
