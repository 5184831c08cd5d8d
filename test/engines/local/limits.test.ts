// How long localEngine waits for another process, and how much it buffers for one.
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import net, { type Socket } from 'node:net'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { localEngine } from '../../../src/engines/local-engine.ts'
import { EngineNode } from '../../../src/testing/engines/node.ts'
import { createFolder } from '../../helpers/brokers.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { skipWithoutLocal as skip } from '../../helpers/brokers/local-nodes.ts'
import { captureBuiltin } from '../../helpers/builtins.ts'
import { test as testWithClock } from '../../helpers/frozen-clock.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const test: typeof testWithClock = skip === false
  ? testWithClock
  : (title) => { void t.test(title, { skip }, async () => {}) }

/** Starts two engines. `socket` is the one on which the subscriber reads from the publisher. */
async function startPair (t: Test) {
  const folder = createFolder(t)
  const publisher = await startEngine(t, localEngine(folder))
  const connects = captureBuiltin(t, net, 'connect', net.connect)
  const subscriber = await startEngine(t, localEngine(folder))
  await subscriber.subscribe('news')
  const [{ returned: socket }] = connects() as unknown as [{ returned: Socket }]
  return { publisher, subscriber, socket }
}

function publishMebibytes ({ engine }: EngineNode, count: number): Promise<unknown> {
  // The rest is for the header of the frame.
  const payload = Buffer.alloc(1024 * 1024 - 100)
  return Promise.all(Array.from({ length: count }, () => engine.publish('news', payload)))
}

test('an unresponsive process delays the startup of another by 3 s', async (t, clock) => {
  const folder = createFolder(t)
  const silent = net.createServer((socket) => socket.resume())
  await once(silent.listen(join(folder, '0123456789abcdef')), 'listening')
  t.teardown(() => once(silent.close(), 'close'))
  const node = new EngineNode(localEngine(folder))
  t.teardown(() => node.stop())
  await Promise.all([once(silent, 'connection'), node.engine.start(node)])
  t.equal(await clock.runUntil(() => node.turns.includes('up')), 3_000)
})

test('a subscription waits 3 s for a silent process, and gets a gap later', async (t, clock) => {
  const { subscriber, socket } = await startPair(t)
  socket.pause()
  t.equal(await clock.runUntilSettled(subscriber.engine.subscribe('sports')), 3_000)
  socket.resume()
  await until(() => subscriber.droppedTopics.length > 0, 'the gap')
  t.strictSame([subscriber.droppedTopics, subscriber.turns], [['sports'], ['up']])
})

test('a publisher buffers 32 MiB for an unresponsive process, and continues', async (t, clock) => {
  const { publisher, subscriber, socket } = await startPair(t)
  socket.pause()
  t.equal(await clock.runUntilSettled(publishMebibytes(publisher, 32)), 2_000)
  socket.resume()
  await until(() => subscriber.received.length === 32 || subscriber.turns.length > 1)
  t.strictSame(subscriber.turns, ['up'])
})

test('above 32 MiB, the unresponsive process gets a gap when it resumes', async (t, clock) => {
  const { publisher, subscriber, socket } = await startPair(t)
  socket.pause()
  await clock.advance(100)
  await clock.runUntilSettled(publishMebibytes(publisher, 33))
  socket.resume()
  await until(() => subscriber.received.length === 33 || subscriber.turns.length > 1)
  t.strictSame(subscriber.turns, ['up', 'down', 'up'])
})

test('a process that shuts down loses no message, and causes no gap', async (t, clock) => {
  const { publisher, subscriber, socket } = await startPair(t)
  await clock.advance(1_000)
  // Without a goodbye, a process that is this far behind would report a gap.
  socket.pause()
  await clock.advance(5_000)
  const stopped = Promise.all([publishMebibytes(publisher, 2), publisher.stop()])
  socket.resume()
  await stopped
  await clock.advance(2_000)
  t.strictSame([subscriber.received.length, subscriber.turns], [2, ['up']])
})

test('an app starts without its folder, and retries every second', async (t, clock) => {
  const path = join(createFolder(t), 'chat')
  writeFileSync(path, '')
  const { app, logs } = await startServer(t, () => {}, { websock: { engine: localEngine(path) } })
  await clock.advance(2_000)
  t.match(logs[0], { level: 40, msg: /^the engine is not connected/, err: { code: 'ENOTDIR' } })
  rmSync(path)
  t.equal(await clock.runUntil(() => app.websock.stats().engine?.connected === true), 1_000)
})

test('the log entry of the connection has the folder and the number of peers', async (t) => {
  const folder = createFolder(t)
  await startEngine(t, localEngine(folder))
  const websock = { engine: localEngine(folder) }
  const { app, logs } = await startServer(t, () => {}, { websock, level: 'info' })
  await until(() => app.websock.stats().engine?.connected === true)
  t.hasStrict(logs.find(({ msg }) => msg === 'the engine is connected'), { folder, others: 1 })
})
