import t, { type Test } from 'tap'
import { createApi, joinRoom } from '../../../src/client/index.ts'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { createProcedure, typed } from '../../../src/index.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { openClient } from '../../helpers/client/open-client.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { addUntyped, startServer, type TestServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'
import { ROUTED_CLIENTS, startShards } from './shards.ts'

const CLIENTS = ['redis 6', 'redis 6, RESP 2', 'ioredis 6', 'ioredis 6, RESP 2'] as const
const ROOMS = ['room a', 'room b', 'room c']
const ACCESS = ['access ann', 'access bob']
/** How many members join and leave at a time, so that a command is nearly always pending. */
const VISITORS = 4
const DISTANCE_MS = 20
const TRAFFIC_MS = 50

interface Database { version: number }

const skip = skipWithout('redis-server')
// Each test has its own brokers, and mostly waits.
t.jobs = 2

for (const name of CLIENTS) {
  void t.test(`${name}: views and revocations survive a resharding`, { skip }, async (t) => {
    const shards = await startShards(t)
    const proxy = await startProxy(t, shards.source.port)
    proxy.delayMs = DISTANCE_MS
    const client = ROUTED_CLIENTS[name](shards.routeThrough(proxy.port))
    const database = { version: 0 }
    const writer = await startNode(t, client, database)
    const reader = await startNode(t, client, database)

    const api = createApi(openClient(t, reader.url('/api')))
    const views = ROOMS.flatMap((topic) => [watchJoin(api, topic), watchRoute(t, reader, topic)])
    const members = ACCESS.map((topic) => joinRevocably(api, topic))
    for (let visitor = 0; visitor < VISITORS; visitor++) visitRooms(api, visitor)
    const traffic = setInterval(() => {
      database.version++
      for (const topic of ROOMS) writer.app.websock.broadcast(topic, { live: database.version })
    }, TRAFFIC_MS)
    t.teardown(() => clearInterval(traffic))

    async function untilLive (joins: number): Promise<void> {
      await until(() => members.every((member) => member.joins >= joins), 'the members have joined')
      const { version } = database
      await until(() => views.every((view) => view.live > version), 'every view is live')
    }

    // One slot at a time, because a reported move also repairs those that went unnoticed.
    await untilLive(1)
    for (const [moves, topic] of [...ACCESS, ...ROOMS].entries()) {
      await shards.moveSlotOf(`websock:t:${topic}`)
      await untilLive(moves + 2)
    }
    clearInterval(traffic)

    await until(() => views.every((view) => view.isComplete(database.version)), 'current views')
    for (const topic of ACCESS) await writer.app.websock.revoke(topic, { code: 'REMOVED' })
    await until(() => members.every(({ code }) => code !== undefined), 'the revocations')
    t.strictSame(members.map(({ code }) => code), ['REMOVED', 'REMOVED'])
    // A client whose replies are mismatched may also fail by chance, with an error of its own.
    const outages = reader.logs.filter(({ msg }) => msg.startsWith('the engine is not connected'))
    t.strictSame(
      outages.map(({ err }) => err?.message),
      [...ACCESS, ...ROOMS].map(() => 'A slot of the Redis cluster has moved')
    )
  })
}

/** What a user sees of one room: its last snapshot, and the versions that were broadcast. */
class View {
  live = 0
  #snapshot = 0
  readonly #received = new Set<number>()

  show ({ snapshot, live }: { snapshot?: number, live?: number }): void {
    this.#snapshot = snapshot ?? this.#snapshot
    this.live = live ?? this.live
    this.#received.add(this.live)
  }

  /** Whether every version up to this one was received, or is covered by the snapshot. */
  isComplete (version: number): boolean {
    for (let each = this.#snapshot + 1; each <= version; each++) {
      if (!this.#received.has(each)) return false
    }
    return true
  }
}

async function startNode (
  t: Test, client: Parameters<typeof redisEngine>[0], database: Database
): Promise<TestServer> {
  const join = (handler: (topic: string, call: any) => unknown) =>
    createProcedure().join({ input: typed<string>(), message: typed(), handler })
  const procedures = {
    watch: join(async (topic, call) => {
      await call.subscribe(topic)
      return { snapshot: database.version }
    }),
    enter: join((topic, call) => call.revokeOn(topic))
  }
  const server = await startServer(t, (app) => addUntyped(app, {
    '/api': { schema: { websocket: {} }, websocketHandler: { procedures } },
    '/plain/:topic': {
      schema: { websocket: { send: typed() } },
      websocketHandler: {
        async init ({ params }, ws) {
          ws.subscribe(params.topic)
          await ws.subscriptionReady(params.topic)
          return ws.push({ snapshot: database.version })
        },
        handleGap: (_gap: unknown, _state: unknown, ws: any) =>
          ws.push({ snapshot: database.version })
      }
    }
  }), { websock: { engine: redisEngine(client, { sharded: true }), remoteGaps: true } })
  await server.app.websock.engineReady()
  return server
}

function watchJoin (api: any, topic: string): View {
  const view = new View()
  joinRoom(api.watch, topic, {
    onJoin: ({ result }) => view.show(result as object),
    onMessage: (message) => view.show(message as object)
  })
  return view
}

function watchRoute (t: Test, server: TestServer, topic: string): View {
  const view = new View()
  openClient(t, server.url(`/plain/${topic}`), { onMessage: (data: object) => view.show(data) })
  return view
}

function joinRevocably (api: any, topic: string) {
  const member = { joins: 0, code: undefined as unknown }
  joinRoom(api.enter, topic, {
    onJoin () { member.joins++ },
    onError ({ code }) { member.code = code }
  })
  return member
}

/** Joins and leaves one new room after another in a slot that stays, until the client closes. */
function visitRooms (api: any, visitor: number, visit = 0): void {
  const room = joinRoom(api.watch, `{visits} ${visitor} ${visit}`, {
    onJoin () {
      room.leave()
      visitRooms(api, visitor, visit + 1)
    }
  })
}
