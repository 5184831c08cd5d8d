import t, { type Test } from 'tap'
import { procedure, start } from '../../helpers/procedures/server.ts'

const RATE_LIMITED = { code: 1008, reason: 'rate limit' }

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

const COUNTED = [
  ['repeated acks', 1, [3, 3, 3]],
  ['acks of too many messages', 1, [4, 5]],
  ['acks that are 64 streams late', 65, [1, 2]]
] as const

for (const [name, streamCount, counts] of COUNTED) {
  void t.test(`${name} count towards the rate limit`, async (t) => {
    const peer = await readStreams(t, streamCount)
    for (const count of counts) peer.send({ $ack: 1, count })
    t.strictSame(await peer.client.closed, RATE_LIMITED)
  })
}
