import t, { type Test } from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { Broker, REDIS, startRedis } from '../../helpers/brokers.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { connectAdmin, REDIS_CLIENTS } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { logsMatching } from '../../helpers/pubsub/kept-nodes.ts'
import { startRedisRooms } from '../../helpers/pubsub/kept-rooms.ts'
import { until } from '../../helpers/until.ts'

const skip = skipWithout('redis-server')
/** Loading takes 50 s, during which Redis responds, unless `key-load-delay` is set to 0. */
const SLOW_LOADING = [
  '--key-load-delay', '10000', '--loading-process-events-interval-bytes', '1024'
]

async function startLoadingRedis (t: Test): Promise<Broker> {
  const first = await startRedis(t)
  const admin = await connectAdmin(t, first.port)
  await admin.ask('CONFIG', 'SET', 'rdbcompression', 'no')
  await admin.ask('EVAL', "for i = 1, 5000 do redis.call('SET', i, string.rep('x', 500)) end", '0')
  await admin.ask('SAVE')
  await first.kill()
  const loading = new Broker({
    ...REDIS,
    args: (port, folder) => [
      ...REDIS.args(port, folder), ...SLOW_LOADING,
      '--maxmemory', '1gb', '--maxmemory-policy', 'allkeys-lru'
    ],
    ready: /Loading RDB/
  }, first.port, first.folder)
  t.teardown(() => loading.kill())
  await loading.start()
  return loading
}

void t.test('every client carries publications while Redis loads its data', { skip }, async (t) => {
  const { port } = await startLoadingRedis(t)
  for (const { name, create } of REDIS_CLIENTS) {
    const node = await startEngine(t, redisEngine(create(port)))
    await node.subscribe(name)
    await node.publish(name, 1)
    await node.receives(1)
    t.strictSame(node.turns, ['up'], name)
  }
  t.match(await (await connectAdmin(t, port)).ask('INFO', 'persistence'), /^loading:1/m)
})

void t.test('a Redis that is loading its data is logged as an outage', { skip }, async (t) => {
  const loading = await startLoadingRedis(t)
  const node = await startRedisRooms(t, loading.port)
  const { websock } = node.app
  void node.broadcastOnce(1)
  await until(() => node.logs.length > 0, 'a log entry')
  t.ok(websock.ready(), 'plain topics work meanwhile')
  await (await connectAdmin(t, loading.port)).ask('CONFIG', 'SET', 'key-load-delay', '0')
  await until(() => websock.stats().kept.held === 0, 'the stored message')
  t.type(await node.broadcastOnce(2), 'string')
  await until(() => node.logs.length > 1, 'the result of the check')

  t.equal(websock.stats().kept.lost, 0)
  t.equal(node.logs.length, 2)
  t.match(node.logs[0], {
    level: 40,
    msg: 'the history is temporarily unavailable',
    err: { message: /^Redis cannot store or read the messages of kept topics yet: LOADING/ }
  })
  t.match(node.logs[1], { err: /maxmemory-policy/ }, 'the setup is checked afterwards')
})

void t.test('a busy Redis is not logged as a wrong setup', { skip }, async (t) => {
  const { port } = await startRedis(t)
  const [admin, blocker] = [await connectAdmin(t, port), await connectAdmin(t, port)]
  const node = await startRedisRooms(t, port)
  await admin.ask('CONFIG', 'SET', 'busy-reply-threshold', '10')
  const killed = t.rejects(blocker.ask('EVAL', 'while true do end', '0'))
  await admin.until(() => admin.ask<string>('PING').catch(String), (text) => /BUSY/.test(text))
  void node.broadcastOnce(1)
  await until(() => logsMatching(node, /temporarily unavailable/).length > 0, 'the warning')
  await admin.ask('SCRIPT', 'KILL')
  await killed
  await until(() => node.app.websock.stats().kept.held === 0, 'the stored message')
  t.strictSame(logsMatching(node, /refuses to keep|reports a problem/), [])
})
