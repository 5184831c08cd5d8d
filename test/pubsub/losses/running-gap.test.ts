// What happens to a connection while its `handleGap` is loading.
import type { WebsockOptions } from '../../../src/index.ts'
import { simulateRemoteCrash } from '../../../src/testing/index.ts'
import type { Context } from '../../helpers/client/site.ts'
import { gate } from '../../helpers/until.ts'
import { clusterTest, type MemoryCluster } from '../memory-cluster.ts'
import { kept, type ShopNode } from '../shop.ts'
import { PRICE } from './crashes.ts'

type Action = (ws: Context, node: ShopNode) => unknown

/** Returns once `handleGap` has read the price 0. It sends that after `finish`. */
async function beginReload (cluster: MemoryCluster, options: WebsockOptions = {}) {
  const node = await cluster.add(options)
  const client = await cluster.openPlain(node, 'reloading', PRICE)
  const loaded = gate()
  let afterLoad = (): unknown => undefined
  let hasBegun = false
  cluster.shop.afterReload = async () => {
    hasBegun = true
    await loaded.opened
    afterLoad()
  }
  const reloaded = simulateRemoteCrash(node.app)
  await cluster.until(() => hasBegun)

  async function finish (then = afterLoad): Promise<void> {
    afterLoad = then
    loaded.open()
    await cluster.pass(1_000)
    await reloaded
  }

  const prices = (): number[] => client.frames.slice(1).map(({ price }) => price)
  return { client, finish, node, prices, ws: cluster.shop.connections[0]! }
}

const ENDINGS: Record<string, [Action, number[]]> = {
  revoke: [(_ws, { websock }) => websock.revoke('price'), [1, 0]],
  'ws.unsubscribe': [(ws) => ws.unsubscribe('price'), [1, 0]],
  'ws.close': [(ws) => ws.close(), [1]],
  'ws.stop': [(ws) => ws.stop(), [1]],
  'ref.close': [(ws) => { void ws.ref.close() }, [1]]
}

for (const [name, [end, expected]] of Object.entries(ENDINGS)) {
  clusterTest(`a broadcast that precedes ${name} arrives`, {}, async (t, cluster) => {
    const { finish, node, prices, ws } = await beginReload(cluster)
    cluster.shop.raisePrice(node)
    const ended = end(ws, node)
    await cluster.pass(100)
    await ended
    await finish()
    t.strictSame(prices(), expected)
  })
}

clusterTest('an info that precedes ws.unsubscribe is handled', {}, async (t, cluster) => {
  const { finish, node, ws } = await beginReload(cluster)
  node.websock.publish('price', 'removed')
  ws.unsubscribe('price')
  await finish()
  t.strictSame(cluster.shop.events, ['handleInfo'])
})

for (const slowPeer of ['close', 'drop'] as const) {
  clusterTest(`a busy topic loses nothing with slowPeer: ${slowPeer}`, {}, async (t, cluster) => {
    const options = { maxBufferedBytes: 1_024, slowPeer }
    const { client, finish, node, prices } = await beginReload(cluster, options)
    const sent = Array.from({ length: 300 }, (_, index) => index + 1)
    for (const price of sent) {
      node.websock.broadcast('price', { price })
      await cluster.flush()
    }
    await finish()
    t.strictSame([prices(), client.end], [[...sent, 0], undefined])
  })
}

const CHANGES: Record<string, Action> = {
  subscribed: (ws) => ws.subscribe('secret'),
  unsubscribed: (ws) => ws.unsubscribe('price'),
  followed: (ws) => ws.follow(kept('secret'))
}

for (const [name, change] of Object.entries(CHANGES)) {
  clusterTest(`a failure closes if the callback has ${name}`, { log: true }, async (t, cluster) => {
    const { client, finish, node, prices, ws } = await beginReload(cluster)
    const changed = change(ws, node)
    await cluster.pass(100)
    await changed
    node.websock.broadcast('secret', { price: 1 })
    await finish(() => { throw new Error('the database is unavailable') })
    t.match(client.end, /^1011/)
    t.strictSame(prices(), [])
  })
}

clusterTest('a failure that has changed no topic costs no broadcast', {}, async (t, cluster) => {
  const { client, finish, node, prices, ws } = await beginReload(cluster)
  ws.subscribe('price')
  cluster.shop.raisePrice(node)
  await finish(() => { throw new Error('the database is unavailable') })
  t.strictSame([prices(), client.end], [[1], undefined])
})
