import t from 'tap'
import { createCaller, createProcedure, topic, type EngineLog } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import {
  logsMatching, SkippingClock, startMemoryNode, startNode
} from '../../helpers/pubsub/kept-nodes.ts'
import type { Teardown } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

const JOB = topic<{ Message: { text: string } }>('job', { keep: { messages: 2_000, ms: 600_000 } })
const UNCONFIRMED = 'FST_WEBSOCK_UNCONFIRMED'

type Node = Awaited<ReturnType<typeof startNode>>

/** Resolves with 'stored', or with the code of the error. */
function append ({ app }: Node, text: string, id?: string): Promise<string> {
  const say = createProcedure().mutation({
    async handler (_input, call) { await call.append(JOB, { text }, { id }) }
  })
  return createCaller({ say }, { server: app }).say().then(() => 'stored', ({ code }) => code)
}

async function start (t: Teardown) {
  const clock = new SkippingClock(t)
  const node = await startMemoryNode(t)
  const broadcast = (text: string, id?: string): void => {
    void node.app.websock.broadcast(JOB, { text }, { id })
  }
  /** Ends the outage, and returns the texts in the log. */
  const recover = async (): Promise<string[]> => {
    node.network.goUp()
    await until(() => node.stats().held === 0, 'the flush')
    const { entries } = await node.log.read('k:job', undefined, 100)
    return entries.map(({ payload }) => JSON.parse(/{.*/.exec(`${Buffer.from(payload)}`)![0]).text)
  }
  return { ...node, clock, broadcast, recover }
}

void t.test('an append that was retried on another node is stored once', async (t) => {
  const clock = new SkippingClock(t)
  const network = new MemoryNetwork({ log: true })
  const engine = network.createEngine()
  const [cutOff, other] = [await startNode(t, engine), await startNode(t, network.createEngine())]
  network.goDown(engine)
  const failed = append(cutOff, 'pay', 'pay')
  await clock.advance(5_100)
  t.equal(await failed, UNCONFIRMED)
  t.equal(await append(other, 'pay', 'pay'), 'stored')
  await clock.advance(130_000)
  const broadcast = (text: string) => other.app.websock.broadcast(JOB, { text }, { id: text })
  await Promise.all(countUp(JOB.keep.messages).map((n) => broadcast(`other ${n}`)))
  // On a busy machine, those promises time out while their messages are still queued.
  await until(() => other.app.websock.stats().kept.held === 0, 'the other messages are stored')
  const newest = await broadcast('newest')
  network.goUp(engine)
  await until(() => cutOff.app.websock.stats().kept.held === 0, 'the flush')
  const page = await (engine.log as EngineLog).read('k:job', undefined, 1)
  t.equal(page.newest, newest?.split('.')[1], 'nothing was added after the outage')
})

void t.test('drops only the copies with an id that append alone has queued', async (t) => {
  const node = await start(t)
  node.network.goDown()
  node.broadcast('broadcast', 'a')
  void append(node, 'append', 'b')
  void append(node, 'append without an id')
  void append(node, 'append, then broadcast', 'c')
  await node.clock.advance(0)
  node.broadcast('duplicate', 'c')
  node.broadcast('broadcast, then append', 'd')
  void append(node, 'duplicate', 'd')
  node.broadcast('broadcast without an id')
  await node.clock.advance(30_000)
  void append(node, 'later append', 'e')
  await node.clock.advance(20_000)
  t.match(node.stats(), { held: 7, lost: 0 })
  await node.clock.advance(11_000)
  t.match(node.stats(), { held: 6, lost: 1 })
  t.match(logsMatching(node, /are lost/), [{ lost: 1, msg: /their `append` has failed/ }])
  t.strictSame(await node.recover(), [
    'broadcast', 'append without an id', 'append, then broadcast', 'broadcast, then append',
    'broadcast without an id', 'later append'
  ])
})

void t.test('keeps a copy for which a retry on the same node is waiting', async (t) => {
  const node = await start(t)
  node.network.goDown()
  void append(node, 'pay', 'pay')
  await node.clock.advance(59_000)
  const retried = append(node, 'pay', 'pay')
  await node.clock.advance(1_600)
  t.strictSame(await node.recover(), ['pay'])
  t.equal(await retried, 'stored')
})

void t.test('drops a copy that has grown too old behind a slow append', async (t) => {
  const node = await start(t)
  const responded = gate()
  const { appendOnce } = node.log
  node.log.appendOnce = (...args) => responded.opened.then(() => appendOnce(...args))
  node.broadcast('first')
  void append(node, 'pay', 'pay')
  await node.clock.advance(61_000)
  responded.open()
  t.strictSame(await node.recover(), ['first'])
  t.equal(await append(node, 'pay', 'pay'), 'stored', 'a later retry is a new message')
})
