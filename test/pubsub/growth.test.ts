import t, { type Test } from 'tap'
import { topic, type Engine, type EngineListener } from '../../src/index.ts'
import { Bridge } from '../../src/server/pubsub/broker/bridge.ts'
import { CachedEntry } from '../../src/server/pubsub/history/cached-entry.ts'
import { LogWindow } from '../../src/server/pubsub/history/log-window.ts'
import { countUp } from '../../src/testing/engines/node.ts'
import { disableJit, retainedBy } from '../helpers/memory.ts'
import { startServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const TOPICS = 2_000
const CONFIRMED_PER_TURN = 20

/** Starts a node whose broker confirms a few subscriptions in each turn of the event loop. */
async function startWithGradualBroker (t: Test, order: 'forwards' | 'backwards') {
  let link: EngineListener | undefined
  const unconfirmed: Array<() => void> = []
  const confirmSome = (): void => {
    const start = order === 'forwards' ? 0 : -CONFIRMED_PER_TURN
    for (const confirm of unconfirmed.splice(start, CONFIRMED_PER_TURN)) confirm()
    if (unconfirmed.length > 0) setImmediate(confirmSome)
  }
  const engine: Engine = {
    name: 'gradual',
    maxPayloadBytes: 1024 * 1024,
    async start (listener) {
      link = listener
      listener.up()
    },
    subscribe: () => new Promise((resolve) => {
      if (unconfirmed.push(resolve) === 1) setImmediate(confirmSome)
    }),
    async unsubscribe () {},
    async publish () {},
    async stop () {}
  }
  const { app: { websock } } = await startServer(t, () => {}, { websock: { engine } })
  const reconnect = (): void => {
    link?.down()
    link?.up()
  }
  return { websock, reconnect }
}

for (const order of ['forwards', 'backwards'] as const) {
  for (const subscribers of [1, TOPICS / 2]) {
    const title = `${subscribers} subscribers are resubscribed ${order} with a few checks per topic`
    void t.test(title, async (t) => {
      const { websock, reconnect } = await startWithGradualBroker(t, order)
      let gaps = 0
      const listeners = countUp(subscribers).map(() => ({ handleGap: () => { gaps++ } }))
      for (const n of countUp(TOPICS)) websock.subscribe(`room ${n}`, listeners[n % subscribers]!)
      await until(() => websock.stats().engine?.ready === true)
      let checks = 0
      const { isSubscribed } = Bridge.prototype
      t.teardown(() => { Bridge.prototype.isSubscribed = isSubscribed })
      Bridge.prototype.isSubscribed = function (name) {
        if (name.startsWith('t:')) checks++
        return isSubscribed.call(this, name)
      }
      reconnect()
      await until(() => gaps >= subscribers)
      t.equal(gaps, subscribers)
      t.ok(checks < 6 * TOPICS, `${checks} checks`)
    })
  }
}

/** Returns a window of entries with the ids 1 to `length`, which counts the ids that it reads. */
function createWindow (length: number) {
  const config = { name: 'k:log', key: 'key', field: 'position', messages: length, ms: 60_000 }
  const window = new LogWindow(config, '0')
  const counter = { reads: 0 }
  const entryOf = (n: number): CachedEntry => {
    const entry = new CachedEntry({ id: `${n}`, previous: '', payload: new Uint8Array() }, n, 0)
    return Object.defineProperty(entry, 'previous', {
      get () {
        counter.reads++
        return `${n - 1}`
      }
    })
  }
  for (let n = 1; n <= length; n++) window.push(entryOf(n))
  return { window, counter, entryOf }
}

void t.test('a replay of a long history compares a few ids per message', async (t) => {
  const length = 20_000
  const { window, counter } = createWindow(length)
  const ids: string[] = []
  while (ids.length < length) {
    ids.push(...window.read(ids.at(-1) ?? '0', 100).entries.map(({ id }) => id))
  }
  t.ok(ids.every((id, index) => id === `${index + 1}`), 'every entry, in order')
  t.ok(counter.reads < 10 * length, `${counter.reads} ids`)
})

void t.test('old entries are found after the window has changed at both ends', async (t) => {
  const { window, entryOf } = createWindow(2_000)
  const idAfter = (id: number): string | undefined => window.read(`${id}`, 1).entries[0]?.id
  t.equal(idAfter(10), '11')
  for (let count = 0; count < 20; count++) window.dropOldest()
  t.strictSame([idAfter(19), idAfter(20)], [undefined, '21'])
  window.prepend([entryOf(19), entryOf(20)])
  t.strictSame([idAfter(17), idAfter(18), idAfter(700)], [undefined, '19', '701'])
  for (let n = 2_001; n <= 4_000; n++) {
    window.push(entryOf(n))
    window.dropOldest()
  }
  t.strictSame([idAfter(700), idAfter(2_100)], [undefined, '2101'])
})

void t.test('a kept message of 80 bytes retains at most 310 bytes', async (t) => {
  // Only here, because it slows the other tests down.
  disableJit()
  const count = 50_000
  const { app: { websock } } = await startServer(t, () => {})
  const message = { text: 'x'.repeat(80 - '{"text":""}'.length) }
  const fill = (name: string) => (): void => {
    const log = topic(name, { keep: { messages: count, ms: 3_600_000 } })
    for (let n = 0; n < count; n++) void websock.broadcast(log, message)
  }
  // The first round also creates the bytecode, and outlasts any compilation in progress.
  await retainedBy(fill('first'))
  const bytes = await retainedBy(fill('second')) / count
  t.equal(websock.stats().kept.messages, 2 * count)
  t.ok(bytes <= 310, `${bytes} bytes`)
  t.ok(bytes <= websock.stats().kept.bytes / (2 * count), 'maxKeptBytes counts all of them')
})
