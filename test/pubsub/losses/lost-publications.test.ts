import root from 'tap'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { connect } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { gate, turns, until } from '../../helpers/until.ts'
import { MISSED, startViewNode } from '../live-views.ts'
import { reject, start } from './lossy-nodes.ts'

const LARGE = { text: 'x'.repeat(1_000_000) }

test('a lost broadcast, publish or end makes the joins of its topic reload', async (t, clock) => {
  const { writer, reader, link, interrupted } = await start(t, clock)
  const names = ['broadcast', 'publish', 'end']
  const joins = await Promise.all(names.map((name) => reader.open('watch', name)))
  joins.push(await reader.open('hold', 'revoke'))
  await reader.open('watch', 'untouched')
  link.cut()
  writer.websock.broadcast('broadcast', { n: 1 })
  writer.websock.publish('publish', 1)
  await t.rejects(writer.websock.endJoins('end'))
  await t.rejects(writer.websock.revoke('revoke'))
  await clock.advance(2_000)
  link.mend()
  t.equal(await clock.runUntil(() => interrupted().length > 0), 1_000)
  for (const { client } of joins) t.match(await client.nextJson(), { $ended: 1, error: MISSED })
  await clock.advance(12_000)
  t.strictSame(interrupted(), [...names, 'revoke'])
  t.strictSame(link.announcements, [{ topics: [...names, 'revoke'] }])
  t.equal(writer.websock.lostPublications, 4)
  t.strictSame(reader.logs, [])
})

for (const [what, count] of [['its topic', 0], ['all topics', 10_001]] as const) {
  test(`every kind of subscriber reloads when a node announces ${what}`, async (t, clock) => {
    const { writer, reader, lose, interrupted } = await start(t, clock)
    await reader.open('download', 'a')
    await reader.open('tail', 'log')
    const subscriber = await connect(t, reader.url('/plain/a'))
    await subscriber.next()
    await reader.open('watch', 'a')
    lose('a', 'log', ...countUp(count).map(String))
    await clock.advance(7_000)
    t.strictSame(interrupted(), ['a', 'a', 'log'])
    writer.websock.broadcast('a', 'later')
    t.strictSame([await subscriber.next(), await subscriber.next()], ['gap', 'later'])
  })
}

test('an outage that loses only presence and posts announces nothing', async (t, clock) => {
  const { writer, link } = await start(t, clock)
  link.cut()
  writer.websock.ref('other.1').post('lost')
  await clock.advance(2_000)
  link.mend()
  await clock.advance(3_000)
  t.strictSame(link.announcements, [])
})

test('a rejected publication is announced, although presence is rejected too', async (t, clock) => {
  const { writer, reader, link, interrupted } = await start(t, clock)
  await reader.open('watch', 'a')
  link.before = async (_topic, isAnnouncement) => { if (!isAnnouncement) await reject() }
  writer.websock.broadcast('a', { n: 1 })
  t.equal(await clock.runUntil(() => interrupted().length > 0), 1_000)
})

test('a rejected announcement is repeated each second, and is no loss', async (t, clock) => {
  const { writer, reader, link, lose, interrupted } = await start(t, clock)
  await reader.open('watch', 'a')
  lose('a')
  link.before = reject
  await clock.advance(3_500)
  link.before = async () => {}
  t.equal(await clock.runUntil(() => interrupted().length > 0), 500)
  await clock.advance(3_000)
  t.strictSame(link.announcements, countUp(4).map(() => ({ topics: ['a'] })))
  t.equal(writer.websock.lostPublications, 1)
})

test('a loss during an announcement is announced again', async (t, clock) => {
  const { writer, link, lose } = await start(t, clock)
  const accepted = gate()
  lose('a', 'b')
  link.before = (topic) => topic === 'p' ? accepted.opened : reject()
  await clock.runUntil(() => link.announcements.length === 1)
  writer.websock.broadcast('a', { n: 2 })
  await clock.advance(2_000)
  accepted.open()
  await clock.advance(3_000)
  t.strictSame(link.announcements, [{ topics: ['a', 'b'] }, { topics: ['a'] }])
})

test('a flapping broker causes one announcement, once it is stable', async (t, clock) => {
  const { reader, link, lose, interrupted } = await start(t, clock)
  await reader.open('watch', 'a')
  lose('a')
  for (const n of countUp(20)) {
    await clock.advance(900)
    // A disconnect without a loss also restarts the wait.
    lose(...n % 2 === 0 ? ['a'] : [])
  }
  t.equal(await clock.runUntil(() => interrupted().length > 0), 1_000)
  t.strictSame(link.announcements, [{ topics: ['a'] }])
})

test('sustained overflow causes one announcement, once it has ended', async (t, clock) => {
  const { writer, reader, link, interrupted } = await start(t, clock)
  await reader.open('watch', 'a')
  const drained = gate()
  link.before = async (topic) => { if (topic === 't:bulk') await drained.opened }
  for (let n = 0; n < 16; n++) writer.websock.broadcast('bulk', LARGE)
  for (let n = 0; n < 12; n++) {
    await clock.advance(900)
    writer.websock.broadcast('a', LARGE)
  }
  t.equal(writer.websock.lostPublications, 12)
  drained.open()
  t.equal(await clock.runUntil(() => interrupted().length > 0), 1_000)
  t.strictSame(link.announcements, [{ topics: ['a'] }])
})

test('the joins of a topic end at most every 5 s, and after the last loss', async (t, clock) => {
  const { reader, lose } = await start(t, clock)
  const { client, again } = await reader.open('watch', 'a')
  const startedAt = performance.now()
  let rejoins = 0
  for (let second = 0; second < 20; second++) {
    if (second < 8) lose('a')
    await clock.advance(1_000)
    await turns()
    if (reader.interruptions.length === rejoins) continue
    rejoins++
    await client.next()
    await again()
  }
  t.strictSame(reader.interruptions.map(({ at }) => at - startedAt), [1_000, 6_000, 11_000])
})

test('10,000 topics are announced by name, in several envelopes', async (t, clock) => {
  const { link, lose } = await start(t, clock)
  const topics = countUp(10_000).map((n) => `topic ${n}`)
  lose(...topics)
  await clock.advance(2_000)
  t.ok(link.announcements.length > 1)
  t.equal(link.announcements.flatMap((each) => each.topics).join(), topics.join())
})

for (const [what, topics] of Object.entries({
  'too many topics': countUp(10_001).map(String),
  'too long names': countUp(1_001).map((n) => String(n).padEnd(1_000, 'x'))
})) {
  test(`after losses on ${what}, all joins reload over 5 s`, async (t, clock) => {
    const { reader, link, lose } = await start(t, clock)
    const { again } = await reader.open('watch', 'view 0')
    for (let n = 1; n < 25; n++) await again(`view ${n}`)
    lose(...topics)
    const announcedAt = performance.now() + 1_000
    await clock.advance(7_000)
    const delays = reader.interruptions.map(({ at }) => at - announcedAt)
    t.strictSame(delays, countUp(25).map((n) => n * 200))
    lose('a')
    await clock.advance(1_500)
    t.strictSame(link.announcements, [{ all: true }, { topics: ['a'] }])
  })
}

test('all topics are announced if a stale server has accepted something', async (t, clock) => {
  const { writer, link } = await start(t, clock)
  const failOver = async (): Promise<void> => {
    link.cut()
    link.listener.misled?.(2_000)
    link.mend()
    await clock.advance(1_500)
  }
  await failOver()
  t.strictSame(link.announcements, [], 'it has accepted only presence')
  writer.websock.broadcast('a', { n: 1 })
  await turns()
  await failOver()
  t.strictSame(link.announcements, [{ all: true }])
})

test('an announcement that a stale server has accepted is repeated', async (t, clock) => {
  const { link, lose } = await start(t, clock)
  lose('a')
  await clock.advance(1_500)
  link.cut()
  link.listener.misled?.(1_000)
  link.mend()
  await clock.advance(1_500)
  t.strictSame(link.announcements, [{ topics: ['a'] }, { all: true }])
})

test('a node that could not receive announcements reloads its joins', async (t, clock) => {
  const { reader, readerLink, interrupted } = await start(t, clock)
  await reader.open('watch', 'a')
  readerLink.listener.dropped('p')
  t.equal(await clock.runUntil(() => interrupted().length > 0), 1_000)
})

test('endJoins ends a join for good although it has missed a message', async (t, clock) => {
  const { writer, reader, lose } = await start(t, clock)
  const stale = await reader.open('watch', 'a')
  lose('a')
  await clock.runUntilSettled(writer.websock.endJoins('a'))
  t.strictSame(await stale.client.nextJson(), { $ended: 1 }, 'before the announcement')

  await stale.again()
  await clock.advance(1_000)
  await stale.client.next()
  await stale.again()
  lose('a')
  await clock.advance(2_000)
  await reader.websock.endJoins('a')
  t.strictSame(await stale.client.nextJson(), { $ended: 3 }, 'while its reload is postponed')
})

test('an endJoins that is retried after an outage ends the joins cleanly', async (t, clock) => {
  const { writer, reader, link } = await start(t, clock)
  const { client } = await reader.open('watch', 'a')
  link.cut()
  await t.rejects(writer.websock.endJoins('a'))
  link.mend()
  await clock.runUntilSettled(writer.websock.endJoins('a'))
  t.strictSame(await client.nextJson(), { $ended: 1 })
})

void root.test('app.close() announces immediately, even after an overflow', async (t) => {
  const { writer, reader, interrupted } = await start(t)
  await reader.open('watch', 'a')
  for (let n = 0; n < 16; n++) writer.websock.broadcast('bulk', LARGE)
  writer.websock.broadcast('a', LARGE)
  await writer.app.close()
  await until(() => interrupted().length > 0)
  t.equal(writer.logs.length, 1)
  t.match(writer.logs[0], { msg: /too many wait for the broker/ })
})

void root.test('app.close() warns of losses that it cannot announce', async (t) => {
  const { writer, link } = await start(t)
  link.cut()
  writer.websock.broadcast('a', { n: 1 })
  await writer.app.close()
  t.match(writer.logs.at(-1), { level: 40, msg: /lost publications were not announced/ })
})

test('app.close() warns of a broadcast that hangs until the engine stops', async (t, clock) => {
  const inner = new MemoryNetwork().createEngine()
  const stopped = gate()
  const { app, websock, logs } = await startViewNode(t, {
    ...inner,
    publish: (topic, payload) =>
      topic === 't:a' ? stopped.opened.then(reject) : inner.publish(topic, payload),
    async stop () {
      stopped.open()
      await inner.stop()
    }
  })
  await clock.runUntil(() => websock.ready())
  websock.broadcast('a', { n: 1 })
  await clock.runUntilSettled(app.close())
  t.match(logs, [{ level: 40, msg: /lost publications were not announced/ }])
})

test('a malformed announcement is dropped with a warning', async (t, clock) => {
  const { network, reader, interrupted } = await start(t, clock)
  await reader.open('watch', 'a')
  await reader.open('tail', 'log')
  const { engine } = await startEngine(t, network.createEngine())
  const announce = (channel: string, body: unknown): Promise<void> =>
    engine.publish(channel, Buffer.from(`\x01\x0a\0\x04peer\0\r${JSON.stringify(body)}`))
  for (const body of [
    null, ['a'], {}, { all: 1 }, { topics: 'a' }, { topics: ['a', 1] }, { topics: ['\udc00log'] }
  ]) await announce('p', body)
  await announce('t:a', { topics: ['a'] })
  await clock.advance(6_000)
  t.strictSame(interrupted(), [])
  t.match(reader.logs, [{ level: 40, msg: /from the broker was dropped/ }])
  await announce('p', { topics: ['a'] })
  t.strictSame(interrupted(), ['a'], 'the documented format is accepted')
})
