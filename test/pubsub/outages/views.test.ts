import { PRESENCE } from '../../../src/server/pubsub/broker/envelope.ts'
import { clusterTest } from '../memory-cluster.ts'
import type { PlainClient } from '../pages.ts'
import { expectOutageSurvived } from './restaurant.ts'

const REJOIN = { $to: '' }

function marksOf ({ frames }: PlainClient): unknown[] {
  return frames.filter(({ stale }) => stale !== undefined)
}

clusterTest('writes continue and views are honest in an outage of 40 s', { log: true },
  async (t, cluster) => {
    const links = [cluster.createLink(), cluster.createLink()] as const
    await expectOutageSurvived(t, {
      engines: [links[0].engine, links[1].engine],
      begin () { for (const link of links) link.disconnect() },
      end () { for (const link of links) link.reconnect() },
      newPageAtMs: 1_000,
      pass: (ms) => cluster.pass(ms)
    })
  })

for (const path of ['watch', 'tail'] as const) {
  clusterTest(`${path} is marked as stale once, and ends after the outage`, { log: true },
    async (t, cluster) => {
      const { reader } = await cluster.startTwo()
      const client = await cluster.call(reader, path, 'price')
      reader.link.disconnect()
      await cluster.pass(4_999)
      t.strictSame(marksOf(client), [])
      await cluster.pass(1_101)
      const mark = { $to: 1, topics: client.frames[0].topics, stale: true }
      t.strictSame(marksOf(client), [mark])
      await cluster.settle()
      t.strictSame(client.frames.slice(1), [mark])

      reader.link.reconnect()
      await cluster.flush()
      t.equal(client.error.statusCode, 503)
    })
}

clusterTest('a stale join receives the broadcasts of its own node', {}, async (t, cluster) => {
  const { reader } = await cluster.startTwo()
  const client = await cluster.call(reader, 'watch', 'price')
  reader.link.disconnect()
  await cluster.settle()
  cluster.shop.raisePrice(reader)
  await cluster.flush()
  t.strictSame(client.frames.at(-1).$message, { price: 1 })
})

clusterTest('a join is stale if only the announcements of losses are missing', {},
  async (t, cluster) => {
    const { reader } = await cluster.startTwo()
    const client = await cluster.call(reader, 'watch', 'price')
    await reader.link.forbid(PRESENCE)
    await cluster.pass(6_100)
    t.equal(marksOf(client).length, 1)
  })

clusterTest('only a connection whose join has failed is told that the broker is back, once',
  { log: true }, async (t, cluster) => {
    const { reader } = await cluster.startTwo()
    const stream = await cluster.call(reader, 'download', 'ann')
    const revoked = await cluster.call(reader, 'hold', 'ann')
    reader.link.disconnect()
    await cluster.pass(6_000)
    const rejected = await cluster.call(reader, 'tail', 'room')
    rejected.send({ $call: 'watch', kind: 'join', ref: 2, input: 'price' })
    await cluster.flush()
    const listInvitations = (): unknown[] =>
      [stream, revoked, rejected].map(({ frames }) => frames.filter(({ $to }) => $to === ''))
    t.strictSame(listInvitations(), [[], [], []])

    for (let outage = 0; outage < 2; outage++) {
      reader.link.reconnect()
      await cluster.flush()
      t.strictSame(listInvitations(), [[], [REJOIN], [REJOIN]])
      reader.link.disconnect()
    }
  })
