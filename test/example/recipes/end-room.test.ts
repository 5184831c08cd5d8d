import t from 'tap'
import { sendJson } from '../../helpers/client.ts'
import { joinRoom, openClient } from '../../helpers/client/open-client.ts'
import { createNetwork, startPlugin } from '../../helpers/example/plugins.ts'
import type { Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

async function startRooms (t: Teardown) {
  const network = createNetwork()
  const options = { endedRooms: new Set() }
  const start = () =>
    startPlugin(t, 'recipes/end-room', { options, websock: { engine: network.createEngine() } })
  return { network, near: await start(), far: await start() }
}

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
