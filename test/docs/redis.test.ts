// Runs the close hook of the page "Redis", next to an engine that has the same client.
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import t, { type Test } from 'tap'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { findCodeBlock } from '../example/helpers.ts'
import { startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { runCode } from './run-block.ts'

const HOOK = findCodeBlock('docs/deployment/redis.md', 'onClose')
const options = { skip: skipWithout('redis-server') }

void t.test('the hook closes a client that the app has connected', options, async (t) => {
  const { app, client } = await start(t, HOOK)
  await client.connect()
  await app.close()
  t.equal(client.isOpen, false)
})

void t.test('the hook skips a client that was never connected', options, async (t) => {
  const { app } = await start(t, HOOK)
  await t.resolves(app.close())
})

void t.test('without its check, the hook makes app.close() reject', options, async (t) => {
  const { app } = await start(t, HOOK.replace('client.isOpen', 'true'))
  await t.rejects(app.close(), { message: 'The client is closed' })
})

void t.test('a client of ioredis stays connected until it is disconnected', options, async (t) => {
  const client = new Redis((await startRedis(t)).port, '127.0.0.1')
  t.teardown(() => client.disconnect())
  const { app } = await startServer(t, () => {}, { websock: { engine: redisEngine(client) } })
  await until(() => client.status === 'ready')
  await app.close()
  t.equal(await client.ping(), 'PONG')
  client.disconnect()
  await until(() => client.status === 'end')
})

async function start (t: Test, hook: string) {
  const client = createClient({ url: `redis://127.0.0.1:${(await startRedis(t)).port}` })
  const { app } = await startServer(t, (app) => {
    return runCode(hook, { app, createClient: () => client })
  }, { websock: { engine: redisEngine(client) } })
  t.equal(await app.websock.engineReady(), true)
  return { app, client }
}
