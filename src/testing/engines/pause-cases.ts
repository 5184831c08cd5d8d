import assert from 'node:assert/strict'
import type { EngineCase, EngineHarness } from './case.ts'
import {
  assertInOrder, countUp, encode, type EngineNode, restartBroker, withDeadline, withNodes
} from './node.ts'
import { RemoteEngine } from './process.ts'

const TOPIC = 'through a pause'
/**
 * Each publisher sends consecutive numbers: those below PAUSED before the pause, those below AFTER
 * during it, and those below ALL after it.
 */
const [PAUSED, AFTER, ALL] = [50, 250, 350]
/**
 * The size of each payload during the pause. Together they overflow most socket buffers, so that
 * the broker has to queue the rest.
 */
const PAUSED_BYTES = 8 * 1024

/** A node's process is suspended, as on a sleeping machine, and later resumes. */
export const pauseCases: readonly EngineCase[] = [
  {
    name: 'a paused node gets the publications of the pause after it, once and in order, all of ' +
      'them unless the engine calls down, and all later publications',
    needs: ['engineProcess'],
    run: (harness) =>
      withRemote(harness, async (remote, paused, ...publishers) => {
        await paused.subscribe(TOPIC)
        await publish(publishers, 0, PAUSED)
        await whilePaused(remote, () => publish(publishers, PAUSED, AFTER))
        await paused.until(
          () =>
            paused.received.length >= publishers.length * AFTER || paused.turns.includes('down'),
          'all publications of the pause, or down'
        )
        await paused.subscribeAnew('something', TOPIC)
        await publish(publishers, AFTER, ALL)
        await assertReceived(paused, [0, 1], paused.turns.includes('down') ? AFTER : 0)
      })
  },
  {
    name: 'while a node is paused the others subscribe, publish, receive and unsubscribe',
    needs: ['engineProcess'],
    run: (harness) =>
      withRemote(harness, async (remote, paused, one, two) => {
        await paused.subscribe(TOPIC)
        await whilePaused(remote, async () => {
          await Promise.all([one, two].map((node) => node.subscribe(TOPIC)))
          await publish([one, two], 0, ALL)
          await assertReceived(one, [1], 0)
          await assertReceived(two, [0], 0)
          await Promise.all([one, two].map((node) => node.unsubscribe(TOPIC)))
        })
      })
  },
  {
    name: 'what a node publishes before, during and after its pause reaches the others once and ' +
      'in order, all of it unless the engine calls down',
    needs: ['engineProcess'],
    run: (harness) =>
      withRemote(harness, async (remote, paused, one, two) => {
        for (const node of [one, two]) await node.subscribe(TOPIC)
        const underWay = Promise.allSettled(startToPublish([paused], 0, PAUSED))
        await one.receives(1)
        let waiting: typeof underWay | undefined
        await whilePaused(remote, async () => {
          // The process receives these calls when it resumes.
          waiting = Promise.allSettled(startToPublish([paused], PAUSED, AFTER))
          await publish([one, two], 0, ALL, 'another topic')
        })
        const settled = await withDeadline('publish', Promise.all([underWay, waiting]))
        await paused.subscribeAnew('something', TOPIC)
        await publish([paused], AFTER, ALL)
        const isDown = paused.turns.includes('down')
        for (const node of [one, two]) await assertReceived(node, [0], isDown ? AFTER : 0)
        const isResolved = settled.flat().every((call) => call?.status === 'fulfilled')
        assert.ok(isDown || isResolved, 'publish resolves')
      })
  },
  {
    name: 'a node that is paused while the broker restarts gets down and up after the pause, and ' +
      'all later publications',
    needs: ['engineProcess', 'restartBroker'],
    run: (harness) =>
      withRemote(harness, async (remote, paused, ...publishers) => {
        await paused.subscribe(TOPIC)
        await publish(publishers, 0, PAUSED)
        await whilePaused(remote, async () => {
          await restartBroker(harness)
          for (const node of publishers) await node.isUp(1)
          await publish(publishers, PAUSED, AFTER)
        })
        await paused.isUp(1)
        await paused.subscribeAnew('something', TOPIC)
        await publish(publishers, AFTER, ALL)
        await assertReceived(paused, [0, 1], AFTER)
        assert.deepEqual(paused.turns, paused.turns.map((_, i) => (i % 2 === 0 ? 'up' : 'down')))
      })
  }
]

/** Runs three nodes. The first has its engine in another process, which `run` may pause. */
async function withRemote (
  harness: EngineHarness,
  run: (remote: RemoteEngine, paused: EngineNode, one: EngineNode, two: EngineNode) => Promise<void>
): Promise<void> {
  assert.ok(harness.engineProcess !== undefined)
  const remote = new RemoteEngine(harness.engineProcess)
  await withNodes({ createEngine: () => remote }, 1, (paused) =>
    withNodes(harness, 2, (one, two) => run(remote, paused, one, two)))
}

/**
 * Pauses the engine's process while `run` runs. Asserts that the process really is paused: a call
 * gets its response only afterwards.
 */
async function whilePaused (remote: RemoteEngine, run: () => Promise<void>): Promise<void> {
  let isAnswered = false
  remote.pause()
  const answered = remote.unsubscribe('never').catch(() => {}).finally(() => { isAnswered = true })
  try {
    await run()
    assert.ok(!isAnswered, 'engineProcess must be the process of the engine, and must be paused')
  } finally {
    remote.resume()
  }
  await withDeadline('an answer of the process that continues', answered)
}

/** Publishes numbers on each node. Resolves when all publications are confirmed. */
async function publish (...given: Parameters<typeof startToPublish>): Promise<void> {
  await withDeadline('publish', Promise.all(startToPublish(...given)))
}

/** The numbers published during the pause get large payloads. */
function startToPublish (
  nodes: readonly EngineNode[], from: number, to: number, topic = TOPIC
): Array<Promise<void>> {
  return nodes.flatMap(({ engine }, publisher) =>
    countUp(to - from).map((i) => engine.publish(topic, payloadOf(publisher, from + i)))
  )
}

function payloadOf (publisher: number, n: number): Uint8Array {
  const payload = encode([publisher, n])
  if (n < PAUSED || n >= AFTER) return payload
  const long = new Uint8Array(PAUSED_BYTES).fill(0x20)
  long.set(payload)
  return long
}

/**
 * Asserts that the numbers of each publisher arrived at most once and in order, and from
 * `completeFrom` on all of them.
 */
async function assertReceived (
  node: EngineNode, publishers: readonly number[], completeFrom: number
): Promise<void> {
  const lasts = publishers.map((publisher) => payloadOf(publisher, ALL - 1))
  await node.until(
    () =>
      lasts.every((last) =>
        node.received.findLast(({ payload }) => Buffer.from(last).equals(payload))
      ),
    'the last publications'
  )
  for (const publisher of publishers) {
    assertInOrder(node.numbersOf(publisher, TOPIC), completeFrom, ALL)
  }
}
