// Runs "Removing a user during a broker outage" of session-check.md on a node without its broker.
import jwt from '@fastify/jwt'
import { createClient } from 'redis'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startRedis } from '../../helpers/brokers.ts'
import { closeCodeOf, connect } from '../../helpers/client.ts'
import { claimsOf, SECRET } from '../../helpers/login.ts'
import { runBlockWithImports } from '../../helpers/manual/run-block.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const skip = skipWithout('redis-server')

void t.test('users keep working, and a banned one sends nothing more', { skip }, async (t) => {
  const { banned, enter, stopBroker } = await startStaffChat(t)
  const ann = await enter('ann')
  const eve = await enter('eve')
  await stopBroker()
  const bob = await enter('bob')
  banned.add('eve')

  eve.send('"Let me stay"')
  t.equal(await closeCodeOf(eve), 4403)
  t.equal(await closeCodeOf(await enter('eve')), 4403, 'she cannot connect again')
  bob.send('"Hello"')
  t.equal(await ann.nextJson(), 'bob: Hello')
  t.equal(await bob.nextJson(), 'bob: Hello')
})

void t.test('a banned user who only listens is closed at the next check', { skip }, async (t) => {
  const { banned, enter, stopBroker, delays } = await startStaffChat(t)
  const ann = await enter('ann')
  const eve = await enter('eve')
  await until(() => delays.length === 2)
  await stopBroker()
  banned.add('eve')

  t.strictSame(delays.map(({ ms }) => ms), [30_000, 30_000])
  for (const { end } of delays.splice(0)) end()
  t.equal(await closeCodeOf(eve), 4403)
  t.equal(await ann.askJson('"Hello"'), 'ann: Hello')
})

async function startStaffChat (t: Test) {
  const redis = await startRedis(t)
  const engine = redisEngine(createClient({ url: `redis://127.0.0.1:${redis.port}` }))
  const banned = new Set<string>()
  const isBanned = async (user: string) => banned.has(user)

  const delays: Array<{ ms: number, end: () => void }> = []
  function delay (ms: number, _value: undefined, { signal }: { signal: AbortSignal }) {
    return new Promise<void>((resolve, reject) => {
      delays.push({ ms, end: resolve })
      signal.addEventListener('abort', () => reject(signal.reason))
    })
  }

  const { app, url } = await startServer(t, async (app) => {
    await app.register(jwt, { secret: SECRET })
    await runBlockWithImports('example/recipes/session-check.md', '/staff', {
      app, Type, isBanned
    }, { 'node:timers/promises': { setTimeout: delay } })
  }, { websock: { engine } })
  t.equal(await app.websock.engineReady(), true)

  return {
    banned,
    delays,
    enter: (user: string) => connect(t, url('/staff'), {
      headers: { authorization: `Bearer ${app.jwt.sign(claimsOf(user))}` }
    }),
    async stopBroker (): Promise<void> {
      await redis.stop()
      await until(() => app.websock.stats().engine?.connected === false)
    }
  }
}
