import { setTimeout as later } from 'node:timers/promises'
import t from 'tap'
import { skipWithout } from '../../helpers/browser.ts'
import { FUZZ_SEED, randomFrom, tryAll } from '../../helpers/random.ts'
import { FAULTY_BROKERS, startLocal } from '../faulty-brokers.ts'
import { FaultyCluster, judge } from './cluster-faults.ts'

// CLUSTER_SECONDS=120 makes a longer run, also over Redis Cluster, whose fail-overs take half a
// minute each. FUZZ_SEED repeats a run.
const SECONDS = Number(process.env['CLUSTER_SECONDS'] ?? 0)
/** The time between two faults. */
const PERIOD_MS = SECONDS < 60 ? 1_000 : 5_000
const NODES = 3
const CLIENTS = 300
const PRESENCE_MS = 5_000
/** A pause that is long enough to be noticed. */
const LONG_MS = 8_000
const SHORT_MS = 2_000

const BROKERS = { local: { program: 'node', start: startLocal }, ...FAULTY_BROKERS }

for (const [name, { program, start }] of Object.entries(BROKERS)) {
  // The addresses that sentinels report lead past the proxy by which a node is cut off.
  if (name === 'redis sentinels' || (SECONDS === 0 && /cluster/i.test(name))) continue
  void t.test(`over ${name}: delivers once between faults, and reports losses`, {
    skip: skipWithout(program), timeout: 2 * SECONDS * 1000 + 180_000
  }, async (t) => {
    const broker = await start(t)
    const random = randomFrom(FUZZ_SEED)
    const cluster = new FaultyCluster(t, broker, CLIENTS)
    await cluster.open(NODES)
    const { swapRoles } = broker
    const all = (): boolean => true
    const faults = Object.entries({
      'a node is killed': () => cluster.disturb(() => cluster.kill(random(NODES))),
      'a node is paused': () =>
        cluster.pause(random(NODES), () => later(SHORT_MS + random(SHORT_MS))),
      ...name === 'local'
        ? {
            'a node starts while another is paused': () => cluster.pause(0, () => cluster.kill(1)),
            'nodes are killed and stopped together': () =>
              cluster.disturb(() => Promise.all([cluster.kill(0), cluster.kill(1, true)])),
            'sockets are deleted while a node starts': () =>
              cluster.disturb(async () => {
                const timer = setInterval(() => { void broker.restart() }, 10).unref()
                await cluster.kill(0)
                clearInterval(timer)
              })
          }
        : {
            'a node is cut off': () => cluster.cutOff(random(NODES), LONG_MS + random(SHORT_MS)),
            'the broker is killed': () => cluster.disturb(() => broker.restart(), all),
            'the broker is paused': () =>
              cluster.disturb(() => broker.pause(LONG_MS + random(SHORT_MS)), all),
            'the broker is paused for a moment': () =>
              cluster.disturb(() => broker.pause(random(SHORT_MS))),
            ...swapRoles && {
              'roles are swapped': () => cluster.disturb(() => swapRoles(random(SHORT_MS)), all)
            }
          }
    })
    const took: string[] = []
    await tryAll(random, faults, SECONDS, async ([fault, happen]) => {
      await later(PERIOD_MS)
      await happen()
      const ms = await cluster.presenceIsRight()
      took.push(`${fault} ${ms}`)
      t.ok(ms < PRESENCE_MS, `presence is right ${ms} ms after a fault`)
    })
    await later(PERIOD_MS)
    await cluster.stop()

    const verdict = judge(cluster)
    t.comment(`${name}, seed ${FUZZ_SEED}: ${JSON.stringify(verdict)}; presence was right after: ` +
      `${took.join(', ')} ms`)
    t.match(verdict, { missing: 0, twice: 0, outOfOrder: 0, unreported: 0 })
    t.ok(verdict.expected > CLIENTS * 30, `${verdict.expected} publications are enough`)
    // Without a broker a fault may cost nothing.
    t.ok(name === 'local' || verdict.lost > 0, 'some publications were lost')
  })
}
