// JavaScript programs may pass null for options that they do not have.
import t from 'tap'
import { topic, typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { outcomeOf, serve } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { startUntyped } from '../helpers/server.ts'

const schema = { websocket: { send: typed() } }

void t.test('`follow`, and `broadcast` on a kept topic, accept null as options', async (t) => {
  const news = topic('news', { keep: { ms: 60_000, messages: 10 } })
  const { app, url } = await startUntyped(t, {
    schema,
    websocketHandler: {
      async init (_args, ws) {
        await ws.follow(news, undefined, null)
        return ws.push('following')
      }
    }
  })
  const client = await connect(t, url('/'))
  t.equal(await client.nextJson(), 'following')
  await app.websock.broadcast(news, { text: 'hello' }, null as never)
  t.hasStrict(await client.nextJson(), { text: 'hello' })
})

void t.test('`ask` accepts null as options', async (t) => {
  const { url } = await startUntyped(t, {
    schema, websocketHandler: { init: async (_args, ws) => ws.push((await ws.ask({}, null)).name) }
  })
  const client = await connect(t, url('/'))
  const { ref } = await client.nextJson<{ ref: string }>()
  t.equal(await client.askJson({ ref, name: 'ann' }), 'ann')
})

void t.test('`call.error` accepts null as options', async (t) => {
  const { api } = await serve(t, 'typebox', {
    buy: procedure.mutation({
      errors: { SOLD_OUT: typed() },
      handler (_input, call) { throw call.error('SOLD_OUT', 1, null) }
    })
  })
  t.match(await outcomeOf(api.buy()), { statusCode: 400, code: 'SOLD_OUT', data: 1 })
})
