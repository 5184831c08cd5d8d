import { createClient } from 'redis'
import t from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { REDIS, startBroker } from '../../helpers/brokers.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startServer } from '../../helpers/server.ts'

void t.test('an app without kept topics needs only pub/sub, under any eviction policy', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const acl = 'on nopass resetkeys resetchannels &websock:* -@all +ping +info +publish ' +
    '+subscribe +unsubscribe'
  const redis = await startBroker(t, {
    ...REDIS,
    args: (port, folder) => [
      ...REDIS.args(port, folder), '--maxmemory', '100mb', '--maxmemory-policy', 'allkeys-lru',
      '--user', 'app', ...acl.split(' ')
    ]
  })
  const client = createClient({ url: `redis://app:any@127.0.0.1:${redis.port}` })
  const { app, logs } = await startServer(t, () => {}, { websock: { engine: redisEngine(client) } })
  t.ok(await app.websock.engineReady())
  app.websock.subscribe('a', {})
  t.ok(await app.websock.subscriptionReady('a'))
  t.strictSame(logs, [])
})
