import { countUp } from '../../../src/testing/engines/node.ts'
import { clusterTest, type LinkedNode } from '../memory-cluster.ts'
import { countCrashes, crash, openViews, peakOf, PRICE, recordRounds, ROUND_MS } from './crashes.ts'

clusterTest('a node that is cut off, writes and dies later is covered after five minutes', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const [view] = await openViews(t, cluster, reader, 1)
    const rounds = recordRounds(reader)
    writer.link.disconnect()
    await cluster.pass(290_000)
    cluster.shop.raisePrice(writer)
    await cluster.pass(5_000)
    t.equal(view!.price, 0)

    await cluster.pass(10_000)
    t.equal(view!.price, 1)
    await cluster.pass(400_000)
    t.strictSame(rounds, [20, 300], 'there is no third round')
    t.equal(countCrashes(reader), 1)
    t.equal(reader.logs.length, 1, 'one crash has one log entry')
    t.has(reader.logs[0], { level: 40, node: writer.link.node })
    t.match(reader.logs[0]!.msg, /^another node is silent, .* await `app\.close\(\)`/)
  })

clusterTest('repeated crashes back off, and the last one is covered', {}, async (t, cluster) => {
  const reader = await cluster.add()
  const victims = await Promise.all(countUp(6).map(() => cluster.addJob()))
  const page = await cluster.open(reader, 'reloading', PRICE)
  const rounds = recordRounds(reader)
  for (const victim of victims.slice(0, -1)) {
    crash(cluster, victim)
    await cluster.pass(50_000)
  }
  await cluster.pass(850_000)
  t.strictSame(rounds, [20, 80, 200, 440, 740])
  t.strictSame([page.price, countCrashes(reader)], [5, 5])

  crash(cluster, victims.at(-1)!)
  await cluster.pass(ROUND_MS)
  t.equal(page.price, 6, 'after a quiet pause, a round begins immediately again')
})

clusterTest('a large round of listeners and joins is spread over at most 30 s', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const { loads } = cluster.shop
    const views = await openViews(t, cluster, reader, 230)
    for (const n of countUp(230)) {
      reader.websock.subscribe(`room ${n}`, {
        handleGap () {
          loads.push(performance.now())
          return new Promise(() => {})
        }
      })
    }
    crash(cluster, writer)
    await cluster.until(() => views.every(({ price }) => price === 1))
    t.strictSame([loads.length, peakOf(loads)], [460, 20])
    t.ok(loads.at(-1)! - loads[0]! <= 30_000, 'although no listener ever finishes')
  })

clusterTest('views that open during the turn of the listeners do not prolong the round', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const starts: number[] = []
    for (const n of countUp(200)) {
      reader.websock.subscribe(`room ${n}`, { handleGap () { starts.push(performance.now()) } })
    }
    writer.link.disconnect()
    await cluster.until(() => starts.length > 0)
    const views = await openViews(t, cluster, reader, 150)
    await cluster.until(() => views.every(({ loads }) => loads === 2))
    t.ok(performance.now() - starts[0]! <= 30_000)
    t.equal(peakOf(cluster.shop.loads), 20)
  })

clusterTest('reloads that stall their nodes do not feed on themselves', {}, async (t, cluster) => {
  const nodes = Object.values(await cluster.startTwo())
  const stall = ({ link }: LinkedNode): void => {
    link.stall()
    setTimeout(() => link.release(), 25_000)
  }
  const rounds = nodes.map((node) => {
    node.websock.subscribe('price', { handleGap: () => stall(node) })
    return recordRounds(node)
  })
  stall(nodes[0]!)
  await cluster.pass(200_000)
  t.ok(rounds.flat().length > 0)
  t.strictSame(rounds.filter(({ length }) => length > 1), [])
})
