import Fastify from 'fastify'
import { createClient } from 'redis'
import t, { type Test } from 'tap'
import type * as Websock from '../../src/index.ts'
import { skipWithoutLocalLog } from '../engines/local-nodes.ts'
import { snapshotRedis } from '../engines/logs.ts'
import { createFolder, startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { readNumbers, type Joined } from '../helpers/kept-rooms.ts'
import { connectAdmin } from '../helpers/redis-clients.ts'
import { DATABASES } from '../helpers/sqlite.ts'
import { until } from '../helpers/until.ts'
import { loadCurrent, loadRelease, type Release } from './release.ts'

// Nodes of an earlier release and of today's source share one Redis or one SQLite file.

const KEEP = { messages: 20_000, ms: 600_000 }
/** Exactly what the documentation of 0.4.0 tells operators to permit. */
const ACL_OF_0_4_0 = [
  '&websock:*', '~websock:log:*', '+ping', '+info', '+publish', '+subscribe', '+unsubscribe',
  '+eval', '+time', '+get', '+set', '+del', '+pexpire', '+xadd', '+xtrim', '+xrange', '+xrevrange'
]

type CreateEngine = (release: Release) => Websock.Engine

const V0_4 = loadRelease(t, '3091a65')
const V0_5 = loadRelease(t, '32e6d61e')
const V0_6 = loadRelease(t, '64f19486')
const V0_7 = loadRelease(t, '637c442a')
const V1_0 = loadRelease(t, '3a25d482')
const V1_0_1 = loadRelease(t, '3c3ce8ab')
const V1_0_2 = loadRelease(t, 'd5c748cb')
const V1_0_3 = loadRelease(t, 'b75f4686')
const V1_0_4 = loadRelease(t, '44e6dd4e')
const V1_0_5 = loadRelease(t, '8e7bf58b')
const V1_0_6 = loadRelease(t, '7e855164')
const V1_1 = loadRelease(t, '5b804038')
const V1_1_1 = loadRelease(t, '1338dc53')
const V1_1_2 = loadRelease(t, 'bd70c64c')
const V1_1_3 = loadRelease(t, '82c9dce2')
const V1_1_4 = loadRelease(t, '10d80a8f')
const V1_1_5 = loadRelease(t, '44cdaf1d')
const V1_1_6 = loadRelease(t, 'b3501174')
const V1_1_7 = loadRelease(t, '37b619f4')
const V1_2 = loadRelease(t, '710850c9')
const V1_2_1 = loadRelease(t, 'ae263969')
const NEW = loadCurrent()
const RELEASED = [
  ['0.4.0', V0_4], ['0.5.0', V0_5], ['0.6.0', V0_6], ['0.7.0', V0_7], ['1.0.0', V1_0],
  ['1.0.1', V1_0_1], ['1.0.2', V1_0_2], ['1.0.3', V1_0_3], ['1.0.4', V1_0_4], ['1.0.5', V1_0_5],
  ['1.0.6', V1_0_6], ['1.1.0', V1_1], ['1.1.1', V1_1_1], ['1.1.2', V1_1_2], ['1.1.3', V1_1_3],
  ['1.1.4', V1_1_4], ['1.1.5', V1_1_5], ['1.1.6', V1_1_6], ['1.1.7', V1_1_7],
  ['1.2.0', V1_2], ['1.2.1', V1_2_1]
] as const
const DEPLOYS = RELEASED.flatMap(([version, release]) => [
  { direction: `upgrade from ${version}`, from: release, to: NEW },
  { direction: `rollback to ${version}`, from: NEW, to: release }
])

async function startNode (t: Test, release: Release, createEngine: CreateEngine) {
  const room = release.topic('room', { keep: KEEP })
  const problems: string[] = []
  const stream = { write: (line: string) => { problems.push(line) } }
  const app = Fastify({ logger: { level: 'warn', stream } })
  t.teardown(() => app.close())
  await app.register(release.default, { engine: createEngine(release) })
  app.get('/', {
    schema: {
      querystring: release.typed<{ since: string }>(),
      websocket: { send: release.typed<object>() }
    },
    websocketHandler: {
      async init ({ query }, ws) {
        const { since } = query as { since: string }
        return ws.push(await ws.follow(room, since, { last: 10 }))
      }
    }
  })
  const url = (await app.listen({ host: '127.0.0.1', port: 0 })).replace('http', 'ws')
  await app.websock.engineReady()

  const broadcast = (n: number) => app.websock.broadcast(room, { n }, { id: `${n}` })
  /** Broadcasts the numbers from `first` on, and returns their positions. */
  const broadcastMany = async (first: number, count: number) => {
    const positions: Array<string | undefined> = []
    for (let n = first; n < first + count; n += 100) {
      positions.push(...await Promise.all(Array.from({ length: 100 }, (_, i) => broadcast(n + i))))
    }
    return positions
  }
  const follow = async (since = '') => {
    const client = await connect(t, `${url}/?since=${since}`)
    return Object.assign(client, { joined: await client.nextJson<Joined>() })
  }
  const clearHistory = () => app.websock.clearHistory(room)
  return { broadcast, broadcastMany, follow, clearHistory, problems }
}

async function startRedisWithAcl (t: Test) {
  const { port } = await startRedis(t)
  const admin = await connectAdmin(t, port)
  await admin.ask('ACL', 'SETUSER', 'app', 'on', '>secret', 'resetchannels', ...ACL_OF_0_4_0)
  const createEngine: CreateEngine = (release) =>
    release.redisEngine(createClient({ url: `redis://app:secret@127.0.0.1:${port}` }))
  return { admin, createEngine }
}

async function startSqlite (t: Test) {
  const folder = createFolder(t)
  const [Database] = DATABASES.values()
  const createEngine: CreateEngine = (release) => release.localEngine(folder, { Database })
  return { createEngine }
}

for (const { name, skip, start } of [
  { name: 'Redis', skip: skipWithout('redis-server'), start: startRedisWithAcl },
  { name: 'SQLite', skip: skipWithoutLocalLog, start: startSqlite }
]) {
  for (const { direction, from, to } of DEPLOYS) {
    void t.test(`${name}, ${direction}: positions and messages carry over`, { skip }, async (t) => {
      const { createEngine } = await start(t)
      const before = await startNode(t, from, createEngine)
      const since = await before.broadcast(1)
      await before.broadcast(2)
      const after = await startNode(t, to, createEngine)
      const clients = [await before.follow(since), await after.follow(since)]
      await after.broadcast(3)
      await before.broadcast(4)
      for (const client of clients) t.strictSame(await readNumbers(client, 3), [2, 3, 4])
      t.strictSame([...before.problems, ...after.problems], [])
    })

    void t.test(`${name}, ${direction}: the newest 1,000 ids carry over`, { skip }, async (t) => {
      const { createEngine } = await start(t)
      const positions = await (await startNode(t, from, createEngine)).broadcastMany(0, 5_000)
      const after = await startNode(t, to, createEngine)
      t.strictSame(await after.broadcastMany(4_000, 1_000), positions.slice(4_000))
    })
  }

  void t.test(`${name}: ids of 0.4.0 stay known after many new ones`, { skip }, async (t) => {
    const { createEngine } = await start(t)
    const positions = await (await startNode(t, V0_4, createEngine)).broadcastMany(0, 100)
    const node = await startNode(t, NEW, createEngine)
    await node.broadcastMany(100, 6_000)
    t.strictSame(await node.broadcastMany(0, 100), positions)
  })

  for (const [version, release] of RELEASED) {
    void t.test(`${name}: clearHistory reaches the cache of ${version}`, { skip }, async (t) => {
      const { createEngine } = await start(t)
      const old = await startNode(t, release, createEngine)
      const node = await startNode(t, NEW, createEngine)
      const follower = await old.follow()
      await old.broadcast(1)
      await readNumbers(follower, 1)

      await node.clearHistory()

      t.equal((await follower.closed).code, 1012)
      await old.broadcast(1)
      await old.broadcast(2)
      const again = await old.follow(follower.joined.position)
      t.equal(again.joined.recovered, false)
      t.strictSame(await readNumbers(again, 1), [2], 'a retry does not restore the message')
    })
  }
}

void t.test('Redis: a 0.4.0 node does not delete a log that was relinked', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const { admin, createEngine } = await startRedisWithAcl(t)
  const oldEngine = createEngine(V0_4)
  const newEngine = createEngine(NEW)
  const old = await startNode(t, V0_4, () => oldEngine)
  await startNode(t, NEW, () => newEngine)
  const follower = await old.follow()
  await old.broadcast(1)
  const restore = await snapshotRedis(admin)
  const lostId = String(await old.broadcast(2)).split('.')[1] as string
  await restore()

  await (newEngine.log as Required<Websock.EngineLog>).relink('k:room', lostId)

  await until(() => follower.socket.readyState === follower.socket.CLOSED, 'the follower is closed')
  await (oldEngine.log as Websock.EngineLog).lost('k:room', lostId)
  await old.broadcast(3)
  t.strictSame(await readNumbers(await old.follow(), 2), [1, 3])
})
