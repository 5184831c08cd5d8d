import { createClient } from 'redis'
import t from 'tap'
import { localEngine } from '../../../src/engines/local-engine.ts'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import websock, { type Engine, type EngineLog } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { createFolder, startRedis } from '../../helpers/brokers.ts'
import { skipOnWindows, skipWithout } from '../../helpers/browser.ts'
import {
  logsMatching, readHistory, SkippingClock, startNode
} from '../../helpers/pubsub/kept-nodes.ts'
import { readNumbers, join, room } from '../../helpers/pubsub/kept-rooms.ts'
import { buildApp, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

/** A job that registers the plugin and never listens. */
async function registerWorker (t: Teardown, engine: Engine) {
  const worker = buildApp(t)
  await worker.app.register(websock, { engine })
  return worker
}

/** A worker gives up connecting and flushing after 5 s, which a busy machine can exceed. */
function extendBrokerTimeouts (t: Teardown): void {
  const { setTimeout } = globalThis
  globalThis.setTimeout = ((run: (...args: unknown[]) => void, ms = 0, ...args: unknown[]) =>
    setTimeout(run, ms === 5_000 ? 120_000 : ms, ...args)) as typeof setTimeout
  t.teardown(() => { globalThis.setTimeout = setTimeout })
}

const BROKERS: Readonly<Record<string, (t: Teardown) => Promise<() => Engine>>> = {
  async redis (t) {
    const { port } = await startRedis(t)
    return () => redisEngine(createClient({ url: `redis://127.0.0.1:${port}` }))
  },
  async local (t) {
    const folder = createFolder(t)
    return () => localEngine(folder)
  },
  async 'a log without appendOnce' () {
    const network = new MemoryNetwork({ log: true })
    return () => {
      const engine = network.createEngine()
      delete (engine.log as EngineLog).appendOnce
      return engine
    }
  }
}

for (const [name, startBroker] of Object.entries(BROKERS)) {
  const skip = (name === 'redis' && skipWithout('redis-server')) ||
    (name === 'local' && skipOnWindows('localEngine'))
  void t.test(`${name}: a worker's messages arrive`, { skip }, async (t) => {
    extendBrokerTimeouts(t)
    const createEngine = await startBroker(t)
    const server = await startNode(t, createEngine())
    const follower = await join(t, server, '/rooms/a')
    const infos: unknown[] = []
    server.app.websock.subscribe('plain', { handleInfo: (info) => { infos.push(info) } })
    await server.app.websock.subscriptionReady('plain')

    await t.test('if it awaits a kept broadcast without app.ready()', async (t) => {
      const { app } = await registerWorker(t, createEngine())
      t.type(await app.websock.broadcast(room('a'), { event: 'said', n: 1 }), 'string')
      t.strictSame(await readNumbers(follower, 1), [1])
    })

    await t.test('if it closes without awaiting its kept broadcasts', async (t) => {
      const { app } = await registerWorker(t, createEngine())
      for (const n of [2, 3]) void app.websock.broadcast(room('a'), { event: 'said', n })
      await app.close()
      t.strictSame(await readNumbers(follower, 2), [2, 3])
    })

    for (const awaitsReady of [false, true]) {
      const when = awaitsReady ? 'after' : 'without'
      await t.test(`if it publishes ${when} app.ready()`, async (t) => {
        const { app } = await registerWorker(t, createEngine())
        if (awaitsReady) await app.ready()
        const sent = [...countUp(3_000), new Date(0)]
        for (const info of sent) app.websock.publish('plain', info)
        await app.close()
        await until(() => infos.length === sent.length, 'all publications')
        t.strictSame(infos.splice(0), sent)
        t.equal(app.websock.lostPublications, 0)
      })
    }
  })
}

void t.test('a worker can clear a history without app.ready()', async (t) => {
  const network = new MemoryNetwork({ log: true })
  const server = await startNode(t, network.createEngine())
  await server.emit('a', 1)
  const { app } = await registerWorker(t, network.createEngine())
  await app.websock.clearHistory(room('a'))
  t.strictSame(await readHistory(t, server), [])
})

void t.test('engineReady starts the engine without app.ready()', async (t) => {
  const { app } = await registerWorker(t, new MemoryNetwork().createEngine())
  t.equal(await app.websock.engineReady(), true)
})

/** Returns an engine that neither connects nor reports a failure. */
function createHangingEngine (): Engine {
  const network = new MemoryNetwork({ log: true })
  network.goDown()
  return network.createEngine()
}

void t.test('a worker without a broker closes after 5 s, and reports its losses', async (t) => {
  const clock = new SkippingClock(t)
  const worker = await registerWorker(t, createHangingEngine())
  const { websock } = worker.app
  websock.broadcast('plain', { n: 1 })
  void websock.broadcast(room('a'), { event: 'said', n: 2 })
  const closed = worker.app.close()
  await clock.advance(5_100)
  await closed
  t.equal(websock.lostPublications, 1)
  t.equal(websock.stats().kept.lost, 1)
  t.equal(logsMatching(worker, /engine is not connected|kept messages are lost/).length, 2)
})

void t.test('at most 16 MiB of publications wait for the first connection', async (t) => {
  const clock = new SkippingClock(t)
  const worker = await registerWorker(t, createHangingEngine())
  for (let n = 0; n < 20; n++) worker.app.websock.broadcast('plain', 'x'.repeat(1_000_000))
  t.equal(worker.app.websock.lostPublications, 4)
  t.equal(logsMatching(worker, /before the engine connected/).length, 1)
  await clock.advance(5_100)
})
