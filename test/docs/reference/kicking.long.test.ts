// Runs the reference's example of `ws.revokeOn` on two busy nodes, while a user keeps sending.
import t, { type Test } from 'tap'
import { startRedis } from '../../helpers/brokers.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { openClient, untilClosed } from '../../helpers/client/open-client.ts'
import { startBusyNode } from '../../helpers/pubsub/busy-node.ts'
import { until } from '../../helpers/until.ts'
import { logOut, readRevocableHandler, type Sessions } from './kicking.ts'

const LOGGED_OUT = { code: 4401, reason: 'LOGGED_OUT' }
const skip = skipWithout('redis-server')

void t.test('no message is handled after logOut has resolved', { skip }, async (t) => {
  const { near, far } = await startNodes(t)
  const [ann, bob] = [await far.chatAs('ann'), await far.chatAs('bob')]

  await near.logOut('ann')
  const [ofAnn, ofBob] = [ann.handled.length, bob.handled.length]
  t.strictSame(await untilClosed(ann.client), LOGGED_OUT)
  await until(() => bob.handled.length > ofBob + 20)
  t.equal(ann.handled.length, ofAnn)
  t.strictSame([near.logs, far.logs], [[], []])
})

void t.test('a node without its broker fails closed, and logOut rejects', { skip }, async (t) => {
  const { near, far } = await startNodes(t)
  const [ann, bob] = [await far.chatAs('ann'), await far.chatAs('bob')]

  far.link.disconnect()
  await t.rejects(near.logOut('ann'), { code: 'FST_WEBSOCK_UNCONFIRMED' })
  await until(() => ann.closeCodes.includes(1013))
  const ofAnn = ann.handled.length

  far.link.reconnect()
  t.strictSame(await untilClosed(ann.client), LOGGED_OUT)
  t.equal(ann.handled.length, ofAnn)
  await t.resolves(near.logOut('ann'))
  const sent = bob.stopSending()
  await until(() => bob.handled.length >= sent.length)
  t.strictSame(bob.handled, sent, "another user's messages are all handled once")
})

async function startNodes (t: Test) {
  const { port } = await startRedis(t)
  const loggedOut = new Set<string>()
  const sessions = {
    isActive: async (session: string) => !loggedOut.has(session),
    endAll: async (user: string) => { loggedOut.add(user) }
  }
  return { near: await startNode(t, port, sessions), far: await startNode(t, port, sessions) }
}

/** Serves the example's route, with a `handleIn` that records the messages of each user. */
async function startNode (t: Test, port: number, sessions: Sessions) {
  const handledByUser = new Map<string, number[]>()
  function handleIn ({ data }: { data: unknown }, { user }: { user: string }): void {
    handledByUser.get(user)!.push(Number(data))
  }
  const handler = await readRevocableHandler(sessions)
  const node = await startBusyNode(t, port, (app) => {
    app.get('/ws', { websocketHandler: { ...handler, handleIn } })
  })

  async function chatAs (user: string) {
    const handled: number[] = []
    const sent: number[] = []
    handledByUser.set(user, handled)
    const client = openClient(t, node.url(`/ws?user=${user}`), { onDrop () {}, onLost () {} })
    const closeCodes: unknown[] = []
    client.subscribe((state) => { if ('code' in state) closeCodes.push(state.code) })
    const timer = setInterval(() => client.send(sent.push(sent.length) - 1), 50)
    function stopSending (): number[] {
      clearInterval(timer)
      return sent
    }
    t.teardown(stopSending)
    await until(() => handled.length > 5)
    return { client, handled, closeCodes, stopSending }
  }
  return { ...node, chatAs, logOut: (user: string) => logOut(node.app, sessions, user) }
}
