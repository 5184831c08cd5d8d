import t from 'tap'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { ForgetfulLog } from '../../helpers/pubsub/forgetful-log.ts'
import {
  readHistory, SkippingClock, startMemoryNode, startNode, type Rooms
} from '../../helpers/pubsub/kept-nodes.ts'
import { readNumbers, join, room, startRooms } from '../../helpers/pubsub/kept-rooms.ts'
import type { Teardown } from '../../helpers/server.ts'

const MESSAGES_MISSED = { code: 1012, reason: 'messages missed' }

const SETUPS: Readonly<Record<string, (t: Teardown) => Promise<Rooms>>> = {
  'without an engine': (t) => startRooms(t),
  'with an engine': (t) => startMemoryNode(t)
}

for (const [setup, start] of Object.entries(SETUPS)) {
  void t.test(`${setup}: clearHistory deletes the messages of one topic`, async (t) => {
    const node = await start(t)
    await join(t, node, '/rooms/a')
    await node.emit('a', 1, 2)
    await node.emit('b', 3)
    await node.app.websock.clearHistory(room('a'))
    await node.emit('a', 4)
    t.strictSame(await readHistory(t, node, 'a'), [4])
    t.strictSame(await readHistory(t, node, 'b'), [3])
  })

  void t.test(`${setup}: followers are closed and are not recovered`, async (t) => {
    const node = await start(t)
    const follower = await join(t, node, '/rooms/a')
    const [newest] = await node.emit('a', 1)
    await node.app.websock.clearHistory(room('a'))
    t.strictSame(await follower.closed, MESSAGES_MISSED)
    for (const since of [follower.joined.position, newest]) {
      t.equal((await join(t, node, `/rooms/a?since=${since}`)).joined.recovered, false)
    }
  })

  void t.test(`${setup}: a position from after clearHistory is recovered`, async (t) => {
    const node = await start(t)
    await node.app.websock.clearHistory(room('a'))
    const { position } = (await join(t, node, '/rooms/a')).joined
    await node.emit('a', 1)
    const client = await join(t, node, `/rooms/a?since=${position}`)
    t.equal(client.joined.recovered, true)
    t.strictSame(await readNumbers(client, 1), [1])
  })

  void t.test(`${setup}: a retry does not restore a deleted message`, async (t) => {
    const node = await start(t)
    const position = await node.broadcastOnce(1, 'same')
    await node.app.websock.clearHistory(room('a'))
    t.equal(await node.broadcastOnce(1, 'same'), position)
    t.strictSame(await readHistory(t, node), [])
  })
}

void t.test('other nodes drop their caches and close their followers', async (t) => {
  const node = await startMemoryNode(t)
  const other = await startNode(t, node.network.createEngine())
  const follower = await join(t, other, '/rooms/a')
  await other.emit('a', 1)
  await node.app.websock.clearHistory(room('a'))
  t.strictSame(await follower.closed, MESSAGES_MISSED)
  t.strictSame(await readHistory(t, other), [])
})

void t.test('a node that was offline drops its cache when it reconnects', async (t) => {
  const node = await startMemoryNode(t)
  const otherEngine = node.network.createEngine()
  const other = await startNode(t, otherEngine)
  const follower = await join(t, other, '/rooms/a')
  await other.emit('a', 1)
  node.network.goDown(otherEngine)
  await node.app.websock.clearHistory(room('a'))
  node.network.goUp(otherEngine)
  t.strictSame(await follower.closed, MESSAGES_MISSED)
})

void t.test('clearHistory rejects during an outage, and deletes nothing', async (t) => {
  const node = await startMemoryNode(t)
  await node.emit('a', 1)
  node.network.goDown()
  await t.rejects(node.app.websock.clearHistory(room('a')), {
    code: 'FST_WEBSOCK_UNCONFIRMED', statusCode: 503, cause: { code: 'FST_WEBSOCK_ENGINE_DOWN' }
  })
  node.network.goUp()
  t.strictSame(await readHistory(t, node), [1])
})

void t.test('clearHistory rejects after 5 s without a confirmation', async (t) => {
  const clock = new SkippingClock(t)
  const node = await startMemoryNode(t)
  node.log.clear = () => new Promise(() => {})
  const cleared = node.app.websock.clearHistory(room('a'))
  const rejection = t.rejects(cleared, { code: 'FST_WEBSOCK_UNCONFIRMED' })
  await clock.advance(5_100)
  await rejection
})

void t.test('clearHistory rejects if the log has no clear', async (t) => {
  const { app } = await startNode(t, new ForgetfulLog().engine)
  await t.rejects(app.websock.clearHistory(room('a')), { code: 'FST_WEBSOCK_NO_HISTORY' })
})

void t.test('clearHistory resolves over an engine that stores nothing', async (t) => {
  const { app } = await startNode(t, new MemoryNetwork().createEngine())
  await t.resolves(app.websock.clearHistory(room('a')))
})

void t.test('clearHistory rejects for the name of a topic', async (t) => {
  const { app } = await startRooms(t)
  await t.rejects(app.websock.clearHistory('room a' as never), { code: 'FST_WEBSOCK_KEPT_TOPIC' })
})
