import fastifyWebsocket from '@fastify/websocket'
import { type } from 'arktype'
import t, { type Test } from 'tap'
import websock, { typed } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect } from '../helpers/client.ts'
import { buildApp, echo, startRoute, startUntyped } from '../helpers/server.ts'

/** Declares a WebSocket route with further route options, and returns the warnings. */
async function warningsFor (t: Test, options: object): Promise<string[]> {
  const { app, logs } = buildApp(t)
  await app.register(websock)
  app.get('/', { ...options, websocketHandler: echo })
  await app.ready()
  for (const { level } of logs) t.equal(level, 40)
  return logs.map(({ msg }) => msg)
}

void t.test('a message schema outside schema.websocket logs where it belongs', async (t) => {
  t.strictSame(await warningsFor(t, { schema: { send: { type: 'object' } } }), [
    'GET:/: `schema.send` has no effect. Write `schema: { websocket: { send } }`'
  ])
})

void t.test('the route options of Fastify and of other plugins log nothing', async (t) => {
  for (const options of [
    { bodyLimit: 100, logLevel: 'warn', config: { rateLimit: { max: 5 } }, helmet: false },
    { compress: false },
    { rateLimit: { max: 5, timeWindow: '1 minute' } },
    { engine: 'handlebars' },
    { maxMessageBytes: undefined },
    { maxMessageBytes: 100, websocketOptions: { maxMessageBytes: 100 } }
  ]) {
    t.strictSame(await warningsFor(t, options), [], JSON.stringify(options))
  }
})

for (const hasEngine of [false, true]) {
  const where = hasEngine ? 'with an engine' : 'without an engine'

  void t.test(`a ref to an id of the app's own says that it is no address ${where}`, async (t) => {
    const options = hasEngine ? { engine: new MemoryNetwork().createEngine() } : {}
    const { app, logs } = await startRoute(t, echo, {}, { websock: options })
    await t.rejects(app.websock.ref('pump-7').ask({ event: 'reboot' }), {
      code: 'FST_WEBSOCK_NO_ANSWER', statusCode: 504, message: /no valid address\. Pass a `ws\.id`/
    })
    t.equal(app.websock.ref('pump-7').post('reboot'), false)
    t.equal(app.websock.ref('pump-7').close(), false)
    t.equal(logs.length, 1)
    t.match(logs[0], { level: 40, msg: /^`app\.websock\.ref` got a string that is not the/ })
  })
}

void t.test('an id with a dot, and one that is passed as `except`, log a warning', async (t) => {
  const { app, logs } = await startRoute(t, echo)
  app.websock.ref('pump.7')
  app.websock.broadcast('room', 'hello', { except: 'ann' })
  app.websock.publish('room', 'hello', { except: 'bob' })
  t.strictSame(logs.map(({ msg }) => msg.split(' ')[0]), ['`app.websock.ref`', '`except`'])
})

void t.test('the address of a closed connection, or an empty one, logs nothing', async (t) => {
  const { app, url, logs } = await startRoute(t, { init: (_args, ws) => ws.push(ws.id) })
  const address = String(await (await connect(t, url('/'))).next())
  await app.websock.drain()
  await t.rejects(app.websock.ref(address).ask({}), { message: /its connection has ended/ })
  app.websock.broadcast('room', 'hello', { except: address })
  app.websock.broadcast('room', 'hello', { except: '' })
  t.strictSame(logs, [])
})

void t.test('a later registration of @fastify/websocket is told to be removed', async (t) => {
  const { app } = buildApp(t)
  await app.register(websock)
  t.throws(() => app.register(fastifyWebsocket), {
    code: 'FST_WEBSOCK_FOREIGN_PLUGIN', message: /remove your own registration.*`verifyClient`/
  })
})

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
