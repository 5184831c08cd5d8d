import { setTimeout as later } from 'node:timers/promises'
import t from 'tap'
import { countUp } from '../../../src/testing/engines/node.ts'
import { createFolder, startRedis } from '../../helpers/brokers.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { FUZZ_SEED, randomFrom, tryAll } from '../../helpers/random.ts'
import type { Teardown } from '../../helpers/server.ts'
import { FaultyNodes, type FaultyBroker } from '../faulty-brokers.ts'
import { BOARDS, Boards, startPostgresBroker } from './boards.ts'

// Clients keep views of boards through joins of plain topics, while cards are added on all nodes.
// CLUSTER_SECONDS=120 makes a longer run. FUZZ_SEED repeats a run.
const SECONDS = Number(process.env['CLUSTER_SECONDS'] ?? 0)
const NODES = 3
const VIEWS = 30

type Start = (t: Teardown) => Promise<Pick<FaultyBroker, 'name' | 'ports' | 'restart'>>

const BROKERS: Readonly<Record<string, Start>> = {
  async 'redis-server' (t) {
    const redis = await startRedis(t)
    return { name: 'redis', ports: [redis.port], restart: () => redis.restart() }
  },
  postgres: startPostgresBroker
}

for (const [program, start] of Object.entries(BROKERS)) {
  void t.test(`over ${program}: every view equals the store once it is quiet`, {
    skip: skipWithout(program), timeout: 2 * SECONDS * 1000 + 240_000
  }, async (t) => {
    const broker = { ...await start(t), pause: later }
    const random = randomFrom(FUZZ_SEED)
    const store = createFolder(t)
    const cluster = new FaultyNodes(t, broker, 'board-node.js', { STORE: store })
    const boards = new Boards(t, cluster, store, randomFrom(FUZZ_SEED + 1))
    await cluster.open(NODES)
    for (const n of countUp(VIEWS)) boards.watch(n % NODES, BOARDS[n % BOARDS.length] as string)
    await boards.settle()

    let stopWriters: Array<() => Promise<void>> = []
    const cutOff = async (index: number, ms: number, during?: () => unknown): Promise<void> => {
      cluster.paths[index]?.disconnect()
      await Promise.all([later(ms), during?.()])
      cluster.paths[index]?.heal()
    }
    // These joins lack `reloadAfterCrash`, whose rounds could hide an unreported loss.
    // crashes.campaign.test.ts kills a node between a write and its broadcast.
    const kill = async (index: number): Promise<void> => {
      await stopWriters[index]?.()
      await cluster.nodes[index]?.ask('flush')
      await cluster.kill(index)
    }
    const faults = Object.entries({
      'a node is killed': kill,
      'a node is cut off': (index: number) => cutOff(index, 500 + random(1_500)),
      'a node is cut off while another is killed': (index: number) =>
        cutOff(index, 500, () => kill((index + 1) % NODES)),
      'the link of a node drops all bytes': async (index: number) => {
        cluster.paths[index]?.blackHole()
        await later(500 + random(2_000))
        cluster.paths[index]?.heal()
      },
      'the link of a node flaps': async (index: number) => {
        for (let flap = 0; flap < 5; flap++) {
          await cutOff(index, random(300))
          await later(random(1_500))
        }
      },
      'the broker is killed': () => broker.restart(),
      'the broker is killed, and a node returns late': (index: number) =>
        cutOff(index, 0, () => broker.restart().then(() => later(2_000 + random(2_000))))
    })
    t.comment(`seed ${FUZZ_SEED}`)
    let hasLost = false
    await tryAll(random, faults, SECONDS, async ([fault, happen]) => {
      stopWriters = countUp(NODES).map((index) => boards.startWriting(index))
      await later(300)
      await happen(random(NODES))
      await later(random(1_000))
      await Promise.all(stopWriters.map((stop) => stop()))
      await t.resolves(boards.settle(), fault)
      for (const node of cluster.nodes) hasLost ||= await node.ask<number>('lost') > 0
    })
    const joins = boards.views.reduce((sum, view) => sum + view.joins, 0)
    t.comment(`${boards.added} cards, ${joins} joins`)
    t.ok(hasLost, 'some broadcasts were lost')
  })
}
