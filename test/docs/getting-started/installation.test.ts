// The statements of "Using it with other plugins" on the size of Mercurius' messages.
import mercurius from 'mercurius'
import t from 'tap'
import { connect } from '../../helpers/client.ts'
import { startServer } from '../../helpers/server.ts'

const schema = 'type Query { a: Int }'

void t.test("an app with Mercurius' `maxPayload` does not start", async (t) => {
  const started = startServer(t, (app) =>
    app.register(mercurius, { schema, subscription: { maxPayload: 1000 } }))
  await t.rejects(started, { code: 'MER_ERR_INVALID_OPTS', message: /maxPayload/ })
})

void t.test('`maxMessageBytes` limits the messages of Mercurius', async (t) => {
  const { url } = await startServer(t, async (app) => {
    await app.register(mercurius, { schema, subscription: true })
  }, { websock: { maxMessageBytes: 1000 } })
  const client = await connect(t, url('/graphql'), { protocols: ['graphql-transport-ws'] })
  const init = JSON.stringify({ type: 'connection_init' })
  t.strictSame(await client.askJson(init.padEnd(1000)), { type: 'connection_ack' })
  client.send(init.padEnd(1001))
  t.equal((await client.closed).code, 1009)
})
