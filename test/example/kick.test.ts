import t from 'tap'
import { connect } from '../helpers/client.ts'
import { startProxy } from '../helpers/proxy.ts'
import type { Teardown } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'
import {
  createNetwork, joinRoom, openClient, sendJson, startPlugin, untilClosed
} from './helpers.ts'

const BANNED = { code: 4403, reason: 'BANNED' }

async function startNodes (t: Teardown, file: string, options: object) {
  const network = createNetwork()
  const start = () => startPlugin(t, file, { options, websock: { engine: network.createEngine() } })
  return { network, near: await start(), far: await start() }
}

async function startKick (t: Teardown, bans: object = new Set()) {
  const nodes = await startNodes(t, 'recipes/kick', { bans })
  return {
    ...nodes,
    ban: (user: string) => sendJson(nodes.near.http(`/bans/${user}`), 'PUT'),
    // An admitted connection has two subscriptions: its user's topic, and the lobby.
    untilAdmitted: (count: number) => until(() => [nodes.near, nodes.far]
      .reduce((sum, { app }) => sum + app.websock.stats().subscriptions, 0) === 2 * count)
  }
}

void t.test("a ban closes the user's connections on all nodes, and no others", async (t) => {
  const { near, far, ban, untilAdmitted } = await startKick(t)
  const phone = await connect(t, near.url('/ws/app?user=ann'))
  const laptop = await connect(t, far.url('/ws/app?user=ann'))
  await connect(t, far.url('/ws/app?user=bob'))
  await untilAdmitted(3)

  t.equal((await ban('ann')).status, 204)
  t.strictSame([await phone.closed, await laptop.closed], [BANNED, BANNED])
  t.equal(far.app.websock.connections.size, 1)
})

void t.test('a ban stops a client that was offline at the time', async (t) => {
  const { far, ban, untilAdmitted } = await startKick(t)
  const proxy = await startProxy(t, far.port)
  const ann = openClient(t, `ws://127.0.0.1:${proxy.port}/ws/app?user=ann`)
  await untilAdmitted(1)
  proxy.disconnect()
  await ban('ann')
  proxy.reconnect()
  t.strictSame(await untilClosed(ann), BANNED)
})

void t.test('a ban closes a connection without waiting for its check', async (t) => {
  const checking = gate()
  const database = gate()
  const has = async () => {
    checking.open()
    await database.opened
    return false
  }
  const { far, ban } = await startKick(t, { has, add () {} })
  const ann = await connect(t, far.url('/ws/app?user=ann'))
  await checking.opened
  await ban('ann')
  t.strictSame(await ann.closed, BANNED)
  database.open()
})

void t.test('a ban without the broker gets 503, and takes effect after the outage', async (t) => {
  const { network, far, ban, untilAdmitted } = await startKick(t)
  const ann = openClient(t, far.url('/ws/app?user=ann'))
  await untilAdmitted(1)
  network.goDown()
  t.equal((await ban('ann')).status, 503)
  network.goUp()
  t.strictSame(await untilClosed(ann), BANNED)
  t.equal((await ban('ann')).status, 204)
})

void t.test('a banned user cannot write by closing before the ban is handled', async (t) => {
  const banned = new Set<string>()
  const checking = gate()
  const database = gate()
  const has = async (user: string) => {
    const isBanned = banned.has(user)
    if (user === 'ann') {
      checking.open()
      await database.opened
    }
    return isBanned
  }
  const { near, ban } = await startKick(t, { has, add: (user: string) => banned.add(user) })
  const bob = await connect(t, near.url('/ws/app?user=bob'))
  const ann = await connect(t, near.url('/ws/app?user=ann'))
  await checking.opened
  await ban('ann')
  ann.send({ text: 'forbidden' })
  ann.close()
  await ann.closed
  database.open()
  await until(() => near.app.websock.connections.size === 1)

  const cid = await connect(t, near.url('/ws/app?user=cid'))
  cid.send({ text: 'allowed' })
  t.strictSame(await bob.nextJson(), { user: 'cid', text: 'allowed' })
})

void t.test('a connection is closed with 1011 if the ban cannot be checked', async (t) => {
  const { far } = await startKick(t, { has: () => Promise.reject(new Error('database down')) })
  const ann = await connect(t, far.url('/ws/app?user=ann'))
  t.equal((await ann.closed).code, 1011)
})

const startRooms = (t: Teardown) => startNodes(t, 'recipes/end-room', { endedRooms: new Set() })

void t.test('ending a room ends its joins on all nodes, and keeps other rooms', async (t) => {
  const { near, far } = await startRooms(t)
  const client = openClient(t, far.url('/ws/meetings'))
  const ended = await joinRoom(client, { room: 'a' })
  const other = await joinRoom(client, { room: 'b' })

  t.equal((await sendJson(near.http('/rooms/a'), 'DELETE')).status, 204)
  await until(() => ended.errors.length === 1)
  t.match(ended.errors[0], { statusCode: 410, code: 'ROOM_ENDED' })

  for (const room of ['a', 'b']) {
    near.app.websock.broadcast(`room ${room}`, { text: room })
  }
  await until(() => other.messages.length === 1)
  t.strictSame([ended.messages, other.joins.length], [[], 1])
  t.strictSame([near.logs, far.logs], [[], []])
})

void t.test('a room that has ended during a broker outage rejects the rejoin', async (t) => {
  const { network, near, far } = await startRooms(t)
  const room = await joinRoom(openClient(t, far.url('/ws/meetings')), { room: 'a' })
  network.goDown()
  t.equal((await sendJson(near.http('/rooms/a'), 'DELETE')).status, 503)
  network.goUp()
  await until(() => room.errors.length === 1)
  t.match(room.errors[0], { statusCode: 410 })
})

void t.test('a join is retried if the room cannot be checked', async (t) => {
  let checks = 0
  const has = async () => {
    if (++checks === 1) throw new Error('database down')
    return false
  }
  const server = await startPlugin(t, 'recipes/end-room', { options: { endedRooms: { has } } })
  const client = openClient(t, server.url('/ws/meetings'))
  const room = await joinRoom(client, { room: 'a' })
  t.strictSame([room.errors, checks], [[], 2])
})
