import t, { type Test } from 'tap'
import { z } from 'zod'
import type { KeptOptions, WebsockOptions } from '../../../src/index.ts'
import { DedupCache } from '../../../src/server/pubsub/history/dedup-cache.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { logsMatching, readHistory, SkippingClock } from '../../helpers/pubsub/kept-nodes.ts'
import { join, readNumbers, room, startRooms } from '../../helpers/pubsub/kept-rooms.ts'

type Id = KeptOptions['id']

const SAME_IDS: ReadonlyArray<readonly [Id, Id]> = [
  ['a', 'a'],
  ['a', ['a']],
  [['ann', '1'], ['ann', '1']],
  [['', '1'], ['', '1']],
  [[null, 'ann', '1'], [null, 'ann', '1']],
  [7, '7'],
  [0, '0'],
  [['ann', 7], ['ann', '7']]
]
const DIFFERENT_IDS: ReadonlyArray<readonly [Id, Id]> = [
  ['a', 'b'],
  [['ann', '1'], 'ann1'],
  [['ann', '11'], ['ann1', '1']],
  [[null, '2'], ['', '2']],
  [[null, '3'], ['null', '3']],
  [[null, '4'], '4']
]
const EMPTY_IDS: readonly Id[] = [null, '', [null], [''], ['ann', null], ['ann', '']]

for (const [first, second] of SAME_IDS) {
  void t.test(`${JSON.stringify(second)} is a duplicate of ${JSON.stringify(first)}`, async (t) => {
    const node = await startRooms(t)
    const position = await node.broadcastOnce(1, first)
    t.equal(await node.broadcastOnce(2, second), position)
    t.strictSame(await readHistory(t, node), [1])
  })
}

void t.test('different ids are different messages', async (t) => {
  const node = await startRooms(t)
  for (const [first, second] of DIFFERENT_IDS) {
    t.not(await node.broadcastOnce(1, first), await node.broadcastOnce(2, second))
  }
})

void t.test('each topic has its own ids', async (t) => {
  const { app } = await startRooms(t)
  for (const name of ['a', 'b']) {
    await app.websock.broadcast(room(name), { event: 'said', n: 1 }, { id: 'same' })
  }
  t.equal(app.websock.stats().kept.messages, 2)
})

void t.test('an id with an undefined part is no id, without a warning', async (t) => {
  const node = await startRooms(t)
  t.not(
    await node.broadcastOnce(1, ['ann', undefined]),
    await node.broadcastOnce(2, ['ann', undefined])
  )
  t.strictSame(node.logs, [])
})

void t.test('a null or empty id is no id, with one warning', async (t) => {
  const node = await startRooms(t)
  for (const id of EMPTY_IDS) {
    t.not(await node.broadcastOnce(1, id), await node.broadcastOnce(2, id), JSON.stringify(id))
  }
  t.equal(logsMatching(node, /null or empty/).length, 1)
})

void t.test('an invalid id throws', async (t) => {
  const node = await startRooms(t)
  const tooLong = 'x'.repeat(129)
  for (const id of [[], true, NaN, {}, ['a', ['b']], tooLong, ['x'.repeat(128), 'y']]) {
    t.throws(() => node.broadcastOnce(1, id as never), {
      code: 'FST_WEBSOCK_INVALID_OPTION', message: /128/
    })
  }
})

void t.test('an id is remembered in a busy topic', async (t) => {
  const node = await startRooms(t)
  const position = await node.broadcastOnce(1, 'first')
  for (const n of countUp(5_000)) void node.broadcastOnce(n, n)
  t.equal(await node.broadcastOnce(1, 'first'), position)
})

void t.test('an id is remembered for two minutes, although keep.ms is shorter', async (t) => {
  const clock = new SkippingClock(t)
  const node = await startRooms(t)
  const position = await node.broadcastOnce(1, 'first')
  await clock.advance(110_000)
  t.equal(await node.broadcastOnce(1, 'first'), position)
  await clock.advance(11_000)
  t.not(await node.broadcastOnce(1, 'first'), position)
})

const CONFIG = { name: 'k:a', key: 'key', field: 'position', messages: 10, ms: 3_600_000 }

void t.test('after two minutes, a topic keeps only its newest 1,000 ids', async (t) => {
  const clock = new SkippingClock(t)
  const intervals = t.capture(globalThis, 'setInterval', setInterval)
  const cache = new DedupCache<number>()
  t.teardown(() => cache.stop())
  for (const n of countUp(1_500)) cache.set(CONFIG, `${n}`, n)
  const sweep = intervals.args()[0]?.[0] as () => void
  sweep()
  t.equal(cache.get(CONFIG, '0'), 0)
  await clock.advance(121_000)
  sweep()
  t.strictSame([cache.get(CONFIG, '499'), cache.get(CONFIG, '500')], [undefined, 500])
})

void t.test('above 250,000 ids, only the oldest are forgotten', async (t) => {
  const cache = new DedupCache<number>()
  t.teardown(() => cache.stop())
  for (let n = 0; n <= 250_000; n++) cache.set(CONFIG, `${n}`, n)
  t.strictSame([cache.get(CONFIG, '0'), cache.get(CONFIG, '5000')], [undefined, 5_000])
})

/** Starts rooms, with a client of an older route, which rejects any other `text` than 'old'. */
async function startWithOlderRoute (t: Test, websock?: WebsockOptions) {
  const send = z.object({ n: z.number(), text: z.literal('old').optional() })
  const node = await startRooms(t, websock, (app) => {
    app.get('/older', {
      schema: { websocket: { send } },
      websocketHandler: {
        async init (_args, ws) {
          await ws.follow(room('a') as never)
          return ws.push({ n: 0 })
        },
        handleIn: (_frame, _state, ws) =>
          ws.append(room('a') as never, { n: 1, text: 'new' } as never, { id: 'appended' })
      }
    })
  })
  await node.app.websock.engineReady()
  return { node, older: await join(t, node, '/older') }
}

const withEngine = () => ({ engine: new MemoryNetwork().createEngine() })

void t.test("with an engine, a route's schema rejects no broadcast with an id", async (t) => {
  const { node, older } = await startWithOlderRoute(t, withEngine())
  const newer = await join(t, node, '/rooms/a')
  for (const n of [1, 2]) t.type(await node.broadcastOnce(n, n, 'new'), 'string')
  await node.broadcastOnce(3, 3)
  t.strictSame(await readNumbers(newer, 3), [1, 2, 3])
  t.strictSame(await readNumbers(older, 1), [3])
  t.equal(logsMatching(node, /cannot be sent to some of its followers/).length, 1)
})

void t.test('without an engine it does, so that a corrected retry can use the id', async (t) => {
  const { node, older } = await startWithOlderRoute(t)
  t.throws(() => node.broadcastOnce(1, 'id', 'new'), { code: 'FST_WEBSOCK_UNSENDABLE' })
  await node.broadcastOnce(1, 'id')
  t.strictSame(await readNumbers(older, 1), [1])
})

void t.test("a route's schema rejects a broadcast without an id, and an append", async (t) => {
  const { node, older } = await startWithOlderRoute(t, withEngine())
  t.throws(() => node.broadcastOnce(1, undefined, 'new'), { code: 'FST_WEBSOCK_UNSENDABLE' })
  older.send('line')
  t.equal((await older.closed).code, 1011)
  t.strictSame(await readHistory(t, node), [])
})

void t.test('a broadcast with an id throws for a value that would arrive as null', async (t) => {
  const { node } = await startWithOlderRoute(t, withEngine())
  await join(t, node, '/rooms/a')
  t.throws(() => node.broadcastOnce(NaN, 'id'), { code: 'FST_WEBSOCK_UNSENDABLE', message: /NaN/ })
  t.strictSame(await readHistory(t, node), [])
})
