import proxy from '@fastify/http-proxy'
import Fastify from 'fastify'
import t from 'tap'
import { createProcedure, defineWebsocketRoute } from '../../src/index.ts'
import { connect } from '../../src/testing/index.ts'
import { startServer } from '../helpers/server.ts'

const at = new Date(0)
const route = defineWebsocketRoute({
  websocketHandler: { procedures: { now: createProcedure().query({ handler: () => ({ at }) }) } }
})

void t.test('calls a procedure through an app that only proxies its route', async (t) => {
  const upstream = await startServer(t, (app) => { app.get('/ws', route) })
  const gateway = Fastify()
  t.teardown(() => gateway.close())
  await gateway.register(proxy, { upstream: upstream.app.listeningOrigin, websocket: true })

  await using client = await connect<typeof route>(gateway, '/ws')
  t.strictSame(await client.api.now(undefined), { at })
})
