// Nodes of 0.6.0 and of today's source share a broker, and each serves the other's client.
import Fastify from 'fastify'
import { createClient } from 'redis'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import * as NEW_CLIENT from '../../src/client/index.ts'
import type { Engine } from '../../src/index.ts'
import { startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { createPool, startPostgres } from '../helpers/postgres.ts'
import { until } from '../helpers/until.ts'
import { loadCurrent, loadRelease, loadReleasedClient, type Release } from './release.ts'

type CreateEngine = (release: Release) => Engine
type Node = Awaited<ReturnType<typeof startNode>>

const OLD = loadRelease(t, '64f19486')
const OLD_CLIENT = loadReleasedClient(t, '64f19486')
const NEW = loadCurrent()
const SAID_AT = new Date(0)

const BROKERS = {
  async 'redis-server' (t: Test): Promise<CreateEngine> {
    const { port } = await startRedis(t)
    return (release) => release.redisEngine(createClient({ url: `redis://127.0.0.1:${port}` }))
  },
  async postgres (t: Test): Promise<CreateEngine> {
    const { port } = await startPostgres(t)
    return (release) => release.postgresEngine(createPool(t, port), { pollMs: 5 })
  }
}

for (const [program, startBroker] of Object.entries(BROKERS)) {
  void t.test(`procedures on ${program}`, { skip: skipWithout(program) }, async (t) => {
    const createEngine = await startBroker(t)
    const old = await startNode(t, OLD, createEngine, NEW_CLIENT)
    const current = await startNode(t, NEW, createEngine, OLD_CLIENT)
    await until(() => [old, current].every(({ websock }) => websock.stats().presence.nodes === 2))
    await t.test('from 0.6.0 to the current source', (t) => checkRoom(t, 'a', old, current))
    await t.test('from the current source to 0.6.0', (t) => checkRoom(t, 'b', current, old))
    t.strictSame([...old.problems, ...current.problems], [])
  })
}

/** A client of `receiver` joins a room, and `sender` acts on that room in each way. */
async function checkRoom (t: Test, room: string, sender: Node, receiver: Node): Promise<void> {
  const events: unknown[] = []
  const join = async (): Promise<void> => {
    receiver.library.joinRoom(receiver.api.watch, room, {
      onJoin: () => events.push('joined'),
      onMessage: (message: any) => events.push([message.text, message.at]),
      onEnd: () => events.push('ended'),
      onError: (error: any) => events.push([error.statusCode, error.code])
    })
    t.equal(await nextEvent(), 'joined')
  }
  const nextEvent = async (): Promise<unknown> => {
    await until(() => events.length > 0)
    return events.shift()
  }

  await join()
  await until(() => sender.websock.presence(room).length === 1, 'the presence entry arrives')
  sender.websock.broadcast(room, { text: 'live', at: SAID_AT })
  t.strictSame(await nextEvent(), ['live', SAID_AT])

  const position = await sender.api.say({ room, text: 'kept' }, { ref: 'once' })
  t.strictSame(await nextEvent(), ['kept', SAID_AT])
  t.equal(await receiver.api.say({ room, text: 'kept' }, { ref: 'once' }), position)

  await sender.websock.revoke(room, { statusCode: 451, code: 'REMOVED' })
  t.strictSame(await nextEvent(), [451, 'REMOVED'], 'the repeated message was not sent')
  await until(() => sender.websock.presence(room).length === 0, 'the presence entry is removed')

  await join()
  await sender.websock.endJoins(room)
  t.equal(await nextEvent(), 'ended')
}

/** Starts a node, and connects a client of `library` to it. */
async function startNode (
  t: Test, release: Release, createEngine: CreateEngine, library: typeof NEW_CLIENT
) {
  const problems: string[] = []
  const stream = { write: (line: string) => { problems.push(line) } }
  const app = Fastify({ logger: { level: 'warn', stream } })
  t.teardown(() => app.close())
  await app.register(release.default, { engine: createEngine(release) })
  app.get('/', { websocketHandler: { procedures: defineProcedures(release) } })
  const url = (await app.listen({ host: '127.0.0.1', port: 0 })).replace('http', 'ws')
  await app.websock.engineReady()
  const client: any = library.connect(url, { WebSocket })
  t.teardown(() => client.close())
  return { websock: app.websock, problems, library, api: library.createApi(client) as any }
}

function defineProcedures ({ createProcedure, topic, typed }: Release) {
  interface Said { text: string, at: Date }
  const procedure = createProcedure()
  const historyOf = (room: string) =>
    topic<{ Message: Said }>(`history ${room}`, { keep: { messages: 10, ms: 600_000 } })
  return {
    watch: procedure.join({
      input: typed<string>(),
      message: typed<Said>(),
      async handler (room, call) {
        await call.subscribe(room)
        await call.follow(historyOf(room))
        call.track(room, 'ann')
      }
    }),
    say: procedure.mutation({
      input: typed<{ room: string, text: string }>(),
      handler: ({ room, text }, call) =>
        call.append(historyOf(room), { text, at: SAID_AT }, { id: call.ref })
    })
  }
}
