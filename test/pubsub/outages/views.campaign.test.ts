// The outage of restaurant.ts in real time, with a Redis that is 20 ms away.
import { setTimeout as later } from 'node:timers/promises'
import { createClient } from 'redis'
import t from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { startRedis } from '../../helpers/brokers.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startDistantLink } from '../../helpers/pubsub/busy-node.ts'
import { expectOutageSurvived } from './restaurant.ts'

t.jobs = 2

for (const fault of ['unavailable', 'unresponsive']) {
  void t.test(`writes continue and views are honest while Redis is ${fault}`, {
    skip: skipWithout('redis-server'), timeout: 300_000
  }, async (t) => {
    const link = await startDistantLink(t, (await startRedis(t)).port)
    const socket = { host: '127.0.0.1', port: link.port }
    await expectOutageSurvived(t, {
      engines: [redisEngine(createClient({ socket })), redisEngine(createClient({ socket }))],
      begin () {
        if (fault === 'unavailable') return link.disconnect()
        link.isClosed = true
        link.blackHole()
      },
      end: () => link.reconnect(),
      // Until a node has detected the silence, each new join holds its connection's calls for 5 s.
      newPageAtMs: fault === 'unavailable' ? 1_000 : 10_000,
      pass: later
    })
  })
}
