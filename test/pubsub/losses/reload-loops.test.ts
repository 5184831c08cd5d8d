// Nodes whose reloads lose publications could make each other reload forever.
import type { Test } from 'tap'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { exactTest, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { startViewNode } from '../live-views.ts'
import { createEngine, reject } from './lossy-nodes.ts'

/** Starts a node whose publications on `a` are rejected, and counts its gaps. */
async function startRejected (
  t: Test, clock: FrozenClock, network: MemoryNetwork, { republishes = false } = {}
) {
  const { engine, link } = createEngine(network)
  const { websock, logs } = await startViewNode(t, engine)
  const node = {
    gaps: 0,
    lose: () => websock.publish('a', 1),
    loseInOutage () {
      link.cut()
      node.lose()
      link.mend()
    },
    hasWarned: () => logs.some(({ msg }) => /lost after each reload/.test(msg))
  }
  websock.subscribe('a', {
    handleGap () {
      node.gaps++
      if (republishes) node.lose()
    }
  })
  link.before = async (topic) => { if (topic === 't:a') await reject() }
  await clock.runUntil(() => websock.ready())
  return node
}

async function startPair (t: Test, clock: FrozenClock) {
  const network = new MemoryNetwork()
  return [await startRejected(t, clock, network), await startRejected(t, clock, network)] as const
}

for (const count of [2, 3]) {
  exactTest(`${count} nodes whose reloads always lose publications back off`, async (t, clock) => {
    const network = new MemoryNetwork()
    const nodes: Array<Awaited<ReturnType<typeof startRejected>>> = []
    while (nodes.length < count) {
      nodes.push(await startRejected(t, clock, network, { republishes: true }))
    }
    const readGaps = () => nodes.map(({ gaps }) => gaps)
    nodes[0]!.lose()
    await clock.advance(100_000)
    const settled = readGaps()
    t.ok(settled.every((gaps) => gaps <= 6), `${settled}`)
    t.ok(nodes.every(({ hasWarned }) => hasWarned()))
    await clock.advance(70_000)
    t.strictSame(readGaps(), settled)

    nodes[0]!.lose()
    await clock.advance(6_000)
    t.equal(nodes[1]!.gaps, settled[1]! + 1, 'a new loss is reported in the next round')
  })
}

exactTest('unrelated losses that look like a loop are reported late', async (t, clock) => {
  const nodes = await startPair(t, clock)
  for (const round of countUp(6)) {
    nodes[round % 2]!.lose()
    await clock.advance(6_000)
  }
  t.strictSame(nodes.map(({ gaps }) => gaps), [2, 3])
  await clock.advance(60_000)
  t.strictSame(nodes.map(({ gaps }) => gaps), [3, 3])
  nodes[0].lose()
  await clock.advance(115_000)
  t.equal(nodes[1].gaps, 3)
  await clock.advance(15_000)
  t.equal(nodes[1].gaps, 4)
})

exactTest('a long loop delays a gap by at most five minutes', async (t, clock) => {
  const network = new MemoryNetwork()
  const node = await startRejected(t, clock, network)
  const { engine } = await startEngine(t, network.createEngine())
  await engine.publish('p', Buffer.from('\x01\x0a\0\x04peer\0{"topics":["a"],"hops":100}'))
  t.equal(await clock.runUntil(() => node.gaps === 1, 310_000), 300_000)
})

for (const [what, pauseMs, how, expected] of [
  ['in outages', 6_000, 'loseInOutage', 16],
  ['between reloads', 2_000, 'lose', 7],
  ['far apart', 32_000, 'lose', 16]
] as const) {
  exactTest(`losses ${what} on two nodes do not count as a loop`, async (t, clock) => {
    const [first, second] = await startPair(t, clock)
    for (let round = 0; round < 16; round++) {
      first[how]()
      second.lose()
      await clock.advance(pauseMs)
    }
    t.equal(second.gaps, expected)
    t.notOk(first.hasWarned() || second.hasWarned())
  })
}
