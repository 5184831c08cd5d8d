import t from 'tap'
import { countUp } from '../../../src/testing/engines/node.ts'
import { readHistory } from '../../helpers/pubsub/kept-nodes.ts'
import { cut, readNumbers, join } from '../../helpers/pubsub/kept-rooms.ts'
import { gate, turns, until } from '../../helpers/until.ts'
import { start, startWithOutbox } from './log-helpers.ts'

// The broker loses messages or their publications. A node must not confirm a message that it knows
// to be lost, and must report the loss to the log.

void t.test('reports lost entries after a reconnect, even if reads fail at first', async (t) => {
  const { log, node } = await start(t)
  await node.emit('a', 1, 2)
  await node.emit('b', 3)
  log.network.goDown()
  log.entries.splice(1)
  log.failures = 2
  log.network.goUp()
  await until(() => log.told.length === 2, 'the calls of `lost`')
  t.strictSame(log.told.sort(), ['3', '4'])
})

void t.test('reports a loss with relink instead of lost, if the log has it', async (t) => {
  const { log, node } = await start(t)
  const relinked: string[] = []
  log.relink = async (_topic, id) => { relinked.push(id) }
  await node.emit('a', 1)
  log.network.goDown()
  log.entries = []
  log.network.goUp()
  await until(() => relinked.length > 0, 'the call of `relink`')
  t.strictSame({ relinked, lost: log.told }, { relinked: ['2'], lost: [] })
})

for (const isFollowed of [false, true]) {
  const kind = isFollowed ? 'with' : 'without'
  void t.test(`resets a topic ${kind} followers before it flushes the outbox`, async (t) => {
    const { log, node } = await startWithOutbox(t)
    if (isFollowed) await join(t, node, '/rooms/a')
    await node.emit('a', 1)
    log.network.goDown()
    log.entries = []
    const buffered = node.broadcastOnce(2)
    const entriesAtReset: number[] = []
    log.lost = async () => { entriesAtReset.push(log.entries.length) }
    log.network.goUp()
    await buffered
    t.equal(entriesAtReset[0], 0)
    t.equal(log.entries.length, 1)
  })
}

void t.test('does not confirm a message that only a replaced master has stored', async (t) => {
  const { log, node, clock, stats } = await start(t)
  const follower = await join(t, node, '/rooms/a')
  log.drops = 'message'
  const result = node.broadcastOnce(1)
  await clock.advance(1_100)
  t.equal(await result, undefined)
  t.strictSame(log.told, ['2'])
  t.equal(stats().unconfirmed, 1)
  log.drops = undefined
  await node.emit('a', 2)
  t.strictSame(await readNumbers(follower, 1), [2], 'the topic keeps working')
})

void t.test('retries a message that only a replaced master has stored', async (t) => {
  const { log, node, clock } = await startWithOutbox(t)
  const follower = await join(t, node, '/rooms/a')
  log.drops = 'message'
  const results = node.emit('a', 1, 2)
  await clock.advance(1_050)
  log.drops = undefined
  t.notOk((await results).includes('not confirmed'))
  t.strictSame(await readNumbers(follower, 2), [1, 2])
})

void t.test('confirms and delivers a message whose publication was lost', async (t) => {
  const { log, node, clock } = await start(t)
  const follower = await join(t, node, '/rooms/a')
  log.drops = 'publication'
  const result = node.broadcastOnce(1)
  await clock.advance(1_100)
  t.match(await result, /\.2$/)
  t.strictSame(await readNumbers(follower, 1), [1])
  t.strictSame(log.told, [])
})

void t.test('confirms a message without a read when the last follower leaves', async (t) => {
  const { log, node } = await start(t)
  const follower = await join(t, node, '/rooms/a')
  log.network.goDown()
  log.network.goUp()
  await turns()
  const reads = t.capture(log, 'read', log.read.bind(log))
  log.drops = 'publication'
  const result = node.broadcastOnce(1)
  await cut(follower)
  t.match(await result, /\.2$/)
  t.strictSame(reads(), [])

  log.network.goDown()
  log.entries = []
  log.network.goUp()
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['2'], 'a later loss is still reported')
})

void t.test('retries a lost message if the last follower leaves after a failover', async (t) => {
  const { log, node } = await startWithOutbox(t)
  const follower = await join(t, node, '/rooms/a')
  log.drops = 'message'
  const result = node.broadcastOnce(1)
  await turns()
  log.network.goDown()
  log.drops = undefined
  log.network.goUp()
  await cut(follower)
  t.match(await result, /\.3$/)
  t.strictSame(await readHistory(t, node), [1])
})

void t.test('confirms a stored message if the last follower leaves after an outage', async (t) => {
  const { log, node } = await start(t)
  const follower = await join(t, node, '/rooms/a')
  log.drops = 'publication'
  const result = node.broadcastOnce(1)
  await turns()
  log.network.goDown()
  log.failures = 1
  log.network.goUp()
  await until(() => log.failures === 0, 'the failure of the catch-up')
  await cut(follower)
  t.match(await result, /\.2$/)
  t.strictSame(log.told, [])
})

for (const followerLeaves of [false, true]) {
  const kind = followerLeaves ? 'leaves' : 'stays'
  void t.test(`reports the loss of an unconfirmed message if the follower ${kind}`, async (t) => {
    const { log, node, clock } = await start(t)
    const follower = await join(t, node, '/rooms/a')
    log.drops = 'publication'
    const result = node.broadcastOnce(1)
    await turns()
    log.network.goDown()
    log.entries = []
    await (followerLeaves ? cut(follower) : clock.advance(1_100))
    t.equal(await result, undefined)
    log.network.goUp()
    await until(() => log.told.length > 0, 'a call of `lost`')
    t.strictSame(log.told, ['2'])
  })
}

void t.test('reports a loss if the last follower leaves right after the reconnect', async (t) => {
  const { log, node, stats } = await start(t)
  const follower = await join(t, node, '/rooms/a')
  await node.emit('a', 1)
  log.network.goDown()
  log.entries = []
  log.failures = Infinity
  log.network.goUp()
  await cut(follower)
  await until(() => stats().followers === 0, 'the removal of the follower')
  log.failures = 0
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['2'])
})

void t.test('reports the loss of a message that precedes the first read of a topic', async (t) => {
  const { log, node, stats } = await start(t)
  log.failures = Infinity
  const joining = join(t, node, '/rooms/a')
  await until(() => stats().followers === 1, 'the follower')
  await node.emit('a', 1)
  log.network.goDown()
  log.entries = []
  log.failures = 0
  log.network.goUp()
  await joining
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['2'])
})

void t.test('reports a loss if the connection drops again before the check', async (t) => {
  const { log, node } = await start(t)
  await node.emit('a', 1)
  log.network.goDown()
  log.entries = []
  log.failures = Infinity
  log.network.goUp()
  await node.emit('a', 2)
  log.network.goDown()
  log.failures = 0
  log.network.goUp()
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['2'])
})

void t.test('reports the loss of the newest message after a retry of an older one', async (t) => {
  const { log, node } = await startWithOutbox(t)
  await node.emit('a', 1, 2)
  log.appendOnce = async () => [{ id: '2', isNew: false }]
  await node.emit('a', 1)
  log.network.goDown()
  log.entries.pop()
  log.network.goUp()
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['3'])
})

for (const isFollowed of [false, true]) {
  const kind = isFollowed ? 'with' : 'without'
  void t.test(`reports the loss of a duplicate in a topic ${kind} followers`, async (t) => {
    const { log, node } = await startWithOutbox(t)
    if (isFollowed) await join(t, node, '/rooms/a')
    await node.emit('a', 1)
    // The response to the first attempt was lost, and the retry is the last thing that works.
    log.appendOnce = async () => [{ id: '3', isNew: false }]
    log.failures = Infinity
    await node.emit('a', 2)
    log.network.goDown()
    log.failures = 0
    log.network.goUp()
    await until(() => log.told.length > 0, 'a call of `lost`')
    t.strictSame(log.told, ['3'])
  })
}

void t.test('does not check the empty id of a duplicate after a reconnect', async (t) => {
  const { log, node } = await startWithOutbox(t)
  const { appendOnce } = log
  log.appendOnce = async () => [{ id: '', isNew: false }]
  await node.emit('a', 1)
  Object.assign(log, { appendOnce })
  await node.emit('b', 2)
  log.entries = []
  log.network.goDown()
  log.network.goUp()
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['2'])
})

void t.test('checks immediately after a reconnect, even if a retry is scheduled', async (t) => {
  const { log, node } = await start(t)
  await node.emit('a', 1)
  log.network.goDown()
  log.entries = []
  log.failures = 1
  log.network.goUp()
  await until(() => log.failures === 0, 'the failure of the first check')
  await turns()
  log.network.goDown()
  log.network.goUp()
  await turns()
  t.strictSame(log.told, ['2'])
})

void t.test('reports an expired duplicate after the first reconnect only', async (t) => {
  const { log, node } = await startWithOutbox(t)
  await node.emit('a', 1, 2, 3)
  log.entries.splice(0, 2)
  log.appendOnce = async () => [{ id: '2', isNew: false }]
  await node.emit('a', 1)
  for (const reconnect of ['first', 'second']) {
    log.network.goDown()
    log.network.goUp()
    await turns()
    t.strictSame(log.told, ['2'], `after the ${reconnect} reconnect`)
  }
})

void t.test('checks an id that is added while its topic is being checked', async (t) => {
  const { log, node } = await start(t)
  await node.emit('a', 1)
  const response = gate()
  const read = log.read.bind(log)
  log.read = async (topic: string, after: string | undefined, limit: number) => {
    const page = await read(topic, after, limit)
    await response.opened
    return page
  }
  log.network.goDown()
  log.network.goUp()
  await node.emit('a', 2)
  log.network.goDown()
  log.entries.pop()
  log.network.goUp()
  response.open()
  await until(() => log.told.length > 0, 'a call of `lost`')
  t.strictSame(log.told, ['3'])
})

void t.test('keeps the newest 8 unchecked ids of a topic while the checks fail', async (t) => {
  const { log, node } = await start(t)
  log.failures = Infinity
  for (const n of countUp(10)) {
    await node.emit('a', n)
    log.network.goDown()
    log.network.goUp()
  }
  log.entries = []
  log.failures = 0
  await until(() => log.told.includes('11'), 'the report of the newest id')
  t.strictSame(log.told, ['4', '5', '6', '7', '8', '9', '10', '11'])
})
