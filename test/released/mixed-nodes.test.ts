// A node of the baseline and a current node share a broker. Each test runs in both directions: the
// sender and the client are of one version, and the node that serves that client is of the other.
import { createClient } from 'redis'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import type { Engine } from '../../src/index.ts'
import { createFolder, startRedis } from '../helpers/brokers.ts'
import { Database, skipWithoutLocal } from '../helpers/brokers/local-nodes.ts'
import { createPool, startPostgres } from '../helpers/brokers/postgres.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { RawConnection, textsOf } from '../helpers/polling/server.ts'
import { startPresenceNode, USERS } from '../helpers/pubsub/presence-node.ts'
import { text } from '../helpers/raw.ts'
import { until } from '../helpers/until.ts'
import type { ClientLibrary, ServerLibrary } from './baseline.ts'
import { createNode, listen, loadDirections } from './nodes.ts'

type CreateEngine = (library: ServerLibrary) => Engine
type Node = Awaited<ReturnType<typeof createRoomNode>>

interface Pair {
  readonly sender: Node
  readonly receiver: Node
  readonly client: ClientLibrary
}

const DATED = { at: new Date(0) }
const DIRECTIONS = loadDirections(t)
const BROKERS = [
  { broker: 'Redis', skip: skipWithout('redis-server'), start: startRedisBroker },
  {
    broker: 'Redis database 1',
    skip: skipWithout('redis-server'),
    start: (t: Test) => startRedisBroker(t, 1)
  },
  { broker: 'SQLite', skip: skipWithoutLocal, start: startLocalBroker },
  { broker: 'PostgreSQL', skip: skipWithout('postgres'), start: startPostgresBroker }
]

const CHECKS: Record<string, (t: Test, pair: Pair) => Promise<void>> = {
  async 'infos keep their types' (t, { sender, receiver }) {
    const infos: unknown[] = []
    receiver.websock.subscribe('infos', { handleInfo: (info) => { infos.push(info) } })
    await receiver.websock.subscriptionReady('infos')
    const sent = [{ ...DATED, scores: new Map([['ann', 1]]) }, Uint8Array.of(1), Buffer.of(2)]
    for (const info of sent) sender.websock.publish('infos', info)
    await until(() => infos.length >= sent.length)
    t.strictSame(infos, sent)
  },

  async 'a join is present until it is revoked' (t, { sender, receiver, client }) {
    const { next } = await join(t, client, receiver, 'revoked')
    await until(() => sender.websock.presence('revoked').length === 1)
    await sender.websock.revoke('revoked', { statusCode: 451, code: 'REMOVED' })
    t.strictSame(await next(), { statusCode: 451, code: 'REMOVED' })
    await until(() => sender.websock.presence('revoked').length === 0)
  },

  async 'revoke closes a connection with ws.revokeOn' (t, { sender, receiver }) {
    const client = await connect(t, `${receiver.url}/plain`)
    await sender.websock.revoke(`login ${await client.nextJson<string>()}`, { code: 'BANNED' })
    t.strictSame(await client.closed, { code: 4403, reason: 'BANNED' })
  },

  // Only the copy for all nodes arrives, and without its confirmation `revoke` would reject.
  async 'a node without a subscriber confirms a revocation' (t, { sender }) {
    await t.resolves(sender.websock.revoke('no subscriber'))
  },

  async 'endJoins ends a join' (t, { sender, receiver, client }) {
    const { next } = await join(t, client, receiver, 'ended')
    await sender.websock.endJoins('ended')
    t.equal(await next(), 'ended')
  },

  async 'a call that is retried on the other node is stored once' (t, pair) {
    const { next, api } = await join(t, pair.client, pair.receiver, 'retried')
    const other = openApi(t, pair.client, pair.sender)
    const position = await other.say({ room: 'retried', n: 1 }, { ref: 'once' })
    t.type(position, 'string')
    t.equal(await api.say({ room: 'retried', n: 1 }, { ref: 'once' }), position)
    await api.say({ room: 'retried', n: 2 })
    t.strictSame([await next(), await next()], [{ ...DATED, n: 1 }, { ...DATED, n: 2 }])
  },

  async 'a ref posts, asks and closes' (t, { sender, receiver }) {
    const client = await connect(t, `${receiver.url}/plain`)
    const ref = sender.websock.ref(await client.nextJson<string>())
    ref.post('posted')
    t.equal(await client.nextJson(), 'posted')
    const asking = ref.ask({ event: 'ready?' })
    const question = await client.nextJson<{ ref: string }>()
    client.send({ ref: question.ref, isReady: true })
    t.hasStrict(await asking, { isReady: true })
    ref.close(4001, 'closed by the other node')
    t.strictSame(await client.closed, { code: 4001, reason: 'closed by the other node' })
  },

  async 'replace is confirmed' (t, { sender, receiver }) {
    const client = await connect(t, `${receiver.url}/plain`)
    t.equal(await sender.websock.ref(await client.nextJson<string>()).replace(), true)
    t.strictSame(await client.closed, { code: 1008, reason: 'replaced' })
  },

  async 'long polling is relayed to the node that has the connection' (t, { sender, receiver }) {
    const httpOf = ({ url }: Node): string => `${url.replace('ws', 'http')}/echo`
    const connection = (await RawConnection.open(httpOf(receiver))).via(httpOf(sender))
    t.equal((await connection.send(0, text('hello'))).status, 200)
    t.strictSame(textsOf(await connection.poll(0)), ['hello'])
    t.equal(sender.websock.stats().polling?.relayed, 2)
  }
}

for (const { broker, skip, start } of BROKERS) {
  for (const { direction, from, to } of DIRECTIONS) {
    void t.test(`${broker}, ${direction}`, { skip }, async (t) => {
      const createEngine = await start(t)
      const receiver = await createRoomNode(t, to.server, createEngine)
      await receiver.start()
      const { next } = await join(t, from.client, receiver, 'startup')
      const sender = await createRoomNode(t, from.server, createEngine)

      await t.test('a Date that a starting node broadcasts arrives once', async (t) => {
        await sender.app.ready()
        await until(() => sender.websock.stats().engine?.connected === true)
        sender.websock.broadcast('startup', DATED)
        await sender.start()
        sender.websock.broadcast('startup', { isLast: true })
        t.strictSame([await next(), await next()], [DATED, { isLast: true }])
      })

      await until(() => [sender, receiver].every(({ websock }) =>
        websock.ready() && websock.stats().presence.nodes === 2))
      for (const [title, check] of Object.entries(CHECKS)) {
        await t.test(title, (t) => check(t, { sender, receiver, client: from.client }))
      }
      t.strictSame([...sender.problems, ...receiver.problems], [])
    })
  }
}

for (const { direction, from, to } of DIRECTIONS) {
  void t.test(`a presence snapshot of several parts goes ${direction}`, {
    skip: skipWithout('redis-server')
  }, async (t) => {
    const createEngine = await startRedisBroker(t)
    const start = (library: ServerLibrary) =>
      startPresenceNode(t, library.default, createEngine(library))
    const running = await start(from.server)
    running.trackUsers()
    const starting = await start(to.server)
    t.equal(starting.count(), USERS)
    starting.trackUsers()
    await until(() => running.count() === 2 * USERS)
  })
}

async function startRedisBroker (t: Test, database = 0): Promise<CreateEngine> {
  const { port } = await startRedis(t)
  const url = `redis://127.0.0.1:${port}/${database}`
  return (library) => library.redisEngine(createClient({ url }))
}

async function startLocalBroker (t: Test): Promise<CreateEngine> {
  const folder = createFolder(t)
  return (library) => library.localEngine(folder, { Database })
}

async function startPostgresBroker (t: Test): Promise<CreateEngine> {
  const { port } = await startPostgres(t)
  return (library) => library.postgresEngine(createPool(t, port), { pollMs: 5 })
}

async function createRoomNode (t: Test, library: ServerLibrary, createEngine: CreateEngine) {
  const { typed } = library
  // The raw polling client does not answer a close frame.
  const options = { engine: createEngine(library), drain: { timeoutMs: 50 } }
  const { app, problems } = await createNode(t, library, options)
  app.get('/', { websocketHandler: { procedures: defineProcedures(library) } })
  app.get('/plain', {
    schema: { websocket: { send: typed<unknown>(), answer: typed<object>() } },
    websocketHandler: {
      init (_args, ws) {
        ws.revokeOn(`login ${ws.id}`)
        return ws.push(ws.id)
      },
      handleInfo: (info, _state, ws) => ws.push(info)
    }
  })
  app.get('/echo', {
    websocketOptions: { longPolling: true },
    websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
  })
  const node = {
    app,
    problems,
    websock: app.websock,
    url: '',
    async start () { node.url = await listen(app) }
  }
  return node
}

function defineProcedures ({ createProcedure, topic, typed }: ServerLibrary) {
  const procedure = createProcedure()
  const historyOf = (room: string) =>
    topic<{ Message: object }>(`history ${room}`, { keep: { messages: 10, ms: 600_000 } })
  return {
    watch: procedure.join({
      input: typed<string>(),
      message: typed<object>(),
      async handler (room, call) {
        await call.subscribe(room)
        await call.follow(historyOf(room))
        call.track(room, 'ann')
      }
    }),
    say: procedure.mutation({
      input: typed<{ room: string, n: number }>(),
      handler: ({ room, n }, call) =>
        call.append(historyOf(room), { ...DATED, n }, { id: call.ref })
    })
  }
}

function openApi (t: Test, library: ClientLibrary, { url }: Node): any {
  const client = library.connect<any>(url, { WebSocket })
  t.teardown(() => client.close())
  return library.createApi(client)
}

/** Joins a room. `next` resolves with each later event of the join. */
async function join (t: Test, library: ClientLibrary, node: Node, room: string) {
  const api = openApi(t, library, node)
  const events: unknown[] = []
  library.joinRoom(api.watch, room, {
    onJoin: () => events.push('joined'),
    onMessage: (message) => events.push(message),
    onEnd: () => events.push('ended'),
    onError: ({ statusCode, code }: any) => events.push({ statusCode, code })
  })
  async function next (): Promise<unknown> {
    await until(() => events.length > 0)
    return events.shift()
  }
  t.equal(await next(), 'joined')
  return { api, next }
}
