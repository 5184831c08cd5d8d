// Runs the reference's example of `ws.revokeOn`, and the advice on unconfirmed revocations.
import t, { type Test } from 'tap'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { openClient, untilClosed } from '../../helpers/client/open-client.ts'
import { startServer } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'
import { logOut, readRevocableHandler } from './kicking.ts'

const LOGGED_OUT = { code: 4401, reason: 'LOGGED_OUT' }
const UNCONFIRMED = { code: 'FST_WEBSOCK_UNCONFIRMED' }

/** `afterCheck` runs when a session has been read, and can delay it like a slow database. */
function createCluster (t: Test, afterCheck = async (): Promise<void> => {}) {
  const network = new MemoryNetwork()
  const active = new Set(['ann', 'bob'])
  let checks = 0
  const sessions = {
    async isActive (session: string) {
      const isActive = active.has(session)
      checks++
      await afterCheck()
      return isActive
    },
    endAll: async (user: string) => active.delete(user)
  }

  async function startNode () {
    const engine = network.createEngine()
    const { app, url, logs } = await startServer(t, async (app) => {
      app.get('/ws', { websocketHandler: await readRevocableHandler(sessions) })
    }, { websock: { engine } })
    async function connectAs (user: string) {
      const earlierChecks = checks
      const client = openClient(t, url(`/ws?user=${user}`))
      await until(() => checks > earlierChecks && app.websock.ready())
      return client
    }
    return { app, engine, logs, connectAs, logOut: (user: string) => logOut(app, sessions, user) }
  }
  return { network, startNode }
}

void t.test('logOut closes a connection whose check is still running', async (t) => {
  const database = gate()
  const node = await createCluster(t, () => database.opened).startNode()
  const ann = await node.connectAs('ann')
  await node.logOut('ann')
  database.open()
  t.strictSame(await untilClosed(ann), LOGGED_OUT)
})

void t.test("logOut on a new node closes only that user's connections", async (t) => {
  const { startNode } = createCluster(t)
  const node = await startNode()
  const ann = await node.connectAs('ann')
  const bob = await node.connectAs('bob')
  const worker = await startNode()
  await worker.logOut('ann')
  t.strictSame(await untilClosed(ann), LOGGED_OUT)
  t.equal(bob.getSnapshot().status, 'open')
  t.strictSame([node.logs, worker.logs], [[], []])
})

void t.test('logOut without the broker rejects, and takes effect after the outage', async (t) => {
  const { network, startNode } = createCluster(t)
  const [near, far] = [await startNode(), await startNode()]
  const [phone, laptop] = [await near.connectAs('ann'), await far.connectAs('ann')]
  network.goDown(near.engine)
  await t.rejects(near.logOut('ann'), UNCONFIRMED)
  t.strictSame(await untilClosed(phone), LOGGED_OUT)
  network.goUp(near.engine)
  t.strictSame(await untilClosed(laptop), LOGGED_OUT)
  await t.resolves(near.logOut('ann'))
})
