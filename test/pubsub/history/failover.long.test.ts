import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { WebSocket } from 'ws'
import { connect } from '../../../src/client/index.ts'
import { topic, typed } from '../../../src/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { startRedis, type Broker } from '../../helpers/brokers.ts'
import { connectAdmin } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy, type Proxy } from '../../helpers/proxy.ts'
import type { Rooms } from '../../helpers/pubsub/kept-nodes.ts'
import { startRedisRooms, type Joined, type Said } from '../../helpers/pubsub/kept-rooms.ts'
import { addUntyped, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

// Several nodes broadcast while Redis fails over, repeatedly, to a replica that lags. This checks
// the result that reconnecting clients see.

const LAG_MS = 100
const FAILOVERS = 3
const BROADCAST_INTERVAL_MS = 5
const MAX_MESSAGES = 65_536
const feed = topic<{ Message: Said }>('feed', { keep: { messages: MAX_MESSAGES, ms: 600_000 } })

/** Starts a replica that receives the master's data LAG_MS late. */
async function startLaggingReplica (t: Teardown, master: Broker) {
  const replica = await startRedis(t)
  const masterAdmin = await connectAdmin(t, master.port)
  const admin = await connectAdmin(t, replica.port)
  const link = await startProxy(t, master.port)
  await masterAdmin.ask('CONFIG', 'SET', 'repl-diskless-sync-delay', '0')
  await admin.ask('REPLICAOF', '127.0.0.1', `${link.port}`)
  await masterAdmin.ask('SET', 'probe', '1')
  await until(async () => await masterAdmin.ask('WAIT', '1', '100') === 1, 'the initial sync')
  link.delayMs = LAG_MS
  const promote = async (): Promise<void> => {
    link.disconnect()
    await admin.ask('REPLICAOF', 'NO', 'ONE')
  }
  return { replica, promote }
}

async function startNode (t: Teardown, redisPort: number) {
  const address = await startProxy(t, redisPort)
  const options = { drain: { batchIntervalMs: 10 } }
  const node = await startRedisRooms(t, address.port, options, (app) => addUntyped(app, {
    '/feed': {
      schema: { websocket: { send: typed() } },
      websocketHandler: {
        async init ({ query }, ws) {
          const followed = await ws.follow(feed, query.since, { last: MAX_MESSAGES })
          return ws.push({ event: 'joined', ...followed })
        }
      }
    }
  }))
  const broadcast = (n: number) => node.app.websock.broadcast(feed, { event: 'said', n }, { id: n })
  return { ...node, address, broadcast }
}

/** A client that shows the topic, and starts again whenever it gets `recovered: false`. */
class Viewer {
  view: number[] = []
  resets = 0
  readonly everReceived = new Set<number>()

  constructor (t: Teardown, node: Rooms) {
    const url = ({ position = '' }): string => node.url(`/feed?since=${position}`)
    const client = connect<{ send: never, receive: Said | Joined }>(url, {
      WebSocket: WebSocket as never,
      firstWaitMs: 20,
      maxWaitMs: 200,
      onMessage: (message) => this.#onMessage(message)
    })
    t.teardown(() => client.close())
  }

  #onMessage (message: Said | Joined): void {
    if (message.event === 'said') {
      this.view.push(message.n)
      this.everReceived.add(message.n)
    } else if (!message.recovered) {
      this.view = []
      this.resets++
    }
  }
}

function moveTo (replica: Broker, address: Proxy): void {
  address.targetPort = replica.port
  address.cut()
}

void t.test('after failovers to lagging replicas, all clients converge on a complete history', {
  skip: skipWithout('redis-server'), timeout: 180_000
}, async (t) => {
  let master = await startRedis(t)
  const first = await startNode(t, master.port)
  const second = await startNode(t, master.port)
  const withoutFollowers = await startNode(t, master.port)
  const nodes = [withoutFollowers, first, second]
  const viewers = [new Viewer(t, first), new Viewer(t, second)]
  const untilFlushed = () =>
    until(() => nodes.every(({ app }) => app.websock.stats().kept.held === 0), 'the flush')
  /** Broadcasts a marker, and returns the views once all end with it. */
  const readViews = async (marker: number): Promise<number[][]> => {
    await untilFlushed()
    await first.broadcast(marker)
    await until(() => viewers.every(({ view }) => view.at(-1) === marker), 'the marker')
    return viewers.map(({ view }) => view.filter((n) => n >= 0))
  }
  let count = 0

  for (const round of countUp(FAILOVERS)) {
    const { replica, promote } = await startLaggingReplica(t, master)
    const resetsBefore = viewers.map(({ resets }) => resets)
    const sentToNewMaster: number[] = []
    const movedNodes = new Set<unknown>()
    const traffic = setInterval(() => {
      for (const node of nodes) {
        if (movedNodes.has(node)) sentToNewMaster.push(count)
        void node.broadcast(count++)
      }
    }, BROADCAST_INTERVAL_MS)
    t.teardown(() => clearInterval(traffic))
    await delay(5 * LAG_MS)

    // The nodes move one by one, so both masters accept writes for a while. The first to arrive
    // has no followers and may not have seen the loss.
    await promote()
    // The old master acknowledges this, so it is lost however slow the traffic is.
    await second.broadcast(count++)
    for (const node of nodes) {
      moveTo(replica, node.address)
      movedNodes.add(node)
      await delay(3 * LAG_MS)
    }
    await master.kill()
    master = replica
    await delay(5 * LAG_MS)
    clearInterval(traffic)

    const [view = [], otherView] = await readViews(-2 * round - 1)
    const stored = new Set(view)
    t.comment(`failover ${round + 1}: ${count} messages, ${count - stored.size} not replicated`)
    t.ok(stored.size < count, 'Redis has lost messages')
    t.ok(viewers.every(({ resets }, n) => resets > (resetsBefore[n] ?? 0)), 'clients are notified')
    t.strictSame(sentToNewMaster.filter((n) => !stored.has(n)), [], 'later messages survive')
    t.equal(view.length, stored.size, 'no message is shown twice')
    t.strictSame(otherView, view, 'all clients show the same')
    const reachedNobody = countUp(count)
      .filter((n) => viewers.every(({ everReceived }) => !everReceived.has(n)))
    t.strictSame(reachedNobody, [], 'every message has reached a client')

    // An id is known only if its message is stored, so retries fill exactly the gap.
    await Promise.all(countUp(count).map((n) => second.broadcast(n)))
    const [afterRetries = []] = await readViews(-2 * round - 2)
    t.strictSame(afterRetries.toSorted((a, b) => a - b), countUp(count))
  }
  t.strictSame(nodes.map(({ app }) => app.websock.stats().kept.lost), [0, 0, 0])
})
