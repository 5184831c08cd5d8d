import { range } from '../../helpers/client/sender.ts'
import { gate } from '../../helpers/until.ts'
import { clusterTest, type LinkedNode, type MemoryCluster } from '../memory-cluster.ts'
import { pathOf, PlainClient } from '../pages.ts'
import { CHECK_AGAIN, MISSED } from '../shop.ts'

const PRICE = { subscribe: 'price' }

/** Disconnects one node for a second, during which the writer raises the price. */
async function missPrice (cluster: MemoryCluster, writer: LinkedNode, { link }: LinkedNode) {
  link.disconnect()
  cluster.shop.raisePrice(writer)
  await cluster.pass(1_000)
  link.reconnect()
}

for (const where of ['reader', 'writer'] as const) {
  clusterTest(`after an outage of the ${where}, handleGap decides who reconnects`, {},
    async (t, cluster) => {
      const nodes = await cluster.startTwo()
      const pages = [
        await cluster.open(nodes.reader, 'plain', PRICE),
        await cluster.open(nodes.reader, 'reloading', PRICE),
        await cluster.open(nodes.reader, 'ignoring', PRICE),
        await cluster.open(nodes.reader, 'plain', {})
      ]
      await missPrice(cluster, nodes.writer, nodes[where])
      await cluster.settle()

      t.strictSame(pages.map(({ ends, prices }) => ({ ends, prices })), [
        { ends: [MISSED], prices: [0, 1] },
        { ends: [], prices: [0, 1] },
        { ends: [], prices: [0] },
        { ends: [], prices: [0] }
      ])
      t.strictSame(cluster.shop.events, ['handleDrain', 'terminate shutdown'])
      t.strictSame(nodes.reader.logs.filter(({ msg }) => /remoteGaps/.test(msg)), [])
    })

  clusterTest(`the close after an outage of the ${where} loses no message`, {},
    async (t, cluster) => {
      const nodes = await cluster.startTwo()
      const page = await cluster.open(nodes.reader, 'plain', PRICE)
      cluster.shop.work = () => new Promise((resolve) => setTimeout(resolve, 130))
      await missPrice(cluster, nodes.writer, nodes[where])
      for (const n of range(1, 30)) {
        page.send(n)
        await cluster.pass(100)
      }
      await cluster.settle()
      t.strictSame([page.ends, page.failures, page.price], [[MISSED], [], 1])
      t.strictSame(cluster.shop.handled, range(1, 30))
    })
}

clusterTest('the queue of a plain client is finished before the close', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const client = await cluster.openPlain(reader, 'plain', PRICE)
  const { opened, open: finishJob } = gate()
  cluster.shop.work = () => opened
  client.send({ n: 1 }, { n: 2 }, { n: 3 })
  await missPrice(cluster, writer, reader)
  await cluster.pass(1_000)
  finishJob()
  await cluster.settle()
  t.strictSame([client.end, cluster.shop.handled], [MISSED, [1, 2, 3]])
})

clusterTest('the loss of another node affects only its topics', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const page = await cluster.open(reader, 'plain', { subscribe: 'other', revokeOn: 'ann' })
  const stream = await cluster.call(reader, 'download', 'ann')
  await missPrice(cluster, writer, writer)
  await cluster.settle()
  t.strictSame([page.ends, stream.error], [[], undefined])
})

for (const remoteGaps of [undefined, false]) {
  clusterTest(`another node's loss, with remoteGaps: ${remoteGaps}`, {}, async (t, cluster) => {
    const isOn = remoteGaps !== false
    const { writer, reader } = await cluster.startTwo(isOn ? {} : { remoteGaps })
    const plain = await cluster.open(reader, 'plain', PRICE)
    const reloading = await cluster.open(reader, 'reloading', PRICE)
    const guarded = await cluster.open(reader, 'ignoring', { revokeOn: 'price' })
    const calls = [
      await cluster.call(reader, 'watch', 'price'),
      await cluster.call(reader, 'hold', 'price'),
      await cluster.call(reader, 'download', 'price')
    ]
    let listenerGaps = 0
    reader.websock.subscribe('price', { handleGap: () => { listenerGaps++ } })
    await missPrice(cluster, writer, writer)
    await cluster.settle()

    t.strictSame([plain.price, reloading.price, listenerGaps], isOn ? [1, 1, 1] : [0, 0, 0])
    t.strictSame(guarded.ends, [MISSED])
    t.strictSame(calls.map(({ error }) => error?.statusCode), [503, 503, 503])
    t.strictSame(reader.logs, [])
  })
}

clusterTest('remoteGaps: false does not affect the own outage', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo({ remoteGaps: false })
  const page = await cluster.open(reader, 'plain', PRICE)
  await missPrice(cluster, writer, reader)
  await cluster.settle()
  t.strictSame([page.ends, page.price], [[MISSED], 1])
})

clusterTest('a node closes 1,000 connections a second', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const clients = range(1, 120).map(() => new PlainClient(t, reader, pathOf('plain', PRICE)))
  await cluster.until(() => clients.every(({ frames }) => frames.length > 0))
  await missPrice(cluster, writer, reader)
  const counts: number[] = []
  for (const ms of [0, 49, 1, 50]) {
    await cluster.pass(ms)
    counts.push(clients.filter(({ end }) => end === MISSED).length)
  }
  t.strictSame(counts, [50, 50, 100, 120])
})

for (const reportsLosses of [true, false]) {
  for (const laterMs of [0, 500, 3_000]) {
    const title = `one outage costs one reconnect if the writer returns ${laterMs} ms later, ` +
      `with reportsLosses: ${reportsLosses}`
    clusterTest(title, { reportsLosses }, async (t, cluster) => {
      const { writer, reader } = await cluster.startTwo()
      const page = await cluster.open(reader, 'plain', { ...PRICE, revokeOn: 'ann' })
      const raiseFor = async (ms: number): Promise<void> => {
        for (let passed = 0; passed < ms; passed += 250) {
          cluster.shop.raisePrice(writer)
          await cluster.pass(250)
        }
      }
      await raiseFor(500)
      for (const { link } of [writer, reader]) link.disconnect()
      await raiseFor(2_000)
      reader.link.reconnect()
      await raiseFor(laterMs)
      t.strictSame(page.ends, [], 'the close waits for the writer')
      writer.link.reconnect()
      await cluster.flush()
      t.strictSame(page.ends, [MISSED])

      await cluster.settle()
      t.strictSame([page.ends, page.price], [[MISSED], cluster.shop.price])
    })
  }
}

clusterTest('the close waits 5 s at most; a later loss repeats it', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const page = await cluster.open(reader, 'plain', PRICE)
  const reloading = await cluster.open(reader, 'reloading', PRICE)
  writer.link.disconnect()
  await missPrice(cluster, writer, reader)
  await cluster.flush()
  t.equal(reloading.price, 1, 'handleGap does not wait')
  t.equal(await cluster.until(() => page.ends.length > 0), 5_000)

  await cluster.pass(1_000)
  cluster.shop.raisePrice(writer)
  writer.link.reconnect()
  await cluster.settle()
  t.strictSame([page.ends, page.prices], [[MISSED, MISSED], [0, 1, 2]])
})

clusterTest('a later loss of another node is not taken for the same outage', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const page = await cluster.open(reader, 'plain', PRICE)
    await missPrice(cluster, writer, reader)
    await cluster.pass(500)
    await missPrice(cluster, writer, writer)
    await cluster.settle()
    t.strictSame([page.ends, page.prices], [[MISSED, MISSED], [0, 1, 2]])
  })

for (const reportsLosses of [true, false]) {
  clusterTest(`a rolling restart causes no other reconnect, with reportsLosses: ${reportsLosses}`,
    { reportsLosses, log: true }, async (t, cluster) => {
      const { writer, reader } = await cluster.startTwo()
      const query = { ...PRICE, revokeOn: 'ann', follow: 'room' }
      const staying = await cluster.open(reader, 'plain', query)
      const fresh = await cluster.add()
      await cluster.pass(10)
      const early = await cluster.open(fresh, 'plain', query)
      cluster.shop.raisePrice(writer)
      await cluster.finish(writer.app.close())
      cluster.shop.raisePrice(fresh)
      await cluster.settle()

      for (const { ends, prices } of [staying, early]) t.strictSame([ends, prices], [[], [0, 1, 2]])
      t.strictSame([...reader.logs, ...fresh.logs], [])
    })
}

clusterTest('a client that precedes the broker connection is checked again', {},
  async (t, cluster) => {
    const link = cluster.createLink()
    link.stall()
    const fresh = await cluster.add({}, link)
    const ann = await cluster.open(fresh, 'plain', { revokeOn: 'ann' })
    const subscriber = await cluster.open(fresh, 'plain', {})
    const { opened: checked, open: finishCheck } = gate()
    cluster.shop.afterCheck = () => checked
    const checking = cluster.dial(fresh, 'plain', { revokeOn: 'ann' })
    await cluster.pass(100)
    link.release()
    await cluster.pass(100)
    finishCheck()
    await cluster.settle()
    t.strictSame([ann.ends, checking.ends, subscriber.ends], [[MISSED], [CHECK_AGAIN], []])
  })

clusterTest('handleDrain can resume a paused connection before its close', {},
  async (t, cluster) => {
    const { reader } = await cluster.startTwo()
    const client = await cluster.openPlain(reader, 'plain', PRICE)
    const [ws] = cluster.shop.connections
    ws!.pause()
    cluster.shop.onDrain = () => ws!.resume()
    for (const n of [1, 2, 3]) client.send({ n })
    reader.link.disconnect()
    reader.link.reconnect()
    await cluster.settle()
    t.strictSame([client.end, cluster.shop.handled], [MISSED, [1, 2, 3]])
  })
