import type { FastifyPluginAsync } from 'fastify'
import { types, type Pool } from 'pg'
import t, { type Test } from 'tap'
import type * as Library from '../../../src/index.ts'
import { createDatabase, startPostgres } from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { loadBuilt, loadExample } from '../../helpers/built.ts'
import { connect } from '../../helpers/client.ts'
import { buildApp, listen } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

// The recipe imports the built package, so this test does too.
const websock = loadBuilt('fastify-websock') as typeof Library.default & typeof Library
const { ordersOf, outboxRelay } = loadExample('recipes/outbox') as {
  ordersOf: (customerId: number) => Library.KeptTopic<object>
  outboxRelay: FastifyPluginAsync<{ db: Pool }>
}

void t.test('the outbox relay drops no valid row', { skip: skipWithout('postgres') }, async (t) => {
  const postgres = await startPostgres(t)

  async function setUp (t: Test) {
    const db = await createDatabase(t, postgres)
    await db.query(`CREATE TABLE outbox (
      id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
      topic text NOT NULL DEFAULT 'customer-orders 1',
      message jsonb NOT NULL)`)
    const { app, logs } = buildApp(t)
    await app.register(websock)
    await app.register(outboxRelay, { db })
    app.get('/orders', {
      schema: { websocket: { send: websock.typed<object>() } },
      websocketHandler: { init: async (_request, ws) => ws.push(await ws.follow(ordersOf(1))) }
    })
    const client = await connect(t, (await listen(app)).url('/orders'))
    await client.next()
    const insert = (count: number) => db.query(`INSERT INTO outbox (message)
      SELECT jsonb_build_object('id', id) FROM generate_series(1, $1) AS id`, [count])
    return { app, logs, client, insert }
  }

  await t.test('when the app has replaced the type parsers of pg', async (t) => {
    const { INT8, JSONB } = types.builtins
    for (const [type, replacement] of [[INT8, BigInt], [JSONB, String]] as const) {
      const parser = types.getTypeParser(type)
      types.setTypeParser(type, replacement)
      t.teardown(() => types.setTypeParser(type, parser))
    }
    const { client, insert } = await setUp(t)
    // More than nine, because as strings, their ids would be in another order.
    await insert(12)
    for (let id = 1; id <= 12; id++) t.hasStrict(await client.nextJson(), { id })
  })

  await t.test('when a broadcast fails for another reason than its message', async (t) => {
    const { app, logs, client, insert } = await setUp(t)
    const failing = t.capture(app.websock, 'broadcast', () => Promise.reject(new Error('a bug')))
    await insert(1)
    await until(() => logs.length > 0)
    t.match(logs, [{ msg: /the outbox relay has failed/, err: { message: 'a bug' } }])
    failing.restore()
    t.hasStrict(await client.nextJson(), { id: 1 })
  })
})
