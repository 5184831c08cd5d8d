import t from 'tap'
import { startProxy } from '../helpers/proxy.ts'
import type { Teardown } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'
import { apiOf, createNetwork, joinRoom, openClient, sendJson, startPlugin } from './helpers.ts'

const BANNED = { statusCode: 403, code: 'BANNED' }

async function startNodes (t: Teardown, file: string, options: object) {
  const network = createNetwork()
  const start = () => startPlugin(t, file, { options, websock: { engine: network.createEngine() } })
  return { network, near: await start(), far: await start() }
}

async function startKick (t: Teardown, bans: object = new Set()) {
  const nodes = await startNodes(t, 'recipes/kick', { bans })
  return { ...nodes, ban: (user: string) => sendJson(nodes.near.http(`/bans/${user}`), 'PUT') }
}

async function errorOf ({ errors }: { errors: unknown[] }): Promise<unknown> {
  await until(() => errors.length > 0)
  return errors[0]
}

void t.test("a ban ends the user's joins on all nodes, and no others", async (t) => {
  const { near, far, ban } = await startKick(t)
  const phone = await joinRoom(openClient(t, near.url('/ws/app?user=ann')))
  const laptop = await joinRoom(openClient(t, far.url('/ws/app?user=ann')))
  const bob = openClient(t, far.url('/ws/app?user=bob'))
  const lobby = await joinRoom(bob)

  t.equal((await ban('ann')).status, 204)
  await apiOf(bob).say({ text: 'hi' })
  t.match([await errorOf(phone), await errorOf(laptop)], [BANNED, BANNED])
  t.strictSame([lobby.messages, laptop.messages], [[{ user: 'bob', text: 'hi' }], []])
})

void t.test('a ban stops a client that was offline at the time', async (t) => {
  const { far, ban } = await startKick(t)
  const proxy = await startProxy(t, far.port)
  const lobby = await joinRoom(openClient(t, `ws://127.0.0.1:${proxy.port}/ws/app?user=ann`))
  proxy.disconnect()
  await ban('ann')
  proxy.reconnect()
  t.match(await errorOf(lobby), BANNED)
})

void t.test('a ban ends a join without waiting for its check', async (t) => {
  const checking = gate()
  const database = gate()
  const has = async () => {
    checking.open()
    await database.opened
    return false
  }
  const { far, ban } = await startKick(t, { has, add () {} })
  const joining = joinRoom(openClient(t, far.url('/ws/app?user=ann')))
  await checking.opened
  await ban('ann')
  t.match(await errorOf(await joining), BANNED)
  database.open()
})

void t.test("a ban without the broker gets 503, and stops only that user's writes", async (t) => {
  const { network, far, ban } = await startKick(t)
  const ann = openClient(t, far.url('/ws/app?user=ann'))
  const lobby = await joinRoom(ann)
  network.goDown()
  t.equal((await ban('ann')).status, 503)
  await t.rejects(apiOf(ann).say({ text: 'forbidden' }), BANNED)
  await t.resolves(apiOf(openClient(t, far.url('/ws/app?user=bob'))).say({ text: 'allowed' }))
  network.goUp()
  t.match(await errorOf(lobby), BANNED)
  t.equal((await ban('ann')).status, 204)
})

void t.test('a write fails with 500 if the ban cannot be checked', async (t) => {
  const { far } = await startKick(t, { has: () => Promise.reject(new Error('database down')) })
  const ann = openClient(t, far.url('/ws/app?user=ann'))
  await t.rejects(apiOf(ann).say({ text: 'hi' }), { code: 'INTERNAL_SERVER_ERROR' })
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
