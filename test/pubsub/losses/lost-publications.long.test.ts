import { createClient } from 'redis'
import t, { type Test } from 'tap'
import { localEngine } from '../../../src/engines/local-engine.ts'
import { natsEngine } from '../../../src/engines/nats-engine.ts'
import { postgresEngine } from '../../../src/engines/postgres-engine.ts'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import type { Engine } from '../../../src/index.ts'
import { createFolder, startNats, startRedis } from '../../helpers/brokers.ts'
import { openNats } from '../../helpers/brokers/engines.ts'
import { skipWithoutLocal } from '../../helpers/brokers/local-nodes.ts'
import { createPool, startPostgres } from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { connect } from '../../helpers/client.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { until } from '../../helpers/until.ts'
import { MISSED, startViewNode, type ViewNode } from '../live-views.ts'

const BROKERS = {
  'redis-server': {
    start: startRedis,
    createEngine: (_t: Test, port: number) =>
      redisEngine(createClient({ socket: { host: '127.0.0.1', port } }))
  },
  postgres: {
    start: startPostgres,
    createEngine: (t: Test, port: number) => postgresEngine(createPool(t, port))
  },
  'nats-server': {
    start: startNats,
    createEngine: async (t: Test, port: number) => natsEngine(await openNats(t, port))
  }
}

// Each test has its own broker.
t.jobs = 4

/** Asserts that a join and a plain route on the second node reload after `lose` on the first. */
async function assertReloads (
  t: Test, engines: readonly [Engine, Engine], lose: (writer: ViewNode) => Promise<void>
): Promise<void> {
  const writer = await startViewNode(t, engines[0])
  const reader = await startViewNode(t, engines[1])
  await until(() => [writer, reader].every(({ websock }) =>
    websock.ready() && websock.stats().presence.nodes === 2))
  const { client } = await reader.open('watch', 'board')
  await reader.open('watch', 'untouched')
  const plain = await connect(t, reader.url('/plain/board'))
  await plain.next()
  await lose(writer)
  t.equal(await plain.next(), 'gap')
  await until(() => reader.interruptions.length > 0, 'the announcement')
  t.match(await client.nextJson(), { $ended: 1, error: MISSED })
  t.strictSame(reader.interruptions.map(({ name }) => name), ['board'])
}

for (const [program, { start, createEngine }] of Object.entries(BROKERS)) {
  void t.test(`views reload if only the publisher was cut off from ${program}`, {
    skip: skipWithout(program)
  }, async (t) => {
    const { port } = await start(t)
    const proxy = await startProxy(t, port)
    const engines = [await createEngine(t, proxy.port), await createEngine(t, port)] as const
    await assertReloads(t, engines, async ({ websock }) => {
      proxy.disconnect()
      websock.broadcast('board', { n: 1 })
      await until(() => websock.lostPublications === 1)
      proxy.reconnect()
    })
  })
}

void t.test('views reload after an overflow of the local engine', {
  skip: skipWithoutLocal
}, async (t) => {
  const folder = createFolder(t)
  const large = { text: 'x'.repeat(1_000_000) }
  await assertReloads(t, [localEngine(folder), localEngine(folder)], async ({ websock }) => {
    for (let n = 0; n < 16; n++) websock.broadcast('bulk', large)
    websock.broadcast('board', large)
  })
})
