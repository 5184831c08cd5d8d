// Runs the section "Sentinel" of the page "Redis", and the ACL for its client.
import { connect } from 'node:net'
import { runInThisContext } from 'node:vm'
import { Redis } from 'ioredis'
import { createSentinel } from 'redis'
import t, { type Test } from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import websock from '../../../src/index.ts'
import { createRedis, startRedis, type Broker } from '../../helpers/brokers.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { connectAdmin } from '../../helpers/brokers/redis-clients.ts'
import { addressOf, startSentinel } from '../../helpers/brokers/redis-sentinel.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { runBlock } from '../../helpers/manual/run-block.ts'
import { buildApp } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const skip = skipWithout('redis-server')
/** Enough for several of the engine's attempts, each of which has 10 s. */
const PATIENT = { timeoutMs: 60_000 }
const BACKLOG = 8
// Each test has its own servers, and mostly waits.
t.jobs = 3

void t.test('the example skips a dead sentinel', { skip }, async (t) => {
  const sentinels = [await createRedis(t), ...await startSentinels(t, 2)]
  const { app, printed } = await runExample(t, sentinels)
  t.equal(printed.sentinelRootNodes.length, sentinels.length, 'it lists three sentinels')
  t.equal(await app.websock.engineReady(), true)
})

void t.test('the example skips a frozen sentinel', { skip }, async (t) => {
  const sentinels = await startSentinels(t, 3)
  await sentinels[0]!.freeze()
  const { app, client } = await runExample(t, sentinels)
  t.equal(await app.websock.engineReady(PATIENT), true)
  const node = await startEngine(t, redisEngine(client))
  await t.resolves(node.publish('topic', 1))
})

void t.test('the example skips two of five sentinels that accept no connection', {
  skip
}, async (t) => {
  const sentinels = await startSentinels(t, 5)
  for (const sentinel of sentinels.slice(0, 2)) await silence(t, sentinel)
  const { app } = await runExample(t, sentinels)
  t.equal(await app.websock.engineReady(PATIENT), true)
})

void t.test("the app's own client logs a frozen sentinel, and continues", { skip }, async (t) => {
  const sentinels = await startSentinels(t, 3)
  const { sentinelClientOptions } = readSetting('redis')
  const { client, logs } = await runExample(t, sentinels, sentinelClientOptions)
  await client.connect()
  t.teardown(() => client.destroy())
  await sentinels[0]!.freeze()
  await until(() => logs.some(({ msg }) => msg === 'the Redis connection failed'))
  t.equal(await client.set('key', 'value'), 'OK')
})

void t.test('the setting for ioredis skips a frozen sentinel', { skip }, async (t) => {
  const sentinels = await startSentinels(t, 2)
  await sentinels[0]!.freeze()
  const client = new Redis({
    name: 'main',
    sentinels: sentinels.map(addressOf),
    lazyConnect: true,
    ...readSetting('ioredis')
  })
  t.teardown(() => client.disconnect())
  t.equal(await client.set('key', 'value'), 'OK')
})

void t.test('a user with only the rights in the ACL table connects', { skip }, async (t) => {
  const sentinel = await startSentinel(t, await startRedis(t))
  const admin = await connectAdmin(t, sentinel.port)
  await admin.ask('ACL', 'SETUSER', 'app', 'reset', 'on', '>secret', ...readAclRules())
  await admin.ask('ACL', 'SETUSER', 'default', 'off')
  const { app, client, logs } = await runExample(t, [sentinel], {
    ...readSetting('redis').sentinelClientOptions, username: 'app', password: 'secret'
  })
  t.equal(await app.websock.engineReady(PATIENT), true)
  await client.connect()
  t.teardown(() => client.destroy())
  t.equal(await client.set('key', 'value'), 'OK')

  // A client connects even without the right to ping or subscribe, so ask the sentinel.
  const pingingSubscriber = /flags=P .*cmd=ping user=app/
  await until(async () => pingingSubscriber.test(await admin.ask('CLIENT', 'LIST')))
  t.strictSame(await admin.ask('ACL', 'LOG'), [], 'the sentinel has denied nothing')
  t.strictSame(logs, [])
})

/** Returns the options with which the app's own client skips an unresponsive sentinel. */
function readSetting (client: 'redis' | 'ioredis'): { sentinelClientOptions?: object } {
  const pattern = new RegExp(`\`(sentinel[^\`]+)\` with \`${client}\``)
  const [, setting] = pattern.exec(readPage('docs/deployment/redis.md'))!
  return runInThisContext(`({ ${setting} })`)
}

/** Returns the row for the user in `sentinelClientOptions` as arguments of ACL SETUSER. */
function readAclRules (): string[] {
  const row = /^\| The user in `sentinelClientOptions` \| `(.+)` \| (.+) \|$/m
  const [, channels, commands] = row.exec(readPage('docs/deployment/redis.md'))!
  return [channels!, ...commands!.split(', ').map((command) => `+${command.replace(' ', '|')}`)]
}

async function startSentinels (t: Test, count: number): Promise<Broker[]> {
  const redis = await startRedis(t)
  const start = () => startSentinel(t, redis, ['--tcp-backlog', `${BACKLOG}`])
  return await Promise.all(Array.from({ length: count }, start))
}

/** Runs the block with all its options, but with the addresses of `sentinels`. */
async function runExample (t: Test, sentinels: Broker[], sentinelClientOptions?: object) {
  const { app, logs } = buildApp(t)
  let printed!: Parameters<typeof createSentinel>[0]
  let client!: ReturnType<typeof createSentinel>
  await runBlock('deployment/redis', 'sentinelRootNodes', {
    app,
    websock,
    redisEngine,
    createSentinel (options: typeof printed) {
      printed = options
      client = createSentinel({
        ...options,
        sentinelRootNodes: sentinels.map(addressOf),
        ...sentinelClientOptions && { sentinelClientOptions }
      })
      return client
    }
  })
  await app.ready()
  return { app, logs, client, printed }
}

/** Freezes a sentinel and fills its accept queue, so that its port is silent like a dead host's. */
async function silence (t: Test, sentinel: Broker): Promise<void> {
  await sentinel.freeze()
  // Linux queues one connection more than the backlog.
  for (let count = 0; count <= BACKLOG; count++) {
    const socket = connect(addressOf(sentinel))
    t.teardown(() => socket.destroy())
  }
}
