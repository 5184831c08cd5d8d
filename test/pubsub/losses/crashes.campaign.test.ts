// Real processes die between a commit and its broadcast, while cards are added on another node.
// It takes over five minutes, because it waits for the second round. FUZZ_SEED repeats a run.
import { setTimeout as later } from 'node:timers/promises'
import t from 'tap'
import { countUp } from '../../../src/testing/engines/node.ts'
import { createFolder } from '../../helpers/brokers.ts'
import { FUZZ_SEED, pick, randomFrom } from '../../helpers/random.ts'
import { untilAnswered } from '../../helpers/until.ts'
import { FaultyNodes } from '../faulty-brokers.ts'
import { BOARDS, Boards, CRASH_BROKERS } from './boards.ts'

const [READER, WRITER, CRASHING, CUT_OFF] = [0, 1, 2, 3]
const VIEWS = 30
/** Covers the silence, the pause after an earlier round, and the round. */
const FIRST_ROUND_MS = 120_000
const SECOND_ROUND_MS = 360_000

t.jobs = 3
t.comment(`seed ${FUZZ_SEED}`)

for (const name of ['redis', 'postgres', 'nats']) {
  const { skip, start } = CRASH_BROKERS[name]!
  void t.test(`over ${name}: every view equals the store after crashes`, {
    skip, timeout: 600_000
  }, async (t) => {
    const random = randomFrom(FUZZ_SEED)
    const store = createFolder(t)
    const env = { STORE: store, RELOAD_AFTER_CRASH: 'true' }
    const cluster = new FaultyNodes(t, await start(t), 'board-node.js', env)
    const boards = new Boards(t, cluster, store, randomFrom(FUZZ_SEED + 1))
    await cluster.open(4)
    for (const n of countUp(VIEWS)) {
      boards.watch(pick(random, [READER, WRITER]), BOARDS[n % BOARDS.length] as string)
    }
    await boards.settle()

    const stopWriting = boards.startWriting(WRITER)
    cluster.paths[CUT_OFF]?.[pick(random, ['disconnect', 'blackHole'] as const)]()
    await later(random(25_000))
    await boards.crashAfterCommit(CRASHING, pick(random, BOARDS))
    await later(random(20_000))
    await stopWriting()
    await t.resolves(boards.untilEqual(FIRST_ROUND_MS), 'after a crash')
    for (const index of [READER, WRITER]) {
      const countCrashes = (): Promise<number> => cluster.nodes[index]!.ask('crashes')
      await t.resolves(untilAnswered(countCrashes, (count) => count === 2, FIRST_ROUND_MS))
    }

    // By then, the rounds for both nodes are over.
    await later(100_000 + random(60_000))
    await boards.crashAfterCommit(CUT_OFF, pick(random, BOARDS))
    t.equal(boards.findStale().length, VIEWS / BOARDS.length)
    await t.resolves(boards.untilEqual(SECOND_ROUND_MS), 'after the crash of a node without broker')
  })
}
