import t, { type Test } from 'tap'
import { natsEngine } from '../../src/engines/nats-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import type { EngineNode } from '../../src/testing/engines/node.ts'
import { startNats, startRedis } from '../helpers/brokers.ts'
import { assertComesBack, openNats, startEngine } from '../helpers/brokers/engines.ts'
import { connectAdmin, REDIS_CLIENTS } from '../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startProxy, type Proxy as TcpProxy } from '../helpers/proxy.ts'

/** The documented time limit for detecting an unresponsive broker. */
const DETECTION_SECONDS = 10
const MIB = 1024 * 1024

// A black hole is a connection that stays open but drops all bytes. The tests mostly wait.
t.jobs = 11

for (const { name, create } of REDIS_CLIENTS) {
  for (const role of ['publisher', 'subscriber'] as const) {
    void t.test(`${name}: a black hole on the ${role} connection is detected`, {
      skip: skipWithout('redis-server')
    }, async (t) => {
      const broker = await startRedis(t)
      const admin = await connectAdmin(t, broker.port)
      const proxy = await startProxy(t, broker.port)
      const node = await startEngine(t, redisEngine(create(proxy.port)))
      await node.subscribe('topic')
      const lines = (await admin.ask<string>('CLIENT', 'LIST')).split('\n')
        .filter((line) => (role === 'subscriber') === / sub=1 /.test(line))
      await assertDetected(t, node, proxy, (port) =>
        lines.some((line) => line.includes(` addr=127.0.0.1:${port} `)))
    })
  }
}

for (const isFull of [false, true]) {
  void t.test(`NATS: a black hole ${isFull ? 'with a full socket ' : ''}is detected`, {
    skip: skipWithout('nats-server')
  }, async (t) => {
    const proxy = await startProxy(t, (await startNats(t)).port)
    const connection = await openNats(t, proxy.port, { ignoreClusterUpdates: true })
    const node = await startEngine(t, natsEngine(connection))
    await node.subscribe('topic')
    if (isFull) proxy.stall()
    // More bytes than the kernel buffers.
    const published = Promise.allSettled(Array.from({ length: isFull ? 32 : 0 }, () =>
      node.engine.publish('topic', new Uint8Array(MIB))))
    await assertDetected(t, node, proxy)
    t.ok((await published).every(({ status }) => status === 'rejected'))
  })
}

for (const server of ['redis-server', 'nats-server']) {
  void t.test(`a slow connection to ${server} does not time out`, {
    skip: skipWithout(server)
  }, async (t) => {
    const isRedis = server === 'redis-server'
    const proxy = await startProxy(t, (await (isRedis ? startRedis(t) : startNats(t))).port)
    const node = await startEngine(t, isRedis
      ? redisEngine(REDIS_CLIENTS[0]?.create(proxy.port) as never)
      : natsEngine(await openNats(t, proxy.port, { ignoreClusterUpdates: true })))
    // At this speed, the probes are queued after the publications for 10 s.
    proxy.bytesPerMs = 3000
    await Promise.all(Array.from({ length: 32 }, () =>
      node.engine.publish('topic', new Uint8Array(MIB))))
    t.strictSame(node.turns, ['up'])
  })
}

/** Checks that the engine is down within 10 s, and up again when the proxy forwards. */
async function assertDetected (
  t: Test, node: EngineNode, proxy: TcpProxy, isSelected?: (port: number) => boolean
): Promise<void> {
  proxy.isClosed = true
  proxy.blackHole(isSelected)
  const from = performance.now()
  const seconds = countSeconds(t)
  await node.until(() => node.turns.length === 2, 'down')
  const ms = performance.now() - from
  t.ok(seconds() < DETECTION_SECONDS, `detected after ${seconds()} full seconds`)
  t.ok((node.silentMs[0] ?? 0) >= ms - 1, `${node.silentMs[0]} ms of silence in ${ms} ms`)
  t.match(node.reasons[0], { message: /does not answer/ })
  await assertComesBack(t, node, () => proxy.reconnect())
}

/**
 * Counts the ticks of a timer of one second. The engines count such ticks too, and Node runs timers
 * of the same length in turn, so a busy machine delays both counts alike.
 */
function countSeconds (t: Test): () => number {
  let seconds = 0
  const timer = setInterval(() => { seconds++ }, 1_000)
  t.teardown(() => clearInterval(timer))
  return () => seconds
}
