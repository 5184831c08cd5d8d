import type { JsonSchemaToTsProvider } from '@fastify/type-provider-json-schema-to-ts'
import t from 'tap'
import { Type } from 'typebox'
import { connect } from '../helpers/client.ts'
import { startServer, startUntyped } from '../helpers/server.ts'

void t.test('a partial update stays partial only if its schema has no defaults', async (t) => {
  const relay = async (muted: { default?: boolean }) => {
    const Settings = Type.Object({ volume: Type.Number(), muted: Type.Boolean(muted) })
    const Update = Type.Partial(Settings)
    const server = await startUntyped(t, {
      schema: { websocket: { receive: Update, send: Update } },
      websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
    })
    const client = await connect(t, server.url('/'))
    return client.askJson({ volume: 1 })
  }
  t.strictSame(await relay({}), { volume: 1 })
  t.strictSame(await relay({ default: false }), { volume: 1, muted: false })
})

void t.test('the json-schema-to-ts flag makes a defaulted property optional', async (t) => {
  type Provider = JsonSchemaToTsProvider<{
    ValidatorSchemaOptions: { keepDefaultedPropertiesOptional: true }
  }>
  const receive = {
    type: 'object', properties: { limit: { type: 'integer', default: 20 } }
  } as const
  const server = await startServer(t, (app) => {
    app.withTypeProvider<Provider>().get('/', {
      schema: { websocket: { receive } },
      websocketHandler: {
        handleIn (message, _state, ws) {
          // @ts-expect-error The property may be undefined.
          const limit: number = message.limit
          return ws.push(typeof limit)
        }
      }
    })
  })
  t.equal(await (await connect(t, server.url('/'))).ask({}), 'undefined')
})
