import t, { type Test } from 'tap'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import type { Engine, EngineListener } from '../../src/index.ts'
import {
  engineConformance, MemoryNetwork, type EngineHarness
} from '../../src/testing/engines/index.ts'
import { startRedis } from '../helpers/brokers.ts'
import { natsHarness, redisHarness } from '../helpers/brokers/engines.ts'
import { connectAdmin, REDIS_CLIENTS } from '../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../helpers/browser.ts'
import type { Teardown } from '../helpers/server.ts'
import { withFakeClock } from './frozen-broker.ts'

/**
 * Mutation tests for the conformance suite. Each entry is a fault, a pattern for the name of the
 * case that must catch it, and the methods that introduce it.
 */
type Mutants = Readonly<Record<string, readonly [fails: RegExp, Break]>>
type Break = (engine: Engine) => Partial<Engine>

/** Returns a view of the object with some methods replaced. */
function change<T extends object> (object: T, changes: Partial<T>): T {
  return new Proxy(object, {
    get (_, name) {
      const value = (name in changes ? changes : object)[name as keyof T] as unknown
      return typeof value === 'function' ? value.bind(object) as unknown : value
    }
  })
}

/** Replaces methods of the listener that the engine receives. */
const withListener = (engine: Engine, broken: (to: EngineListener) => Partial<EngineListener>) =>
  ({ start: (to: EngineListener) => engine.start(change(to, broken(to))) })

const IN_MEMORY: Mutants = {
  'delivers some publications twice': [/each subscriber gets each publication once/, (engine) => {
    let n = 0
    return withListener(engine, (to) => ({
      receive (topic, payload) {
        for (let left = n++ % 50 === 0 ? 2 : 1; left > 0; left--) to.receive(topic, payload)
      }
    }))
  }],
  'changes the order of publications': [/each subscriber gets each publication once/, (engine) => {
    const held: Array<() => void> = []
    let n = 0
    return withListener(engine, (to) => ({
      receive (topic, payload) {
        // It is delivered after later publications of the same publisher and topic.
        if (n % 100 === 7) held.push(() => to.receive(topic, payload))
        else to.receive(topic, payload)
        if (n++ % 100 === 57) held.pop()?.()
      }
    }))
  }],
  'treats payloads as text': [/bytes of any value arrives unchanged/, (engine) => ({
    publish: (topic, payload) => engine.publish(topic, Buffer.from(Buffer.from(payload).toString()))
  })],
  'publishes the whole buffer behind a view': [/a view into a larger buffer/, (engine) => ({
    publish: (topic, { buffer }) => engine.publish(topic, new Uint8Array(buffer as ArrayBuffer))
  })],
  'passes bytes that it overwrites later': [/of 0 to 256 bytes of any value arrives/, (engine) => {
    const shared = new Uint8Array(1024)
    return withListener(engine, (to) => ({
      receive (topic, payload) {
        shared.set(payload)
        to.receive(topic, shared.subarray(0, payload.length))
      }
    }))
  }],
  'delivers its own publications within publish': [/never within publish/, (engine) => {
    let given: EngineListener | undefined
    return {
      ...withListener(engine, (to) => { given = to; return {} }),
      publish (topic, payload) {
        given?.receive(topic, payload)
        return engine.publish(topic, payload)
      }
    }
  }],
  'ignores the case of topics': [/topics of any characters, up to/, (engine) => ({
    subscribe: (topic) => engine.subscribe(topic.toLowerCase()),
    publish: (topic, payload) => engine.publish(topic.toLowerCase(), payload)
  })],
  'does not unsubscribe': [/one unsubscribe ends it/, () => ({ unsubscribe: async () => {} })],
  'rejects unsubscribe for what is not subscribed': [
    /unsubscribe of a topic that is not subscribed does nothing/, (engine) => {
      const topics = new Set<string>()
      return {
        subscribe: (topic) => engine.subscribe(topic).then(() => { topics.add(topic) }),
        async unsubscribe (topic) { if (!topics.delete(topic)) throw new Error('not subscribed') }
      }
    }
  ],
  'confirms a subscription before it is active': [
    /a payload may be a view|the last call decides/, (engine) => ({
      async subscribe (topic) { setTimeout(() => { engine.subscribe(topic).catch(() => {}) }, 50) }
    })
  ],
  'does not report that the broker is gone': [
    /calls down and up by turns/, (engine) => withListener(engine, () => ({ down () {} }))
  ],
  'resubscribes automatically after an outage': [
    /after up only topics that are subscribed again deliver/, (engine) => {
      const topics = new Set<string>()
      return {
        ...withListener(engine, (to) => ({
          up () {
            to.up()
            for (const topic of topics) engine.subscribe(topic).catch(() => {})
          }
        })),
        subscribe: (topic) => engine.subscribe(topics.add(topic) && topic)
      }
    }
  ],
  'resolves publish while the broker is gone': [
    /while the broker is gone, subscribe, unsubscribe and publish reject/, (engine) => ({
      publish: (topic, payload) => engine.publish(topic, payload).catch(() => {})
    })
  ],
  'accepts a second listener': [/a second start rejects/, (engine) => {
    let started: Promise<void> | undefined
    return { start: (listener) => (started ??= engine.start(listener)) }
  }],
  'does not stop': [/the listener is not called after it/, () => ({ stop: async () => {} })]
}

const OVER_FROZEN_REDIS: Mutants = {
  'does not detect an unresponsive broker': [
    /calls down within 10 s after the broker freezes/, (engine) => withListener(engine, (to) => ({
      down (reason, ms) { if (!/does not answer/.test(String(reason))) to.down(reason, ms) }
    }))
  ],
  'does not report how long the broker was silent': [
    /calls down within 10 s after the broker freezes/,
    (engine) => withListener(engine, (to) => ({ down: (reason) => to.down(reason) }))
  ]
}

const OVER_REDIS: Mutants = {
  'never settles calls that are pending when the broker goes': [
    /calls that are pending when the broker goes are settled at down/, (engine) => ({
      subscribe: (topic) => engine.subscribe(topic).catch((error: Error) =>
        /has lost/.test(error.message) ? new Promise(() => {}) : Promise.reject(error))
    })
  ],
  'resolves a rejected subscription': [/reject for topics that the broker refuses/, (engine) => ({
    subscribe: (topic) => engine.subscribe(topic).catch(() => {})
  })]
}

const OVER_NATS: Mutants = {
  'does not report that a subscription was ended': [
    /calls dropped or down when a permission is withdrawn/,
    (engine) => withListener(engine, () => ({ dropped () {} }))
  ]
}

testMutants('a memory network', false, IN_MEMORY, async () => {
  const network = new MemoryNetwork()
  return {
    createEngine: () => network.createEngine(),
    restartBroker: async () => { network.goDown(); network.goUp() }
  }
})
testMutants('Redis', skipWithout('redis-server'), OVER_REDIS, createRedisHarness)
testMutants('a frozen Redis', skipWithout('redis-server'), OVER_FROZEN_REDIS,
  async (t) => withFakeClock(t, await createRedisHarness(t)), { jobs: 1 })
testMutants('NATS', skipWithout('nats-server'), OVER_NATS, natsHarness)

async function createRedisHarness (t: Teardown): Promise<EngineHarness> {
  const broker = await startRedis(t)
  const client = REDIS_CLIENTS[0]?.create(broker.port)
  return redisHarness(broker, () => redisEngine(client as never), async (...command) =>
    (await connectAdmin(t, broker.port)).ask(...command))
}

function testMutants (
  where: string, skip: string | false, mutants: Mutants,
  createHarness: (t: Teardown) => Promise<EngineHarness>, { jobs = 4 } = {}
): void {
  void t.test(`broken engines over ${where} fail the suite`, { skip }, async (t: Test) => {
    // Each engine has its own broker, and some wait for a time limit of the suite.
    t.jobs = jobs
    for (const [what, [fails, broken]] of Object.entries(mutants)) {
      void t.test(`an engine that ${what}`, async (t) => {
        const cases = engineConformance.filter(({ name }) => fails.test(name))
        t.ok(cases.length > 0, 'the suite has a case with that name')
        const harness = await createHarness(t)
        const createEngine = async (): Promise<Engine> => {
          const engine = await harness.createEngine()
          return change(engine, broken(engine))
        }
        const failures: string[] = []
        for (const { name, run } of cases) {
          await run(harness)
          await run({ ...harness, createEngine }).catch(() => failures.push(name))
        }
        t.ok(failures.length > 0, `fails: ${cases.map(({ name }) => name).join('; ')}`)
      })
    }
  })
}
