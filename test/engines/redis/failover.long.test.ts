import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from 'redis'
import t, { type Test } from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { topic } from '../../../src/index.ts'
import { startRedis } from '../../helpers/brokers.ts'
import { connectAdmin } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'
import {
  join, send, startRooms, type RoomMessage, type Said
} from '../../helpers/pubsub/kept-rooms.ts'
import { until } from '../../helpers/until.ts'

const LAG_MS = 100
const NODES = 3
const MAX_MESSAGES = 65_536
const feed = topic<{ Message: Said }>('feed', { keep: { messages: MAX_MESSAGES, ms: 600_000 } })

/** A master behind a proxy, and a replica that receives its data LAG_MS late. */
async function startLaggingPair (t: Test) {
  const [master, replica] = [await startRedis(t), await startRedis(t)]
  const masterAdmin = await connectAdmin(t, master.port)
  const replicaAdmin = await connectAdmin(t, replica.port)
  await masterAdmin.ask('CONFIG', 'SET', 'repl-diskless-sync-delay', '0')
  const replication = await startProxy(t, master.port)
  await replicaAdmin.ask('REPLICAOF', '127.0.0.1', `${replication.port}`)
  /** Resolves when the replica has everything that the master has stored so far. */
  const untilReplicated = async (): Promise<void> => {
    await masterAdmin.ask('INCR', 'probe')
    await until(async () => await masterAdmin.ask('WAIT', '1', '100') === 1, 'the replication')
  }
  await untilReplicated()
  replication.delayMs = LAG_MS
  const address = await startProxy(t, master.port)
  return {
    port: address.port,
    untilReplicated,
    stopReplicating: () => replication.blackHole(),
    async crash (): Promise<void> {
      replication.disconnect()
      await master.kill()
    },
    async promote (): Promise<void> {
      await replicaAdmin.ask('REPLICAOF', 'NO', 'ONE')
      address.targetPort = replica.port
    }
  }
}

async function startNode (t: Test, port: number) {
  const client = createClient({ url: `redis://127.0.0.1:${port}` })
  const node = await startRooms(t, { engine: redisEngine(client) }, (app) => {
    app.get('/feed', {
      schema: { websocket: { send } },
      websocketHandler: {
        async init (_args, ws) {
          const followed = await ws.follow(feed, undefined, { last: MAX_MESSAGES })
          return ws.push({ event: 'joined', ...followed })
        }
      }
    })
  })
  await node.app.websock.engineReady()
  const broadcast = (n: number) =>
    node.app.websock.broadcast(feed, { event: 'said', n }, { id: `${n}` })
  return { ...node, broadcast }
}

type Node = Awaited<ReturnType<typeof startNode>>

/** Returns the numbers in the history, in order. `end` marks its end, and must be a new number. */
async function readHistory (t: Test, node: Node, end: number): Promise<number[]> {
  await node.broadcast(end)
  const client = await join(t, node, '/feed')
  const numbers: number[] = []
  for (;;) {
    const { n } = await client.nextJson<RoomMessage>()
    if (n === end) return numbers
    numbers.push(n)
  }
}

void t.test('a failover to a lagging replica loses only what was not replicated', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const redis = await startLaggingPair(t)
  const nodes = await Promise.all(Array.from({ length: NODES }, () => startNode(t, redis.port)))
  const first = nodes[0] as Node
  const follower = await join(t, first, '/feed')
  let count = 0
  await Promise.all(nodes.map((node) => node.broadcast(count++)))
  await redis.untilReplicated()
  const traffic = setInterval(() => {
    for (const node of nodes) void node.broadcast(count++)
  }, 2)
  t.teardown(() => clearInterval(traffic))

  await delay(10 * LAG_MS)
  // The lag alone loses nothing if this process happens to stall for longer than LAG_MS.
  redis.stopReplicating()
  await Promise.all(nodes.map((node) => node.broadcast(count++)))
  await redis.crash()
  const countAtCrash = count
  await delay(5 * LAG_MS)
  await redis.promote()
  t.equal((await follower.closed).code, 1012, 'followers are notified of the loss')
  await delay(10 * LAG_MS)
  clearInterval(traffic)
  await until(() => nodes.every(({ app }) => app.websock.stats().kept.held === 0), 'the flush')

  const all = [...Array(count).keys()]
  const history = await readHistory(t, first, -1)
  const stored = new Set(history)
  const missing = all.filter((n) => !stored.has(n))
  t.comment(`${count} messages, ${missing.length} not replicated`)
  t.ok(missing.length > 0, 'the replica has lost messages')
  t.ok(stored.has(0), 'replicated messages survive')
  t.strictSame(missing.filter((n) => n >= countAtCrash), [], 'later messages survive')
  t.equal(history.length, stored.size, 'no message is stored twice')
  for (const index of nodes.keys()) {
    const own = history.filter((n) => n % NODES === index)
    t.strictSame(own, own.toSorted((a, b) => a - b), `node ${index} keeps its order`)
  }

  await Promise.all(all.map((n) => first.broadcast(n)))
  await until(() => first.app.websock.stats().kept.held === 0, 'the retries')
  const afterRetries = await readHistory(t, first, -2)
  t.strictSame(afterRetries.toSorted((a, b) => a - b), [-1, ...all], 'retries fill only the gap')
})
