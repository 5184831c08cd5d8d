import t from 'tap'
import { topic, typed, type Engine, type Keep } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { SkippingClock } from '../../helpers/pubsub/kept-nodes.ts'
import { join, readNumbers, send, type Said } from '../../helpers/pubsub/kept-rooms.ts'
import { startServer, type Teardown } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'
import { startNews, testSmallerKeep } from './smaller-keep.ts'

const HOUR_MS = 3_600_000

void t.test('a reader with a smaller keep', async (t) => {
  const network = new MemoryNetwork({ log: true })
  await testSmallerKeep(t, () => network.createEngine())
})

void t.test('a smaller keep.ms limits the replay, and deletes nothing', async (t) => {
  const clock = new SkippingClock(t)
  const network = new MemoryNetwork({ log: true })
  const writer = await startNews(t, network.createEngine(), { messages: 100, ms: HOUR_MS })
  const [first] = await writer.emit([0, 1])
  await clock.advance(5_000)
  const reader = await startNews(t, network.createEngine(), { messages: 100, ms: 4_000 })
  t.equal((await reader.follow(first)).joined.recovered, false)
  t.equal((await writer.follow(first)).joined.recovered, true)
})

void t.test('keep.messages also limits a replay that is too large to cache', async (t) => {
  const network = new MemoryNetwork({ log: true })
  const writer = await startNews(t, network.createEngine(), { messages: 1_000, ms: HOUR_MS })
  const positions = await writer.emit(countUp(220), 'x'.repeat(45_000))
  const reader = await startNews(t, network.createEngine(), { messages: 210, ms: HOUR_MS })
  t.equal((await reader.follow(positions[8])).joined.recovered, false)
  t.equal((await reader.follow(positions[9])).joined.recovered, true)
})

/** Follows a full history, and broadcasts `late` more messages before the replay starts. */
async function followFullHistory (
  t: Teardown, engine: Engine | undefined, late: number, { isReturning = false } = {}
) {
  const keep: Keep = { messages: 5, ms: HOUR_MS }
  const full = topic<{ Message: Said }>('full', { keep })
  const { opened, open } = gate()
  let hasFollowed = false
  const server = await startServer(t, (app) => {
    app.get('/', {
      schema: { querystring: typed<{ since: string }>(), websocket: { send } },
      websocketHandler: {
        async init ({ query }, ws) {
          const followed = await ws.follow(full, query.since, { last: 5 })
          hasFollowed = true
          await opened
          return ws.push({ event: 'joined', ...followed })
        }
      }
    })
  }, { websock: { ...engine && { engine } } })
  const emit = (n: number) => server.app.websock.broadcast(full, { event: 'said', n })
  const [first] = await Promise.all(countUp(6).map(emit))
  const joined = join(t, server, `/?since=${isReturning ? first : ''}`)
  await until(() => hasFollowed)
  for (const n of countUp(late)) await emit(6 + n)
  open()
  return joined
}

const MISSED = { code: 1012, reason: 'messages missed' }
const ENGINES = {
  'without an engine': () => undefined,
  'with an engine': () => new MemoryNetwork({ log: true }).createEngine()
}

for (const [name, createEngine] of Object.entries(ENGINES)) {
  void t.test(`${name}: a new follower starts at the oldest entry that is left`, async (t) => {
    const one = await followFullHistory(t, createEngine(), 1)
    t.strictSame(await readNumbers(one, 5), [2, 3, 4, 5, 6])
    const five = await followFullHistory(t, createEngine(), 5)
    t.strictSame(await readNumbers(five, 5), [6, 7, 8, 9, 10])
  })

  void t.test(`${name}: it never skips a message that was sent after it followed`, async (t) => {
    const client = await followFullHistory(t, createEngine(), 6)
    t.strictSame(await client.closed, MISSED)
  })

  void t.test(`${name}: a recovered follower skips nothing`, async (t) => {
    const client = await followFullHistory(t, createEngine(), 1, { isReturning: true })
    t.equal(client.joined.recovered, true)
    t.strictSame(await client.closed, MISSED)
  })
}
