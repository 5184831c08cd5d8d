import { once } from 'node:events'
import { Redis as Ioredis } from 'ioredis'
import { createClient, createSentinel } from 'redis'
import t from 'tap'
import {
  redisEngine, type NodeRedisClient, type RedisEngineOptions
} from '../../../src/engines/redis-engine.ts'
import { EngineNode } from '../../../src/testing/engines/node.ts'
import { createRedis, startRedis } from '../../helpers/brokers.ts'
import {
  assertComesBack, assertSentOnce, DOWN, startEngine
} from '../../helpers/brokers/engines.ts'
import { connectAdmin, countListeners, REDIS_CLIENTS } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { startHeldWire } from './held-wire.ts'

const skip = skipWithout('redis-server')
// Each test has its own broker, and mostly waits.
t.jobs = 4

for (const kind of REDIS_CLIENTS) {
  void t.test(`an engine on ${kind.name}`, { skip }, async (t) => {
    const { port } = await startRedis(t)
    const admin = await connectAdmin(t, port)
    await t.test('has two connections of its own, and leaves the client unchanged', async (t) => {
      const client = kind.create(port)
      await client.connect()
      t.teardown(() => client.disconnect())
      const before = countListeners(client)
      t.equal(await admin.countOthers(), 1)
      const node = await startEngine(t, redisEngine(client))
      await node.subscribe('topic')
      t.equal(await admin.countOthers(), 3)
      t.strictSame(countListeners(client), before)
      await node.stop()
      await admin.until(() => admin.countOthers(), (count) => count === 1)
      t.strictSame(countListeners(client), before)
      t.equal(await (client as { ping(): Promise<string> }).ping(), 'PONG')
    })

    await t.test('starts without a broker, and is up when the broker starts', async (t) => {
      const broker = await createRedis(t)
      const node = await startEngine(t, redisEngine(kind.create(broker.port)), 'down')
      t.match(node.reasons, [{ code: 'ECONNREFUSED' }])
      await t.rejects(node.publish('topic', 1), DOWN)
      await broker.start()
      await node.isUp()
      await node.publish('topic', 1)
      t.strictSame(node.turns, ['down', 'up'])
    })

    await t.test('is down while its password is rejected, then recovers', async (t) => {
      const client = kind.create(port)
      const node = await startEngine(t, redisEngine(client))
      await node.subscribe('topic')
      await admin.ask('CONFIG', 'SET', 'requirepass', 'changed')
      await admin.ask('CLIENT', 'KILL', 'SKIPME', 'yes', 'TYPE', 'pubsub')
      await assertComesBack(t, node, async () => {
        await node.until(() => node.warnings.length > 0, 'the reason')
        if ('status' in client) client.options.password = 'changed'
        else await admin.ask('CONFIG', 'SET', 'requirepass', '')
      })
      t.match(node.warnings[0], { message: /^(NOAUTH|WRONGPASS)/ })
      await admin.ask('CONFIG', 'SET', 'requirepass', '')
    })

    for (const sharded of [false, true]) {
      const mode = sharded ? 'sharded' : 'plain'
      await t.test(`restores no subscription after a reconnect, ${mode}`, async (t) => {
        const node = await startEngine(t, redisEngine(kind.create(port), { sharded }))
        const channels = async (): Promise<string[]> =>
          (await admin.ask<string[]>('PUBSUB', sharded ? 'SHARDCHANNELS' : 'CHANNELS')).sort()
        await node.subscribe('old', 'both')
        t.strictSame(await channels(), ['websock:both', 'websock:old'])
        await admin.ask('CLIENT', 'KILL', 'TYPE', 'pubsub')
        await node.isUp(1)
        await node.subscribe('both', 'new')
        t.strictSame(await channels(), ['websock:both', 'websock:new'])
      })
    }

    await t.test('does not resend a publication that may have been delivered', async (t) => {
      const proxy = await startProxy(t, port)
      const subscriber = await startEngine(t, redisEngine(kind.create(port)))
      const publisher = await startEngine(t, redisEngine(kind.create(proxy.port)))
      await assertSentOnce(t, subscriber, publisher, proxy)
    })

    await t.test('leaks no connection, whenever it is stopped', async (t) => {
      for (let turns = 0; turns < 30; turns++) {
        const node = new EngineNode(redisEngine(kind.create(port)))
        await node.engine.start(node)
        for (let i = 0; i < turns; i++) await admin.ask('PING')
        await node.stop()
      }
      await admin.until(() => admin.countOthers(), (count) => count === 0)
    })

    await t.test('reaches engines on other clients only with the same prefix', async (t) => {
      for (const sharded of [false, true]) {
        const start = (each: typeof kind, options = {}, prefix = 'websock:') =>
          startEngine(t, redisEngine(each.create(port, options), { sharded, prefix }))
        const publishers = [
          await start(kind, { resp: 2, keyPrefix: 'keys:' }),
          await start(kind, { resp: 3, keyPrefix: 'keys:' })
        ]
        const all = [...publishers, ...await Promise.all(REDIS_CLIENTS.map((each) => start(each)))]
        const apart = await start(kind, {}, 'apart:')
        for (const node of [...all, apart]) await node.subscribe('topic')
        for (const [i, node] of [...publishers, apart].entries()) await node.publish('topic', i)
        for (const node of all) {
          await node.receives(2)
          t.strictSame([node.topics, node.numbers], [['topic', 'topic'], [0, 1]])
        }
        await apart.receives(1)
        t.strictSame(apart.numbers, [2])
      }
    })
  })
}

void t.test('stringNumbers of ioredis does not cut a replay short', { skip }, async (t) => {
  const { port } = await startRedis(t)
  const client = new Ioredis(port, '127.0.0.1', { lazyConnect: true, stringNumbers: true })
  const { log } = await startEngine(t, redisEngine(client))
  const keep = { messages: 10, ms: 60_000 }
  for (let i = 0; i < 5; i++) await log.append('k:a', Buffer.alloc(600_000), keep)
  t.equal((await log.read('k:a', undefined, 10)).entries.length, 5)
})

const IMPATIENT_CLIENTS = {
  redis: (port: number) =>
    createClient({ socket: { host: '127.0.0.1', port, socketTimeout: 200 } }),
  ioredis: (port: number) =>
    new Ioredis(port, '127.0.0.1', { lazyConnect: true, socketTimeout: 200 })
}
for (const [name, create] of Object.entries(IMPATIENT_CLIENTS)) {
  void t.test(`a stall above the socketTimeout of ${name} is no outage`, { skip }, async (t) => {
    const wire = await startHeldWire(t, (await startRedis(t)).port)
    const client = create(wire.port)
    const node = await startEngine(t, redisEngine(client))
    await node.subscribe('topic')
    wire.hold()
    const published = Promise.allSettled([node.publish('topic', 1)])
    await wire.untilHeld(/publish/i)

    // The app's own client keeps its timeout, which starts after that of the engine would have.
    const [[error]] = await Promise.all([
      once(client, 'error'), Promise.allSettled([client.connect()])
    ])
    if (client instanceof Ioredis) client.disconnect()
    t.match(error.message, /socket timeout/i)

    wire.release()
    t.match(await published, [{ status: 'fulfilled' }])
    await node.receives(1)
    t.strictSame(node.turns, ['up'])
  })
}

const COMMAND_DEFAULTS: Readonly<Record<string, (url: string) => NodeRedisClient>> = {
  'the option asap': (url) => createClient({ url, commandOptions: { asap: true } }),
  'asap()': (url) => createClient({ url }).asap(),
  'an abortSignal': (url) => createClient({ url }).withAbortSignal(AbortSignal.abort()),
  commandsQueueMaxLength: (url) => createClient({ url, commandsQueueMaxLength: 10 })
}
for (const [name, create] of Object.entries(COMMAND_DEFAULTS)) {
  void t.test(`${name} neither reorders nor drops publications`, { skip }, async (t) => {
    const { port } = await startRedis(t)
    const node = await startEngine(t, redisEngine(create(`redis://127.0.0.1:${port}`)))
    await node.subscribe('topic')
    const numbers = [...Array(50).keys()]
    await Promise.all(numbers.map((n) => node.publish('topic', n)))
    await node.receives(numbers.length)
    t.strictSame(node.numbers, numbers)
  })
}

void t.test('redisEngine throws for an invalid client or option', async (t) => {
  const client = createClient()
  // A sentinel of `redis` 5 cannot be duplicated.
  const oldSentinel = { sSubscribe () {}, getMasterNode () {} }
  const kinds = /a client, cluster or sentinel of `redis` 6, or .* `ioredis` 6, got undefined/
  for (const [code, message, given, options] of [
    ['INVALID_CLIENT', kinds, undefined],
    ['INVALID_CLIENT', /sentinel of `redis` 6, /, oldSentinel],
    ['INVALID_CLIENT', /got 'redis:/, 'redis://localhost'],
    ['INVALID_CLIENT', /got \[Function/, createClient],
    [
      'INVALID_OPTION', /`sharded` of redisEngine must be a boolean, got 'yes'/, client,
      { sharded: 'yes' }
    ],
    [
      'INVALID_OPTION', /`prefix` of redisEngine must be a string of at most 256 characters, got 5/,
      client, { prefix: 5 }
    ],
    ['INVALID_OPTION', /`prefix`/, client, { prefix: 'x'.repeat(257) }],
    ['INVALID_OPTION', /redisEngine must be an object, got 'x'/, client, 'x'],
    [
      'UNKNOWN_OPTION', /`shard` of redisEngine. Known are: sharded, prefix/, client,
      { shard: true }
    ]
  ] as const) {
    const create = () => redisEngine(given as typeof client, options as RedisEngineOptions)
    t.throws(create, { code: `FST_WEBSOCK_${code}`, message })
  }
  redisEngine(client, { sharded: false, prefix: '' })
})

void t.test('an unsupported client version reports down with the reason', async (t) => {
  const nothing = (): void => {}
  const sentinel = createSentinel({ name: 'main', sentinelRootNodes: [] })
  Object.defineProperty(sentinel, '_execute', { value: undefined })
  const cluster = {
    sSubscribe: nothing,
    nodeClient: nothing,
    duplicate: () => ({
      on: nothing,
      connect: async () => {},
      destroy: nothing,
      slots: [],
      masters: [{ address: 'a' }],
      nodeClient: async () => ({ duplicate: nothing })
    })
  }
  const duplicate = (): never => { throw new Error('is not duplicated') }
  const refusing = {
    sSubscribe: nothing, getPubSubListeners: nothing, sendCommand: nothing, duplicate
  }
  const refusingIoredis = { ssubscribe: nothing, duplicate, options: {} }
  const noAccess = /This version of `redis` does not give access to the clients of its servers/
  for (const [client, message] of [
    [sentinel, noAccess],
    [cluster, noAccess],
    [refusing, /is not duplicated/],
    [refusingIoredis, /is not duplicated/]
  ] as const) {
    const node = await startEngine(t, redisEngine(client), 'down')
    t.match(node.reasons[0], { message })
    await node.stop()
    t.strictSame(node.turns, ['down'])
  }
})
