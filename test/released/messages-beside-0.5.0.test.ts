import Fastify from 'fastify'
import { createClient } from 'redis'
import t, { type Test } from 'tap'
import type { Engine } from '../../src/index.ts'
import { skipWithoutLocalLog } from '../engines/local-nodes.ts'
import { createFolder, startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { DATABASES } from '../helpers/sqlite.ts'
import { until } from '../helpers/until.ts'
import { loadCurrent, loadRelease, type Release } from './release.ts'

// A node of 0.5.0 and one of today's source share a broker, and each has one client.

const OLD = loadRelease(t, '32e6d61e')
const NEW = loadCurrent()
const KEEP = { messages: 10, ms: 600_000 }
const skipWithoutRedis = skipWithout('redis-server')

type CreateEngine = (release: Release) => Engine
type Node = Awaited<ReturnType<typeof startNode>>

async function startNode (t: Test, name: string, release: Release, createEngine: CreateEngine) {
  const infos: unknown[] = []
  const app = Fastify()
  t.teardown(() => app.close())
  await app.register(release.default, { engine: createEngine(release) })
  app.get('/', {
    schema: { websocket: { send: release.typed<object>() } },
    websocketHandler: {
      async init (_request, ws) {
        ws.subscribe('room')
        ws.track('room', name)
        await ws.subscriptionReady('room')
        return ws.push({ address: ws.ref.address })
      },
      handleInfo (info) { infos.push(info) },
      handleGap () {}
    }
  })
  const url = (await app.listen({ host: '127.0.0.1', port: 0 })).replace('http', 'ws')
  await app.websock.engineReady()
  const client = await connect(t, url)
  const { address } = await client.nextJson<{ address: string }>()
  const log = release.topic('log', { keep: KEEP })
  return { name, websock: app.websock, client, address, infos, log }
}

async function startBoth (t: Test, createEngine: CreateEngine): Promise<[Node, Node]> {
  const old = await startNode(t, 'old', OLD, createEngine)
  return [old, await startNode(t, 'new', NEW, createEngine)]
}

async function startOnRedis (t: Test) {
  const redis = await startRedis(t)
  const nodes = await startBoth(t, (release) =>
    release.redisEngine(createClient({ socket: { port: redis.port } })))
  return { redis, nodes }
}

async function startOnSqlite (t: Test) {
  const folder = createFolder(t)
  const [Database] = DATABASES.values()
  return { nodes: await startBoth(t, (release) => release.localEngine(folder, { Database })) }
}

function listPresent ({ websock }: Node): string {
  return websock.presence('room').map(({ key }) => key).sort().join()
}

async function checkExchange (t: Test, nodes: [Node, Node]): Promise<void> {
  await until(() => nodes.every((node) => listPresent(node) === 'new,old'))
  for (const [from, to] of [nodes, [nodes[1], nodes[0]]] as const) {
    from.websock.broadcast('room', { from: from.name })
    for (const { client } of nodes) t.strictSame(await client.nextJson(), { from: from.name })

    const info = { at: new Date(1), scores: new Map([[from.name, 1]]) }
    to.infos.length = 0
    from.websock.publish('room', info)
    await until(() => to.infos.length === 1)
    from.websock.ref(to.address).post('direct')
    await until(() => to.infos.length === 2)
    t.strictSame(to.infos, [info, 'direct'], `infos reach the ${to.name} node`)
  }
}

for (const { broker, skip, start } of [
  { broker: 'Redis', skip: skipWithoutRedis, start: startOnRedis },
  { broker: 'SQLite', skip: skipWithoutLocalLog, start: startOnSqlite }
]) {
  void t.test(`${broker}: broadcasts, infos and presence cross releases`, { skip }, async (t) => {
    await checkExchange(t, (await start(t)).nodes)
  })

  void t.test(`${broker}: a ref closes a connection of the other release`, { skip }, async (t) => {
    const { nodes: [old, current] } = await start(t)
    old.websock.ref(current.address).close(4001, 'by old')
    current.websock.ref(old.address).close(4002, 'by new')
    t.strictSame(await current.client.closed, { code: 4001, reason: 'by old' })
    t.strictSame(await old.client.closed, { code: 4002, reason: 'by new' })
    await until(() => listPresent(old) === '' && listPresent(current) === '')
  })
}

void t.test('Redis: both nodes resume after an outage', { skip: skipWithoutRedis }, async (t) => {
  const { redis, nodes } = await startOnRedis(t)
  await redis.kill()
  await until(() => nodes.every(({ websock }) => websock.stats().engine?.connected === false))
  await redis.start()
  for (const { websock } of nodes) await until(() => websock.subscriptionReady('room'))

  await checkExchange(t, nodes)
  const [old, current] = nodes
  const position = await old.websock.broadcast(old.log, {}, { id: 'once' })
  t.type(position, 'string')
  t.equal(await current.websock.broadcast(current.log, {}, { id: 'once' }), position)
})
