// A monorepo in which a shared package imports another copy of the package than the server.
import t from 'tap'
import { WebSocket } from 'ws'
import { connect as connectClient, createApi } from '../../src/client/index.ts'
import * as own from '../../src/index.ts'
import { loadBuilt } from '../helpers/built.ts'
import { connect } from '../helpers/client.ts'
import { startServer, startUntyped } from '../helpers/server.ts'

const copy: typeof own = loadBuilt('fastify-websock')

void t.test('typed() of a second copy keeps dates', async (t) => {
  t.not(copy.typed, own.typed)
  const echo = copy.createProcedure().query({
    input: copy.typed<{ at: Date }>(),
    output: copy.typed<{ at: Date, wasDate: boolean }>(),
    handler: ({ at }) => ({ at, wasDate: at instanceof Date })
  })
  const server = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { procedures: { echo } } })
  })
  const client = connectClient(server.url('/'), { WebSocket })
  t.teardown(() => client.close())
  const api = createApi(client as never) as { echo: (input: unknown) => Promise<unknown> }
  t.strictSame(await api.echo({ at: new Date(0) }), { at: new Date(0), wasDate: true })
})

void t.test('the error of createCaller of a second copy names that cause', async (t) => {
  const procedures = { one: copy.createProcedure().query({ handler: () => 1 }) }
  const { app } = await startServer(t, () => {})
  t.throws(() => copy.createCaller(procedures, { server: app }), {
    code: 'FST_WEBSOCK_INVALID_CALLER', message: /second copy of the package/
  })
})

void t.test('a JSON Schema into which typed() is spread is still validated', async (t) => {
  const receive = { ...copy.typed(), type: 'object', required: ['text'] }
  const server = await startUntyped(t, {
    schema: { websocket: { receive } },
    websocketHandler: { handleIn: (_message, _state, ws) => ws.push('handled') }
  })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask({ text: 'hello' }), 'handled')
  client.send({})
  t.equal((await client.closed).code, 1008)
})
