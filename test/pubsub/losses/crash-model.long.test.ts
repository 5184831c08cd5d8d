// Random writes, crashes, outages, stalls and deploys on a simulated cluster. FUZZ_SEED repeats a
// run, and the campaigns try more seeds.
import type { Test } from 'tap'
import { countUp } from '../../../src/testing/engines/node.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../../helpers/random.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'
import { clusterTest, type LinkedNode, type MemoryCluster } from '../memory-cluster.ts'
import { connectViews } from '../pages.ts'
import { countCrashes, crash, PRICE } from './crashes.ts'

const RUNS = CAMPAIGN ? 6 : 1
/** The silence, the longest pause, and a round. */
const HEAL_MS = 16_000 + 300_000 + 30_000
/** The second suspicion follows after five minutes, and may meet that pause too. */
const LATE_HEAL_MS = 300_000 + HEAL_MS

/** A healthy node with clients, and what happens to the other nodes around it. */
class Model {
  crashes = 0
  readonly #cluster: MemoryCluster
  readonly #random: Random

  constructor (cluster: MemoryCluster, random: Random) {
    this.#cluster = cluster
    this.#random = random
  }

  /** Each returns the time within which the views must be right. */
  readonly faults: Readonly<Record<string, (node: LinkedNode) => Promise<number>>> = {
    'dies between a commit and its broadcast': async (node) => {
      crash(this.#cluster, node)
      this.crashes++
      return HEAL_MS
    },
    'is cut off, writes and dies': async (node) => {
      node.link.disconnect()
      await this.#writeAfter(node, this.#random(280_000))
      this.crashes++
      return LATE_HEAL_MS
    },
    'returns from an outage, and dies before it has announced its losses': async (node) => {
      node.link.disconnect()
      await this.#writeAfter(node, this.#random(25_000))
      node.link.reconnect()
      await this.#cluster.pass(this.#random(900))
      node.link.disconnect()
      this.crashes++
      return HEAL_MS
    },
    'stalls, and is heard again': async (node) => {
      node.link.stall()
      await this.#writeAfter(node, this.#random(40_000))
      node.link.release()
      await this.#cluster.finish(node.app.close())
      return 10_000
    },
    'writes, and shuts down': async (node) => {
      await this.#writeAfter(node, this.#random(2_000))
      await this.#cluster.finish(node.app.close())
      return 0
    }
  }

  /** Starts a node with or without WebSocket routes, and lets the others hear it. */
  async addNode (): Promise<LinkedNode> {
    const node = await (this.#random(2) === 0 ? this.#cluster.add() : this.#cluster.addJob())
    await this.#cluster.pass(100 + this.#random(8_000))
    return node
  }

  async #writeAfter (node: LinkedNode, ms: number): Promise<void> {
    await this.#cluster.pass(ms)
    this.#cluster.shop.raisePrice(node)
  }
}

async function run (t: Test, cluster: MemoryCluster, random: Random): Promise<void> {
  const { shop, clock } = cluster
  const model = new Model(cluster, random)
  const reader = await cluster.add()
  await cluster.pass(4_000)
  const open = connectViews(t, reader)
  const page = await cluster.open(reader, 'reloading', PRICE)
  const views = [page, open('watch', 'price'), open('all', 'price')]
  const bystanders = [
    await cluster.openPlain(reader, 'plain', { subscribe: 'chat', revokeOn: 'ann' }),
    await cluster.call(reader, 'watch', 'chat'),
    await cluster.call(reader, 'download', 'ann')
  ]
  const rounds: number[] = []
  reader.websock.subscribe('quiet', { handleGap () { rounds.push(performance.now()) } })

  const waiting = Object.entries(model.faults)
  while (waiting.length > 0) {
    const [name, happen] = waiting.splice(random(waiting.length), 1)[0]!
    const node = await model.addNode()
    const healMs = await happen(node)
    const { price } = shop
    await cluster.flush()
    const healing = clock.runUntil(() => views.every((view) => view.price === price), healMs)
    await t.resolves(healing, `the views are right after a node ${name}`)
    // Frees the timers of a dead node. Its goodbye reaches nobody.
    await cluster.finish(node.app.close())
    await cluster.pass(pick(random, [0, 20_000, 70_000]))
  }

  t.strictSame([page.ends, bystanders.map(({ frames, end }) => [frames.length, end])],
    [[], bystanders.map(() => [1, undefined])], 'nothing else has noticed')
  t.ok(countCrashes(reader)! >= model.crashes, 'each crash is counted')
  const pauses = rounds.slice(1).map((at, index) => at - rounds[index]!)
  t.strictSame(pauses.filter((ms) => ms < 60_000), [], 'rounds are a minute apart')
}

for (const seed of countUp(RUNS).map((n) => FUZZ_SEED + n)) {
  clusterTest(`views heal after random faults, with seed ${seed}`, { log: seed % 2 === 0 },
    (t, cluster) => run(t, cluster, randomFrom(seed)))
}
