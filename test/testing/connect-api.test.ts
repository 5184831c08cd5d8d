import proxy from '@fastify/http-proxy'
import Fastify from 'fastify'
import t from 'tap'
import { createProcedure, defineWebsocketRoute, typed } from '../../src/index.ts'
import { connect } from '../../src/testing/index.ts'
import { startServer, type Teardown } from '../helpers/server.ts'

const at = new Date(0)
const procedure = createProcedure()
const route = defineWebsocketRoute({
  websocketHandler: {
    procedures: {
      now: procedure.query({ handler: () => ({ at }) }),
      count: procedure.stream({ async * handler () { yield * [1, 2] } }),
      watch: procedure.join({
        message: typed<Date>(),
        handler: (_input, call) => call.subscribe('times')
      }),
      say: procedure.mutation({
        input: typed<Date>(),
        handler (time, { server }) { server.websock.broadcast('times', time) }
      }),
      forbidden: procedure.query({
        handler () { throw Object.assign(new Error('No'), { statusCode: 403 }) }
      })
    }
  }
})

async function start (t: Teardown) {
  const { app } = await startServer(t, (app) => { app.get('/ws', route) })
  return (url = '/ws') => connect<typeof route>(app, url)
}

void t.test('the api of connect calls each kind of procedure', async (t) => {
  const open = await start(t)
  const [ann, bob] = [await open(), await open()]
  const result: { at: Date } = await ann.api.now()
  t.strictSame(result, { at })
  t.strictSame(await ann.api.count(), [1, 2])
  const room = await ann.api.watch()
  await bob.api.say(at)
  t.strictSame(await room.next(), at)
  const error = await ann.api.forbidden().catch((error: unknown) => error)
  t.has(error, { statusCode: 403, procedure: 'forbidden' })
  // @ts-expect-error The input is a date.
  await bob.api.say('now')
})

void t.test('a call says that the upgrade was rejected', async (t) => {
  const client = await (await start(t))('/elsewhere')
  await t.rejects(client.api.now(), { message: /the upgrade was refused[^]*404/ })
})

void t.test('a test that writes calls by hand reads their replies, with dates', async (t) => {
  const client = await (await start(t))()
  client.sendRaw('{"$call":"now","ref":1}')
  const frame = { $reply: 1, result: { at }, $dates: { result: { at: 1 } } }
  t.strictSame(await client.next(), frame)
})

const proxiedRoute = defineWebsocketRoute({
  websocketHandler: { procedures: { now: createProcedure().query({ handler: () => ({ at }) }) } }
})

void t.test('calls a procedure through an app that only proxies its route', async (t) => {
  const upstream = await startServer(t, (app) => { app.get('/ws', proxiedRoute) })
  const gateway = Fastify()
  t.teardown(() => gateway.close())
  await gateway.register(proxy, { upstream: upstream.app.listeningOrigin, websocket: true })

  await using client = await connect<typeof proxiedRoute>(gateway, '/ws')
  t.strictSame(await client.api.now(undefined), { at })
})
