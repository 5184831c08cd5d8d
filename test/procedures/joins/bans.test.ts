// A ban of a user from a whole app: middleware that calls `revokeOn`, and then checks the user.
import createError from '@fastify/error'
import t from 'tap'
import { createProcedure, typed, websock } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { sendJson } from '../../helpers/client.ts'
import { apiOf, joinRoom, openClient } from '../../helpers/client/open-client.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { buildApp, startServer, type App, type Teardown } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

interface Bans {
  readonly has: (user: string) => boolean | Promise<boolean>
  readonly add: (user: string) => unknown
}

const BANNED = { statusCode: 403, code: 'BANNED' }
const Banned = createError('BANNED', 'You are banned', 403)
const procedure = createProcedure<{ State: { user: string } }>()

function addRoutes (app: App, bans: Bans): void {
  const allowed = procedure.use(async (_input, { state, revokeOn }) => {
    await revokeOn(`login ${state.user}`)
    if (await bans.has(state.user)) throw new Banned()
  })
  const procedures: any = {
    watch: allowed.join({
      message: typed<{ user: string, text: string }>(),
      async handler (_input, call) { await call.subscribe('lobby') }
    }),
    say: allowed.mutation({
      input: typed<{ text: string }>(),
      handler ({ text }, { state }) { app.websock.broadcast('lobby', { user: state.user, text }) }
    })
  }
  app.get('/ws/app', { websocketHandler: { init: ({ query }, ws) => ws.ok(query), procedures } })

  app.put<{ Params: { user: string } }>('/bans/:user', async ({ params: { user } }, reply) => {
    await bans.add(user)
    await app.websock.revoke(`login ${user}`, BANNED)
    return reply.code(204).send()
  })
}

async function startNodes (t: Teardown, bans: Bans = new Set()) {
  const network = new MemoryNetwork()
  async function startNode () {
    const engine = network.createEngine()
    const node = await startServer(t, (app) => addRoutes(app, bans), { websock: { engine } })
    await node.app.websock.engineReady()
    return node
  }
  const [near, far] = [await startNode(), await startNode()]
  return { network, near, far, ban: (user: string) => sendJson(near.http(`/bans/${user}`), 'PUT') }
}

async function errorOf ({ errors }: { errors: unknown[] }): Promise<unknown> {
  await until(() => errors.length > 0)
  return errors[0]
}

void t.test("a ban ends the user's joins on all nodes, and no others", async (t) => {
  const { near, far, ban } = await startNodes(t)
  const phone = await joinRoom(openClient(t, near.url('/ws/app?user=ann')))
  const ann = openClient(t, far.url('/ws/app?user=ann'))
  const laptop = await joinRoom(ann)
  const bob = openClient(t, far.url('/ws/app?user=bob'))
  const lobby = await joinRoom(bob)

  t.equal((await ban('ann')).status, 204)
  await t.rejects(apiOf(ann).say({ text: 'forbidden' }), BANNED)
  await apiOf(bob).say({ text: 'hi' })
  t.match([await errorOf(phone), await errorOf(laptop)], [BANNED, BANNED])
  t.strictSame([lobby.messages, laptop.messages], [[{ user: 'bob', text: 'hi' }], []])
})

void t.test('a ban stops a client that was offline at the time', async (t) => {
  const { far, ban } = await startNodes(t)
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
  const { far, ban } = await startNodes(t, { has, add () {} })
  const joining = joinRoom(openClient(t, far.url('/ws/app?user=ann')))
  await checking.opened
  await ban('ann')
  t.match(await errorOf(await joining), BANNED)
  database.open()
})

void t.test("a ban without the broker gets 503, and stops only that user's writes", async (t) => {
  const { network, far, ban } = await startNodes(t)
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
  const has = () => Promise.reject(new Error('database down'))
  const { far } = await startNodes(t, { has, add () {} })
  const ann = openClient(t, far.url('/ws/app?user=ann'))
  await t.rejects(apiOf(ann).say({ text: 'hi' }), { code: 'INTERNAL_SERVER_ERROR' })
})

void t.test('a new node without routes ends the join with a reason of its own', async (t) => {
  const { network, far } = await startNodes(t)
  const lobby = await joinRoom(openClient(t, far.url('/ws/app?user=ann')))

  const { app: worker } = buildApp(t)
  await worker.register(websock, { engine: network.createEngine() })
  await worker.ready()
  const loggedOut = { statusCode: 401, code: 'LOGGED_OUT' }
  await worker.websock.revoke('login ann', loggedOut)
  t.match(await errorOf(lobby), loggedOut)
})
