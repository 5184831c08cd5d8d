// On each engine, a real process is killed between a commit and its broadcast.
import t from 'tap'
import { createFolder } from '../../helpers/brokers.ts'
import { randomFrom } from '../../helpers/random.ts'
import { untilAnswered } from '../../helpers/until.ts'
import { FaultyNodes } from '../faulty-brokers.ts'
import { BOARDS, Boards, CRASH_BROKERS } from './boards.ts'

const [BOARD] = BOARDS as [string]

t.jobs = 5

for (const name of ['redis', 'redis cluster', 'nats', 'postgres', 'local']) {
  const { skip, start } = CRASH_BROKERS[name]!
  void t.test(`${name}: a crash reloads a view, and a shutdown does not`, { skip }, async (t) => {
    const store = createFolder(t)
    const env = { STORE: store, RELOAD_AFTER_CRASH: 'true' }
    const cluster = new FaultyNodes(t, await start(t), 'board-node.js', env)
    const boards = new Boards(t, cluster, store, randomFrom(1))
    await cluster.open(3)
    const [reader, leaving] = cluster.nodes
    boards.watch(0, BOARD)
    await boards.settle()
    await untilAnswered(() => reader!.ask<number>('nodes'), (nodes) => nodes === 3)

    await leaving!.ask('close')
    await boards.crashAfterCommit(2, BOARD)
    t.strictSame(boards.findStale(), ['view 0: 0 of 1 cards'])

    await boards.untilEqual(120_000)
    t.equal(await reader!.ask('crashes'), 1)
  })
}
