// Runs the plain route of "Presence". rooms.test.ts runs the join of that page.
import type { FastifyRequest } from 'fastify'
import t, { type Test } from 'tap'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { connect, type Client } from '../../helpers/client.ts'
import { joinRoom } from '../../helpers/client/open-client.ts'
import { evaluateBlock, openTab, serveProcedures } from '../../helpers/manual/procedure-blocks.ts'
import { runBlock } from '../../helpers/manual/run-block.ts'
import { startServer, type TestServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

type Message =
  | { event: 'online', users: string[] }
  | { event: 'changed', left: string[], joined: string[] }

void t.test('a user joins with the first tab, and leaves with the last', async (t) => {
  const node = await startNode(t, new MemoryNetwork())
  const ann = await openLobby(t, node, 'ann')
  t.strictSame(await ann.nextJson(), { event: 'online', users: ['ann'] })
  t.strictSame(await ann.nextJson(), { event: 'changed', left: [], joined: ['ann'] })

  const firstTab = await openLobby(t, node, 'bob')
  t.strictSame(await ann.nextJson(), { event: 'changed', left: [], joined: ['bob'] })
  const secondTab = await openLobby(t, node, 'bob')
  t.strictSame(await secondTab.nextJson(), { event: 'online', users: ['ann', 'bob'] })
  t.strictSame(await ann.nextJson(), { event: 'changed', left: [], joined: [] })

  firstTab.socket.terminate()
  t.strictSame(await ann.nextJson(), { event: 'changed', left: [], joined: [] })
  secondTab.close()
  t.strictSame(await ann.nextJson(), { event: 'changed', left: ['bob'], joined: [] })
  t.strictSame(node.logs, [])
})

void t.test('the lists follow a shutdown, and a reconnect to another node', async (t) => {
  const { first, second, ann, bob } = await startTwoNodes(t)
  await second.app.close()
  t.equal((await bob.closed).code, 1012)
  await untilShown(ann, 'ann')

  await untilShown(await openLobby(t, first, 'bob'), 'ann bob')
  await untilShown(ann, 'ann bob')
  t.strictSame([first.logs, second.logs], [[], []])
})

void t.test('the lists are corrected after a broker outage', async (t) => {
  const { network, second, ann, bob } = await startTwoNodes(t)
  network.goDown()
  bob.close()
  const cat = await openLobby(t, second, 'cat')
  await untilShown(cat, 'ann cat')
  t.equal(shownBy(ann), 'ann bob')

  network.goUp()
  await untilShown(ann, 'ann cat')
})

// Runs the reference's mutation that updates a presence entry, with the join of "Presence".

void t.test('a status changes only the entry of a tab that is still in the room', async (t) => {
  const server = await serveProcedures(t, {
    watch: await evaluateBlock('guides/presence', 'procedure.join', 'online'),
    setStatus: await evaluateBlock('reference/procedures', 'setStatus', 'setStatus')
  })
  const listMetas = () => server.app.websock.presence('online lobby').map(({ meta }) => meta)
  const { api, client } = openTab(t, server)
  const room = await joinRoom(client, { room: 'lobby' })
  await api.setStatus({ room: 'lobby', status: 'typing' })
  t.strictSame(listMetas(), [{ status: 'typing' }])

  room.leave()
  await api.setStatus({ room: 'lobby', status: 'active' })
  t.strictSame(listMetas(), [])

  await joinRoom(openTab(t, server).client, { room: 'lobby' })
  await api.setStatus({ room: 'lobby', status: 'typing' })
  t.strictSame(listMetas(), [{ status: 'active' }], 'the entry of another tab does not count')
})

function startNode (t: Test, network: MemoryNetwork): Promise<TestServer> {
  const userOf = (request: FastifyRequest) => request.headers['x-user']
  return startServer(t, (app) => runBlock('guides/presence', "'/lobby'", { app, userOf }), {
    websock: { engine: network.createEngine() }
  })
}

function openLobby (t: Test, node: TestServer, user: string): Promise<Client> {
  return connect(t, node.url('/lobby'), { headers: { 'x-user': user } })
}

/** Connects Ann and Bob to different nodes, and waits until they see each other. */
async function startTwoNodes (t: Test) {
  const network = new MemoryNetwork()
  const first = await startNode(t, network)
  const ann = await openLobby(t, first, 'ann')
  const second = await startNode(t, network)
  const bob = await openLobby(t, second, 'bob')
  await untilShown(ann, 'ann bob')
  await untilShown(bob, 'ann bob')
  return { network, first, second, ann, bob }
}

function untilShown (client: Client, users: string): Promise<void> {
  return until(() => shownBy(client) === users, `a list of ${users}`)
}

/** Applies the client's messages as the page describes, and returns the sorted names. */
function shownBy (client: Client): string {
  let users = new Set<string>()
  for (const data of client.received) {
    const message = JSON.parse(String(data)) as Message
    if (message.event === 'online') {
      users = new Set(message.users)
    } else {
      for (const user of message.left) users.delete(user)
      for (const user of message.joined) users.add(user)
    }
  }
  return [...users].sort().join(' ')
}
