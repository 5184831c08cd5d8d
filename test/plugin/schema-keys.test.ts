import { type } from 'arktype'
import t from 'tap'
import { typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { startUntyped } from '../helpers/server.ts'

void t.test('an unknown key of schema.websocket fails at startup', async (t) => {
  const starting = startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed(), recieve: { open: typed() } } },
    websocketHandler: { on: { event: { open () {} } } }
  })
  await t.rejects(starting, {
    code: 'FST_WEBSOCK_INVALID_SCHEMA',
    message: /`schema\.websocket\.recieve`.*the known schemas are receive, send/
  })
})

void t.test('a schema that is no object fails at startup', async (t) => {
  const starting = startUntyped(t, {
    schema: { websocket: { receive: 'string' } },
    websocketHandler: { handleIn () {} }
  })
  await t.rejects(starting, {
    code: 'FST_WEBSOCK_INVALID_SCHEMA',
    message: /`schema\.websocket\.receive`.*it is not an object/
  })
})

void t.test('a schema may be a function', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: type({ count: 'number' }) } },
    validatorCompiler: ({ schema }: any) => (value: unknown) => schema.allows(value),
    websocketHandler: { handleIn: ({ count }: any, _state, ws) => ws.push(String(count + 1)) }
  })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask({ count: 1 }), '2')
  client.send({ count: 'one' })
  t.equal((await client.closed).code, 1008)
})
