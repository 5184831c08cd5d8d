import { PRESENCE } from '../../../src/server/pubsub/broker/envelope.ts'
import { gate } from '../../helpers/until.ts'
import { clusterTest } from '../memory-cluster.ts'
import { BROKER_AWAY, MISSED } from '../shop.ts'

const ANN = { revokeOn: 'ann' }

clusterTest('after 5 s without the broker, only what has revokeOn ends', { log: true },
  async (t, cluster) => {
    const { reader } = await cluster.startTwo()
    const guarded = await cluster.openPlain(reader, 'ignoring', ANN)
    const guardedCalls = [
      await cluster.call(reader, 'hold', 'ann'), await cluster.call(reader, 'download', 'ann')
    ]
    const others = [
      await cluster.openPlain(reader, 'plain', { subscribe: 'ann' }),
      await cluster.openPlain(reader, 'plain', { follow: 'room' }),
      await cluster.call(reader, 'watch', 'ann'),
      await cluster.call(reader, 'tail', 'room')
    ]
    const listEnds = (): unknown[] =>
      [guarded.end, ...guardedCalls.map(({ error }) => error?.statusCode)]
    reader.link.disconnect()
    await cluster.pass(4_999)
    t.strictSame(listEnds(), [undefined, undefined, undefined])
    await cluster.pass(1_001)
    t.strictSame(listEnds(), [BROKER_AWAY, 503, 503])
    t.strictSame(cluster.shop.events, ['handleDrain', 'terminate shutdown'])

    await cluster.settle()
    for (const { isOpen, error } of others) t.strictSame([isOpen, error], [true, undefined])
    for (const { isOpen } of guardedCalls) t.ok(isOpen, 'the connection of a call stays open')
  })

clusterTest('an outage counts from its start, however long the node has run', {},
  async (t, cluster) => {
    const { reader } = await cluster.startTwo()
    const ann = await cluster.openPlain(reader, 'plain', ANN)
    await cluster.settle()
    reader.link.disconnect()
    await cluster.pass(1_000)
    t.equal(ann.end, undefined)
  })

clusterTest('a node that cannot subscribe to revocations fails closed', {}, async (t, cluster) => {
  const { reader } = await cluster.startTwo()
  const ann = await cluster.openPlain(reader, 'plain', ANN)
  await reader.link.forbid(PRESENCE)
  await cluster.pass(4_999)
  t.equal(ann.end, undefined)
  await cluster.pass(1_001)
  t.equal(ann.end, BROKER_AWAY)
})

clusterTest('short outages do not add up', {}, async (t, cluster) => {
  const { reader } = await cluster.startTwo()
  const ann = await cluster.open(reader, 'plain', ANN)
  for (let outage = 0; outage < 2; outage++) {
    reader.link.disconnect()
    await cluster.pass(4_000)
    reader.link.reconnect()
    await cluster.pass(100)
  }
  t.strictSame(ann.ends, [MISSED, MISSED])
})

clusterTest('the close is graceful, and the client loses no message', {}, async (t, cluster) => {
  const { reader } = await cluster.startTwo()
  const ann = await cluster.open(reader, 'plain', ANN)
  reader.link.disconnect()
  await cluster.pass(4_900)
  const { opened, open: finishJob } = gate()
  cluster.shop.work = () => opened
  ann.send(1, 2)
  await cluster.pass(1_100)
  ann.send(3)
  t.strictSame(ann.ends, [], 'it waits for the running callback')
  finishJob()
  await cluster.pass(3_000)
  t.strictSame(cluster.shop.handled, [1, 2])

  reader.link.reconnect()
  await cluster.settle()
  t.strictSame([cluster.shop.handled, ann.failures, ann.status], [[1, 2, 3], [], 'open'])
  t.strictSame([...new Set(ann.ends)], [BROKER_AWAY])
})

clusterTest('after 12 s the queue is dropped, before revoke resolves without the node', {},
  async (t, cluster) => {
    const { shop } = cluster
    const { writer, reader } = await cluster.startTwo({ terminateTimeoutMs: 60_000 })
    const staying = await cluster.openPlain(reader, 'plain', ANN)
    const leaving = await cluster.openPlain(reader, 'plain', ANN)
    const { opened, open: finishJobs } = gate()
    shop.work = () => opened
    staying.send({ n: 1 }, { n: 2 })
    leaving.send({ n: 11 }, { n: 12 })
    leaving.socket.close(1000)
    await cluster.flush()
    reader.link.disconnect()
    await cluster.pass(11_999)
    t.equal(staying.end, undefined)
    const revoked = writer.websock.revoke('ann')
    await cluster.pass(1_001)
    t.equal(staying.end, BROKER_AWAY)

    t.ok(await cluster.time(revoked) > 0)
    await revoked
    finishJobs()
    await cluster.settle()
    t.strictSame(shop.handled, [1, 11])
  })

clusterTest('a call later in the outage closes immediately', {}, async (t, cluster) => {
  const { reader } = await cluster.startTwo()
  reader.link.disconnect()
  await cluster.pass(5_500)
  const ann = cluster.dial(reader, 'plain', ANN)
  ann.send(1, 2)
  await cluster.flush()
  t.strictSame([ann.ends, ann.prices, cluster.shop.handled], [[BROKER_AWAY], [], []])

  reader.link.reconnect()
  await cluster.settle()
  t.strictSame([ann.ends, ann.failures, cluster.shop.handled], [[BROKER_AWAY], [], [1, 2]])
})

clusterTest('a call early in the outage gets only the rest of the 5 s', {}, async (t, cluster) => {
  const { reader } = await cluster.startTwo()
  reader.link.disconnect()
  await cluster.pass(4_000)
  const ann = await cluster.openPlain(reader, 'plain', ANN)
  t.equal(ann.end, undefined)
  await cluster.pass(2_000)
  t.equal(ann.end, BROKER_AWAY)
})

clusterTest('a node that has never reached its broker fails closed too', {}, async (t, cluster) => {
  cluster.network.goDown()
  const ann = await cluster.openPlain(await cluster.add(), 'plain', ANN)
  await cluster.pass(6_000)
  t.equal(ann.end, BROKER_AWAY)
})

clusterTest('the outage of another node closes nothing', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const ann = await cluster.open(reader, 'plain', ANN)
  const join = await cluster.call(reader, 'hold', 'ann')
  writer.link.disconnect()
  await cluster.settle()
  writer.link.reconnect()
  await cluster.settle()
  t.strictSame([ann.ends, join.error], [[], undefined])
})
