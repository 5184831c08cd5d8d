import t from 'tap'
import { typed } from '../../src/index.ts'
import { KIB, MIB, retainedBy } from '../helpers/memory.ts'
import { until } from '../helpers/until.ts'
import { aborted, procedure, start, type Peer } from './server.ts'

/*
 * These tests check the figures of "Memory per connection" in docs/reference/options.md.
 */

const BASE_BYTES = 5 * MIB
const BYTES_PER_JOIN = 1.5 * KIB

const procedures = {
  feed: procedure.stream({
    input: typed(),
    async * handler (input, { signal }) {
      await aborted(signal)
      yield input
    }
  }),
  wait: procedure.query({
    input: typed(),
    handler: (input, { signal }) => aborted(signal).then(() => input)
  }),
  room: procedure.join({
    input: typed(),
    message: typed(),
    handler: (_input, { subscribe, ref }) => subscribe(`room ${ref}`)
  })
}

/** Forgets the replies, because the peer shares the process that is measured. */
async function settle ({ client }: Peer, replies: number): Promise<void> {
  await until(() => client.received.length === replies)
  client.received.length = 0
}

const CALL_LIMITS = [
  [{}, 64, MIB],
  [{ maxConcurrentCalls: 8, maxMessageBytes: 64 * KIB }, 8, 64 * KIB]
] as const

for (const [options, slots, messageBytes] of CALL_LIMITS) {
  void t.test(`${slots} slots retain twice as many inputs of ${messageBytes} bytes`, async (t) => {
    const { peer } = await start(t, procedures, { options })
    const input = 'x'.repeat(messageBytes - 100)
    const excess = 20
    const waiting = Math.floor(MIB / messageBytes)
    const bytes = await retainedBy(async () => {
      for (let ref = 0; ref < slots; ref++) {
        peer.send({ $call: 'feed', kind: 'stream', ref: `stream ${ref}`, input })
      }
      for (let ref = 0; ref < slots + excess; ref++) peer.call('wait', ref, input)
      await settle(peer, excess - waiting)
    })
    const inputBytes = 2 * slots * messageBytes
    t.ok(bytes > 0.9 * inputBytes && bytes < inputBytes + MIB + BASE_BYTES, `${bytes / MIB} MiB`)
  })
}

for (const [options, joins] of [[{}, 16_384], [{ maxSubscriptions: 256 }, 256]] as const) {
  void t.test(`a client can hold ${joins} joins, without their inputs`, async (t) => {
    const { peer, websock } = await start(t, procedures, { options })
    const input = 'x'.repeat(2 * KIB)
    const bytes = await retainedBy(async () => {
      for (let ref = 0; ref < joins + 100; ref++) peer.join('room', ref, input)
      await settle(peer, joins + 100)
    })
    t.equal(websock.stats().subscriptions, joins)
    // Compiled code and caches take up to 1 MiB.
    t.ok(bytes < joins * BYTES_PER_JOIN + MIB, `${bytes / MIB} MiB`)
  })
}
