import t from 'tap'
import { joinRoom, openClient } from '../../helpers/client/open-client.ts'
import { createNetwork, startPlugin } from '../../helpers/example/plugins.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { until } from '../../helpers/until.ts'

const HALL = { room: 'hall' }

void t.test('summarizes many joins and leaves in few messages, on two nodes', async (t) => {
  const network = createNetwork()
  const startNode = () =>
    startPlugin(t, 'recipes/large-room', { websock: { engine: network.createEngine() } })
  const nodes = [await startNode(), await startNode()]
  const startedAt = performance.now()
  const rooms = await Promise.all(Array.from({ length: 60 }, (_, index) =>
    joinRoom(openClient(t, nodes[index % 2]!.url(`/ws/large-rooms?nick=user${index}`)), HALL)))

  await until(() => rooms.every(({ messages }) => messages.at(-1)?.count === 60))
  const { messages } = rooms[0]!
  t.equal(messages.at(-1).nicks.length, 50)
  // At most one per second, however long the joins have taken.
  const seconds = Math.ceil((performance.now() - startedAt) / 1000)
  t.ok(messages.length <= seconds + 1, `${messages.length} messages for 60 joins in ${seconds} s`)

  for (const room of rooms.slice(1)) room.leave()
  await until(() => messages.at(-1).count === 1)
  t.strictSame(messages.at(-1).nicks, ['user0'])
})

void t.test('sends a summary to a second join of the same connection', async (t) => {
  const server = await startPlugin(t, 'recipes/large-room')
  const client = openClient(t, server.url('/ws/large-rooms?nick=ann'))
  const first = await joinRoom(client, HALL)
  await until(() => first.messages.length === 1)
  const second = await joinRoom(client, HALL)
  await until(() => second.messages.length === 1)
  t.match(second.messages, [{ count: 1, nicks: ['ann'] }])
})

void t.test('rejects an invalid room, and rejoins the valid one after a restart', async (t) => {
  const before = await startPlugin(t, 'recipes/large-room')
  const proxy = await startProxy(t, before.port)
  const client = openClient(t, `ws://127.0.0.1:${proxy.port}/ws/large-rooms?nick=ann`)
  const invalid = await joinRoom(client, { room: '' })
  t.match(invalid.errors, [{ statusCode: 400 }])
  const hall = await joinRoom(client, HALL)

  proxy.targetPort = (await startPlugin(t, 'recipes/large-room')).port
  await before.app.close()
  await until(() => hall.joins.length === 2 && hall.messages.length > 0)
  t.match(hall.messages, [{ count: 1 }])
})
