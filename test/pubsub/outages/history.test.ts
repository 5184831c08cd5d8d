import t from 'tap'
import { topic } from '../../../src/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import {
  logsMatching, peek, PENDING, readHistory, SkippingClock, startMemoryNode
} from '../../helpers/pubsub/kept-nodes.ts'
import { readNumbers, join, room, type Said } from '../../helpers/pubsub/kept-rooms.ts'
import type { Teardown } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

const ONE_MB = 'x'.repeat(1_000_000)

async function start (t: Teardown) {
  const clock = new SkippingClock(t)
  const node = await startMemoryNode(t)
  const broadcast = (message: Said) => node.app.websock.broadcast(room('a'), message)

  /** Makes the broker unresponsive to appends, until the returned function is called. */
  const freeze = (): () => void => {
    const { opened, open } = gate()
    const { appendOnce } = node.log
    node.log.appendOnce = (...args) => opened.then(() => appendOnce(...args))
    t.teardown(open)
    return open
  }

  /** Broadcasts during an outage, and waits until the call has resolved with undefined. */
  const broadcastUnconfirmed = async (message: Said): Promise<void> => {
    node.network.goDown()
    const result = broadcast(message)
    await clock.advance(2_100)
    await result
  }

  const reconnect = async (): Promise<void> => {
    node.network.goUp()
    await until(() => node.stats().held === 0, 'the flush')
  }

  return { ...node, clock, broadcast, freeze, broadcastUnconfirmed, reconnect }
}

void t.test('buffers broadcasts during an outage and flushes them in order', async (t) => {
  const node = await start(t)
  const follower = await join(t, node, '/rooms/a')
  node.network.goDown()
  void node.emit('a', 1, 2, 3)
  t.match(node.stats(), { held: 3, lost: 0 })
  node.network.goUp()
  t.strictSame(await readNumbers(follower, 3), [1, 2, 3])
})

void t.test('a broadcast resolves with its position after a short outage', async (t) => {
  const node = await start(t)
  node.network.goDown()
  const result = node.broadcastOnce(1)
  node.network.goUp()
  t.type(await result, 'string')
})

void t.test('a broadcast resolves with undefined after 2 s of an outage', async (t) => {
  const node = await start(t)
  node.network.goDown()
  const result = node.broadcastOnce(1)
  t.equal(await peek(result), PENDING)
  await node.clock.advance(2_100)
  t.equal(await peek(result), undefined)
  t.match(node.stats(), { held: 1, unconfirmed: 1 })
})

void t.test('a broadcast on a stuck topic resolves without waiting', async (t) => {
  const node = await start(t)
  await node.broadcastUnconfirmed({ event: 'said', n: 1 })
  t.equal(await peek(node.broadcastOnce(2)), undefined)
})

void t.test('a broadcast waits for a slow broker that is still connected', async (t) => {
  const node = await start(t)
  const thaw = node.freeze()
  const result = node.broadcastOnce(1)
  await node.clock.advance(4_000)
  thaw()
  t.type(await result, 'string')
})

void t.test('a broadcast waits at most 8 s for a connected broker', async (t) => {
  const node = await start(t)
  node.freeze()
  const result = node.broadcastOnce(1)
  await node.clock.advance(8_100)
  t.equal(await peek(result), undefined)
})

void t.test('a waiting broadcast resolves when the slow broker turns out to be down', async (t) => {
  const node = await start(t)
  node.freeze()
  const result = node.broadcastOnce(1)
  await node.clock.advance(3_000)
  node.network.goDown()
  await node.clock.advance(200)
  t.equal(await peek(result), undefined)
})

void t.test('deduplicates by id while the first message is buffered', async (t) => {
  const node = await start(t)
  node.network.goDown()
  const results = Promise.all([node.broadcastOnce(1, 'same'), node.broadcastOnce(2, 'same')])
  t.equal(node.stats().held, 1)
  node.network.goUp()
  const [first, second] = await results
  t.type(first, 'string')
  t.equal(second, first)
})

void t.test('every broadcast of one constant object in an outage is stored', async (t) => {
  const node = await start(t)
  const constant: Said = { event: 'said', n: 1 }
  for (let count = 0; count < 3; count++) await node.broadcastUnconfirmed(constant)
  await node.reconnect()
  t.strictSame(await readHistory(t, node), [1, 1, 1])
  t.equal(node.stats().lost, 0)
})

void t.test('the retries of an unconfirmed broadcast with an id are stored once', async (t) => {
  const node = await start(t)
  const follower = await join(t, node, '/rooms/a')
  node.network.goDown()
  for (let attempt = 0; attempt < 3; attempt++) {
    const result = node.broadcastOnce(1, 'same')
    await node.clock.advance(2_100)
    t.equal(await result, undefined)
  }
  await node.reconnect()
  const position = await node.broadcastOnce(1, 'same')
  t.hasStrict(await follower.nextJson(), { n: 1, position })
  t.strictSame(await readHistory(t, node), [1])
})

void t.test('a reused object is stored with the content of each call', async (t) => {
  const node = await start(t)
  const message: Said = { event: 'said', n: 1 }
  await node.broadcastUnconfirmed(message)
  message.n = 2
  await node.broadcastUnconfirmed(message)
  await node.reconnect()
  t.strictSame(await readHistory(t, node), [1, 2])
})

void t.test('a buffered message is a copy, so the caller may reuse its object', async (t) => {
  const node = await start(t)
  const follower = await join(t, node, '/rooms/a')
  const message: Said = { event: 'said', n: 1 }
  void node.broadcast(message)
  message.n = 2
  t.strictSame(await readNumbers(follower, 1), [1])
})

void t.test('buffers 16 MiB during an outage, and logs and counts the rest as lost', async (t) => {
  const node = await start(t)
  node.network.goDown()
  for (const n of countUp(20)) void node.broadcastOnce(n, undefined, ONE_MB)
  t.match(node.stats(), { held: 16, lost: 4 })
  t.match(logsMatching(node, /are lost/), [
    { level: 50, lost: 1, msg: 'kept messages are lost: too many wait for the broker' }
  ])
})

void t.test('buffers 64 MiB for a connected broker, and counts the rest as lost', async (t) => {
  const node = await start(t)
  const results = countUp(70).map((n) => node.broadcastOnce(n, undefined, ONE_MB))
  t.match(node.stats(), { held: 67, lost: 3 })
  t.strictSame(await Promise.all(results.slice(67)), [undefined, undefined, undefined])
})

void t.test('drops a buffered message that is older than keep.ms', async (t) => {
  const node = await start(t)
  node.network.goDown()
  const result = node.app.websock.broadcast(topic('brief', { keep: { messages: 5, ms: 100 } }), {})
  await node.clock.advance(600)
  t.equal(await result, undefined)
  t.match(node.stats(), { held: 0, lost: 1 })
  t.equal(logsMatching(node, /away for longer than they are kept/).length, 1)
})

void t.test('drops a message after ten disconnects, and stores those after it', async (t) => {
  const node = await start(t)
  const { appendOnce } = node.log
  node.log.appendOnce = (name, sender, messages, retention) => {
    const isPoisoned = messages.some(({ payload }) => Buffer.from(payload).includes('poison'))
    if (isPoisoned) node.network.goDown()
    return appendOnce(name, sender, messages, retention)
  }
  const longLived = topic('long-lived', { keep: { messages: 10, ms: 3_600_000 } })
  void node.app.websock.broadcast(longLived, { text: 'poison' })
  void node.app.websock.broadcast(longLived, { text: 'harmless' })
  for (let attempt = 0; attempt < 20 && node.stats().held > 0; attempt++) {
    await node.clock.advance(31_000)
    node.network.goUp()
  }
  await until(() => node.stats().held === 0, 'the flush')
  t.equal(node.stats().lost, 1)
  t.equal(node.app.websock.stats().engine?.outages, 10)
  t.equal(logsMatching(node, /ends the connection each time/).length, 1)
  const { entries } = await node.log.read('k:long-lived', undefined, 10)
  t.strictSame(entries.map(({ payload }) => Buffer.from(payload).includes('harmless')), [true])
})

void t.test('flushes many topics in linear time after the broker has flapped', async (t) => {
  const node = await start(t)
  const topicCount = 200
  node.network.goDown()
  for (const n of countUp(topicCount)) void node.emit(`user ${n}`, n)
  const { appendOnce } = node.log
  node.log.appendOnce = async () => {
    await Promise.resolve()
    setImmediate(() => node.network.goDown())
    throw new Error('The connection has ended')
  }
  for (let flap = 0; flap < 3; flap++) {
    node.network.goUp()
    await until(() => !node.app.websock.stats().engine?.connected, 'the next disconnect')
  }
  node.log.appendOnce = appendOnce
  // Each visit of a queue reads the clock, so this counts the work without measuring time.
  // `t.capture` records a stack per call, which is so slow that periodic retries add to the count.
  const { now } = performance
  let clockReads = 0
  performance.now = () => {
    clockReads++
    return now()
  }
  await node.reconnect()
  t.equal(node.stats().lost, 0)
  t.ok(clockReads < 50 * topicCount, `${clockReads} clock reads`)
})

void t.test('app.close() waits for the broker to recover', async (t) => {
  const node = await start(t)
  node.network.goDown()
  const result = node.broadcastOnce(1)
  const closed = node.app.close()
  t.equal(await peek(closed), PENDING)
  node.network.goUp()
  await closed
  t.type(await result, 'string')
})

void t.test('app.close() gives up after 5 s, and logs how many messages are lost', async (t) => {
  const node = await start(t)
  node.network.goDown()
  void node.emit('a', 1, 2)
  const closed = node.app.close()
  await node.clock.advance(5_100)
  await closed
  t.match(logsMatching(node, /are lost/), [
    { lost: 2, msg: 'kept messages are lost: the app is closed' }
  ])
})

void t.test('a broadcast after app.close() is counted as lost', async (t) => {
  const node = await start(t)
  await node.app.close()
  t.equal(await node.broadcastOnce(1), undefined)
  t.equal(node.stats().lost, 1)
})
