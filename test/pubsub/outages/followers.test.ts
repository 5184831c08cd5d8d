import { clusterTest, type MemoryCluster } from '../memory-cluster.ts'
import { kept, MISSED, startNode, type ShopNode } from '../shop.ts'

const ROOM = { follow: 'room' }

/** Opens one follower of each kind. */
async function follow (cluster: MemoryCluster, node: ShopNode) {
  const plain = await cluster.open(node, 'plain', ROOM)
  const reloading = await cluster.open(node, 'reloading', ROOM)
  const ignoring = await cluster.open(node, 'ignoring', ROOM)
  const join = await cluster.call(node, 'tail', 'room')
  const describe = () => ({
    plain: { ends: plain.ends, prices: plain.prices },
    reloading: { ends: reloading.ends, prices: reloading.prices },
    ignoring: { ends: ignoring.ends, prices: ignoring.prices }
  })
  return { join, describe }
}

const RELOADED = {
  plain: { ends: [MISSED], prices: [0, 1] },
  reloading: { ends: [], prices: [0, 1] },
  ignoring: { ends: [], prices: [0] }
}

function undisturbed (...prices: number[]): object {
  const each = { ends: [], prices }
  return { plain: each, reloading: each, ignoring: each }
}

for (const where of ['reader', 'writer'] as const) {
  clusterTest(`without history, an outage of the ${where} is a gap for followers`, {},
    async (t, cluster) => {
      const nodes = await cluster.startTwo()
      const { join, describe } = await follow(cluster, nodes.reader)
      nodes[where].link.disconnect()
      void nodes.writer.websock.broadcast(kept('room'), { price: ++cluster.shop.price })
      await cluster.pass(1_000)
      nodes[where].link.reconnect()
      await cluster.settle()
      t.strictSame(describe(), RELOADED)
      t.equal(join.error?.statusCode, 503)
    })
}

for (const [what, cut, ms] of [
  ['the writer', ['writer'], 1_000],
  ['both nodes', ['reader', 'writer'], 1_000],
  ['the reader that outlasts the wait for it', ['reader'], 17_000]
] as const) {
  clusterTest(`with history, a revocation lost in an outage of ${what} is a gap`,
    { log: true }, async (t, cluster) => {
      const nodes = await cluster.startTwo()
      const { join, describe } = await follow(cluster, nodes.reader)
      for (const where of cut) nodes[where].link.disconnect()
      await cluster.pass(ms)
      cluster.shop.price++
      void nodes.writer.websock.revoke('room')
      await cluster.pass(100)
      for (const where of cut) nodes[where].link.reconnect()
      await cluster.settle()
      t.strictSame(describe(), RELOADED)
      t.equal(join.error?.statusCode, 503)
    })
}

clusterTest('a revocation with 503 makes a follower follow again', { log: true },
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const page = await cluster.open(reader, 'ignoring', ROOM)
    await cluster.finish(writer.websock.revoke('room', { statusCode: 503 }))
    await cluster.settle()
    await cluster.finish(writer.websock.broadcast(kept('room'), { price: 7 }))
    await cluster.settle()
    t.strictSame([page.ends, page.price], [[MISSED], 7])
  })

clusterTest('with history, a short outage is only replayed', { log: true },
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const { describe } = await follow(cluster, reader)
    await cluster.pass(2_000)
    reader.link.disconnect()
    await cluster.finish(writer.websock.broadcast(kept('room'), { price: 7 }))
    await cluster.pass(1_000)
    reader.link.reconnect()
    await cluster.settle()
    t.strictSame(describe(), undisturbed(0, 7))
  })

clusterTest('the loss of another topic is no gap for followers', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const { join, describe } = await follow(cluster, reader)
  writer.link.disconnect()
  void writer.websock.broadcast(kept('hall'), { price: 1 })
  writer.link.reconnect()
  await cluster.settle()
  t.strictSame([describe(), join.error], [undisturbed(0), undefined])
})

const SETUPS = {
  'without an engine': { log: false, hasEngine: false },
  'on two nodes with history': { log: true, hasEngine: true },
  'on two nodes without history': { log: false, hasEngine: true }
}

for (const [title, { log, hasEngine }] of Object.entries(SETUPS)) {
  for (const given of ['room', kept('room')]) {
    const what = typeof given === 'string' ? 'the name of a kept topic' : 'a kept topic'
    clusterTest(`revoking ${what} removes its followers ${title}`, { log }, async (t, cluster) => {
      const nodes: ShopNode[] =
        hasEngine ? Object.values(await cluster.startTwo()) : [await startNode(t, cluster.shop)]
      const { websock } = nodes[0]!
      const followers = []
      for (const node of nodes) followers.push(await follow(cluster, node))
      const elsewhere = await cluster.open(nodes.at(-1)!, 'plain', { follow: 'hall' })
      await cluster.finish(websock.broadcast(kept('room'), { price: 1 }))
      const reason = { code: 'REMOVED', message: 'Removed', data: { by: 'bob' } }
      await cluster.finish(websock.revoke(given, reason))
      for (const name of ['room', 'hall']) {
        await cluster.finish(websock.broadcast(kept(name), { price: 2 }))
      }
      await cluster.settle()

      for (const { join, describe } of followers) {
        t.strictSame(describe(), undisturbed(0, 1))
        const frames = join.frames.slice(1).map(({ $message, error }) => $message ?? error)
        t.strictSame(frames, [{ price: 1 }, { statusCode: 403, ...reason }])
      }
      t.strictSame(elsewhere.prices, [0, 2])
      elsewhere.close()
      await cluster.flush()
      for (const { websock, logs } of nodes) {
        t.equal(websock.stats().kept.followers, 0)
        t.strictSame(logs.filter(({ msg }) => !msg.startsWith('the engine has no log')), [])
      }
    })
  }
}

clusterTest('revoke reaches ws.follow on a node without a join of the topic', { log: true },
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const page = await cluster.open(reader, 'plain', ROOM)
    await cluster.finish(writer.websock.revoke('room'))
    await cluster.finish(writer.websock.broadcast(kept('room'), { price: 1 }))
    t.strictSame([page.prices, page.ends], [[0], []])

    await cluster.finish(cluster.shop.connections[0]!.follow(kept('room')))
    await cluster.finish(writer.websock.broadcast(kept('room'), { price: 2 }))
    await cluster.settle()
    t.strictSame(page.prices, [0, 2], 'the connection can follow it again')
  })
