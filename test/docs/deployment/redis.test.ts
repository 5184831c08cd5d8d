// Runs the close hooks, the ACL and the cluster example of the page "Redis".
import { Redis } from 'ioredis'
import { createClient, createCluster } from 'redis'
import t, { type Test } from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import websock from '../../../src/index.ts'
import { createRedis, startRedis, type Broker } from '../../helpers/brokers.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { connectAdmin, REDIS_CLIENTS } from '../../helpers/brokers/redis-clients.ts'
import { startClusterNode } from '../../helpers/brokers/redis-cluster.ts'
import { addressOf, startSentinel } from '../../helpers/brokers/redis-sentinel.ts'
import { SENTINEL_CLIENTS } from '../../helpers/brokers/redis-topologies.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { findCodeBlock, readPage } from '../../helpers/manual/pages.ts'
import { runBlock } from '../../helpers/manual/run-block.ts'
import { LONG } from '../../helpers/scale.ts'
import { buildApp } from '../../helpers/server.ts'
import { turns, until } from '../../helpers/until.ts'
import { startWithCloseHook } from './close-hook.ts'

/** What the tests use of either package's clients. */
interface Client {
  readonly isOpen?: boolean
  readonly status?: string
  connect (): Promise<unknown>
  set (key: string, value: string): Promise<unknown>
}

const PAGE = 'docs/deployment/redis.md'
const skip = skipWithout('redis-server')

const clients = new Map<string, (t: Test, redis: Broker) => Promise<unknown>>()
for (const { name, create } of REDIS_CLIENTS) {
  if (LONG || name.endsWith('6')) clients.set(name, async (_t, { port }) => create(port))
}
for (const [name, create] of Object.entries(SENTINEL_CLIENTS)) {
  if (LONG) clients.set(name, async (t, redis) => create([(await startSentinel(t, redis)).port]))
}

for (const [name, create] of clients) {
  void t.test(`the close hook for ${name}`, { skip }, async (t) => {
    async function start (t: Test) {
      const redis = await startRedis(t)
      const client = await create(t, redis) as Client
      return { redis, client, ...await startWithHook(t, client) }
    }

    await t.test('waits for a pending write, and not for its deadline', async (t) => {
      const { app, redis, client, waiting } = await start(t)
      await client.connect()
      await redis.freeze()
      const events: unknown[] = []
      const written = client.set('key', 'value').then((reply) => events.push(reply))
      const closed = app.close().then(() => events.push('closed'))
      await waiting
      await turns()
      redis.thaw()
      await Promise.all([written, closed])
      t.strictSame(events, ['OK', 'closed'])
      await until(() => client.isOpen === false || client.status === 'end')
    })

    for (const [state, fail] of [['stopped', 'kill'], ['frozen', 'freeze']] as const) {
      await t.test(`ends with a pending write while Redis is ${state}`, async (t) => {
        const { app, redis, client, expire } = await start(t)
        await client.connect()
        await redis[fail]()
        // A client may never settle a command that is queued when it is disconnected.
        client.set('key', 'value').catch((error) => app.log.warn(error))
        expire()
        await t.resolves(app.close())
      })
    }

    await t.test('accepts a client that was never connected', async (t) => {
      const { app } = await start(t)
      await t.resolves(app.close())
    })
  })
}

void t.test('the close hook accepts a client that gives up while it waits', { skip }, async (t) => {
  const redis = await startRedis(t)
  const client = createClient({ socket: { ...addressOf(redis), reconnectStrategy: false } })
  const { app, waiting } = await startWithHook(t, client)
  await client.connect()
  await redis.freeze()
  const closed = app.close()
  await waiting
  await redis.kill()
  await t.resolves(closed)
})

void t.test('the ACL is sufficient for pub/sub with a database number', { skip }, async (t) => {
  const { port } = await startRedis(t)
  const admin = await connectAdmin(t, port)
  const rules = ['Pub/sub', 'A database number other than 0']
    .flatMap((feature) => lastCellOf(feature).split(', '))
    .map((command) => `+${command}`)
  await admin.ask('ACL', 'SETUSER', 'app', 'on', '>secret', '&websock:*', ...rules)
  const url = `redis://app:secret@127.0.0.1:${port}/3`
  for (const client of [createClient({ url }), new Redis(url, { lazyConnect: true })]) {
    const node = await startEngine(t, redisEngine(client))
    await node.subscribe('topic')
    await node.publish('topic', 1)
    await node.receives(1)
    t.strictSame([node.turns, node.warnings], [['up'], []])
  }
})

void t.test('engines that differ in `sharded` exchange nothing, silently', { skip }, async (t) => {
  const client = createClient({ socket: addressOf(await startRedis(t)) })
  const nodes = await Promise.all(
    [false, true].map((sharded) => startEngine(t, redisEngine(client, { sharded })))
  )
  for (const node of nodes) await node.subscribe('topic')
  for (const number of [1, 2]) {
    for (const node of nodes) await node.publish('topic', number)
  }
  for (const node of nodes) {
    await node.receives(2)
    t.strictSame([node.numbers, node.warnings], [[1, 2], []], 'only its own publications')
  }
})

if (LONG) {
  void t.test('the cluster example is sharded, and skips a dead server', { skip }, async (t) => {
    const { port, admin } = await startClusterNode(t)
    await admin.ask('CONFIG', 'SET', 'cluster-announce-ip', '127.0.0.1')
    await admin.ask('CLUSTER', 'ADDSLOTSRANGE', '0', '16383')
    const readInfo = () => admin.ask<string>('CLUSTER', 'INFO')
    await admin.until(readInfo, (info) => info.includes('cluster_state:ok'), 30_000)
    const dead = await createRedis(t)
    const { app } = buildApp(t)
    await runBlock('deployment/redis', 'rootNodes', {
      app,
      websock,
      redisEngine,
      createCluster: ({ rootNodes }: { rootNodes: unknown[] }) => createCluster({
        rootNodes: rootNodes.map((_, i) => ({ url: `redis://127.0.0.1:${i ? port : dead.port}` }))
      })
    })
    await app.ready()
    t.equal(await app.websock.engineReady(), true)
    t.strictSame(await admin.ask('PUBSUB', 'CHANNELS'), [])
    t.not((await admin.ask<string[]>('PUBSUB', 'SHARDCHANNELS')).length, 0)
  })
}

function startWithHook (t: Test, client: object) {
  const block = findCodeBlock(PAGE, 'status' in client ? 'new Redis()' : 'createClient()')
  return startWithCloseHook(t, block.replace(/^const client = .*/m, ''), { client })
}

function lastCellOf (firstCell: string): string {
  const row = readPage(PAGE).split('\n').find((line) => line.startsWith(`| ${firstCell} |`))
  if (row === undefined) throw new Error(`${PAGE} has no row for ${firstCell}`)
  return row.split('|').at(-2)!.trim()
}
