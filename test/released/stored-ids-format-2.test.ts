import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createClient } from 'redis'
import t from 'tap'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { topic } from '../../src/index.ts'
import { REDIS, startBroker } from '../helpers/brokers.ts'
import { connectAdmin } from '../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../helpers/browser.ts'
import stored from './stored/0.5.0-ids-2/clients.json' with { type: 'json' }
import {
  ageRedis, follow, next, shiftRedisTimes, startFollowing, type Message
} from './stored-helpers.ts'

// stored/0.5.0-ids-2/dump.rdb is a Redis that 0.5.0 has written with the prefix `{shop}:`. It has
// ids of format 2, a stream in a spare key (`posts:newest`), and relinked entries (`relinked`).
// Each topic got the messages 0 to 4 with the ids ['stored', n]. In clients.json, `acknowledged`
// has the positions that `broadcast` returned, and `retained` those of the entries in the dump.

const AGE_MS = Date.now() - stored.savedAt
const TOPICS = stored.topics.map(({ name, keep }) => topic<{ Message: Message }>(name, { keep }))

const shift = (position: string): string => shiftRedisTimes(position, AGE_MS)

void t.test('a Redis with ids of format 2', { skip: skipWithout('redis-server') }, async (t) => {
  const { port } = await startBroker(t, REDIS, (folder) =>
    copyFile(join(import.meta.dirname, 'stored/0.5.0-ids-2/dump.rdb'), join(folder, 'dump.rdb')))
  const admin = await connectAdmin(t, port)
  await ageRedis(admin, stored.ttls, AGE_MS)
  // Otherwise format 1 would answer for format 2.
  await admin.ask('DEL', ...await admin.ask<string[]>('KEYS', '*:log:ids:1:*'))
  const client = createClient({ url: `redis://127.0.0.1:${port}` })
  const server = await startFollowing(t, redisEngine(client, { prefix: '{shop}:' }), TOPICS)

  for (const [i, { name, acknowledged, retained }] of stored.topics.entries()) {
    const broadcast = (id: string[]) =>
      server.app.websock.broadcast(TOPICS[i]!, { event: 'new' }, { id })

    await t.test(`${name}: a retry of each id returns its first position`, async (t) => {
      const positions = await Promise.all(acknowledged.map((_, n) => broadcast(['stored', `${n}`])))
      t.strictSame(positions, acknowledged.map(shift))
    })

    await t.test(`${name}: a client recovers, and a new message follows`, async (t) => {
      const [since, ...missed] = retained.map(shift)
      const follower = await follow(t, server, i, since)
      t.match(await next(follower), { event: 'joined', recovered: true })
      for (const [index, position] of missed.entries()) {
        const n = acknowledged.length - missed.length + index
        t.strictSame(await next(follower), { event: 'said', n, position })
      }
      const position = await broadcast(['new'])
      t.strictSame(await next(follower), { event: 'new', position })
    })
  }
})
