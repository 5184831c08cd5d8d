import t from 'tap'
import type { Presence } from '../../../src/server/pubsub/presence/presence.ts'
import { KIB, MIB, retainedBy } from '../../helpers/memory.ts'
import { createPresence } from './nodes.ts'

/** The documented memory of an entry and of a topic, on top of the JSON that the limits count. */
const ENTRY_BYTES = 512
const TOPIC_BYTES = 1024
/** Allows for compiled code and caches. */
const SLACK = 2 * MIB

/** 6 kB of JSON that take about 130 kB when they are parsed. */
const EXPANDING_META = Array.from({ length: 2_000 }, () => ({}))

const inMiB = (bytes: number): string => `${(bytes / MIB).toFixed(1)} MiB`

/** Calls `track` with 0, 1, 2 and so on until it hits a limit. Returns the number that fit. */
function trackUntilFull (track: (n: number) => void): number {
  for (let n = 0; ; n++) {
    try {
      track(n)
    } catch (error) {
      if ((error as { code?: string }).code === 'FST_WEBSOCK_UNTRACKABLE') return n
      throw error
    }
  }
}

/** Delivers a delta as the broker would: parsed from JSON. */
function receiveJoins (presence: Presence, node: string, joins: unknown[]): void {
  const json = JSON.stringify({ type: 'delta', version: 1, joins, leaves: [] })
  presence.receive(node, JSON.parse(json))
}

void t.test('maxPresenceBytes bounds the memory of metas with many small values', async (t) => {
  const presence = createPresence({ hasEngine: false })
  const limit = 1 * MIB
  const retained = await retainedBy(() => {
    trackUntilFull((n) => presence.track('room', `key ${n}`, EXPANDING_META, 'n.1', limit))
  })
  t.ok(retained < limit + SLACK, inMiB(retained))
  t.strictSame(presence.of('room')[0]?.meta, EXPANDING_META)
})

void t.test('a key or topic that was cut from a large message does not retain it', async (t) => {
  const presence = createPresence({ hasEngine: false })
  const retained = await retainedBy(() => {
    for (let n = 0; n < 100; n++) {
      const message = Buffer.alloc(256 * KIB, `${n} `).toString()
      presence.track(message.slice(0, 40), message.slice(40, 80), null, 'n.1', 64 * KIB)
    }
  })
  t.ok(retained < SLACK, inMiB(retained))
  t.equal(presence.stats().here, 100)
})

void t.test('the limit of 8 MiB per node bounds the memory of its entries', async (t) => {
  const presence = createPresence()
  const meta = Array.from({ length: 200 }, (_, n) => ({ name: 'x'.repeat(20), n }))
  const retained = await retainedBy(() => {
    trackUntilFull((n) => presence.track('room', 'key', meta, `n.${n}`))
  })
  t.ok(retained > 7 * MIB && retained < 8 * MIB + SLACK, inMiB(retained))
  t.strictSame(presence.of('room')[0]?.meta, meta)
})

void t.test('the limit of 64 MiB bounds the memory of the entries of other nodes', async (t) => {
  let isFull = false
  const presence = createPresence({ onPresenceTruncated: () => { isFull = true } })
  const meta = ['x'.repeat(7_500), ...EXPANDING_META.slice(0, 100)]
  const retained = await retainedBy(() => {
    for (let node = 0; node < 9; node++) {
      const joins = Array.from({ length: 1_000 }, (_, n) => ['room', 'key', `x${node}.${n}`, meta])
      receiveJoins(presence, `x${node}`, joins)
    }
  })
  t.ok(isFull)
  const { elsewhere } = presence.stats()
  t.ok(retained < 64 * MIB + elsewhere * ENTRY_BYTES + SLACK, inMiB(retained))
})

for (const [layout, topicOf, maxBytes] of [
  ['in one topic', () => 'room', ENTRY_BYTES],
  ['with a topic of its own', (n: number) => `user ${n}`, ENTRY_BYTES + TOPIC_BYTES]
] as const) {
  void t.test(`a small entry ${layout} takes at most ${maxBytes} bytes`, async (t) => {
    const presence = createPresence()
    const count = 20_000
    const retained = await retainedBy(() => {
      const entryOf = (n: number): unknown[] => [topicOf(n), `key ${n}`, `x.${n}`, { name: `${n}` }]
      receiveJoins(presence, 'x', Array.from({ length: count }, (_, n) => entryOf(n)))
    })
    t.equal(presence.stats().elsewhere, count)
    t.ok(retained / count < maxBytes, `${Math.round(retained / count)} bytes`)
  })
}
