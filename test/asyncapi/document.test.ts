import t from 'tap'
import { Type } from '@fastify/type-provider-typebox'
import websock, { typed, type BinaryCodec } from '../../src/index.ts'
import { describe, diagnose, exampleRoutes } from '../helpers/asyncapi.ts'
import { buildApp } from '../helpers/server.ts'
import { asyncapi } from '../../src/asyncapi/index.ts'

const Say = Type.Object(
  { event: Type.Literal('say'), text: Type.String() },
  { title: 'Say it', examples: [{ event: 'say', text: 'hi' }] }
)
const Leave = Type.Object({ event: Type.Literal('leave') }, { description: 'Go.' })
const Said = Type.Object({ event: Type.Literal('said'), text: Type.String() })

void t.test("AsyncAPI's parser accepts every route of the example", async (t) => {
  const { app, document } = await describe(t, exampleRoutes)
  t.strictSame(Object.values(document.channels).map(({ address }) => address).sort(), [
    '/socket', '/ws/answers/{id}', '/ws/chat/{room}', '/ws/connection_timer/{name}', '/ws/echo',
    '/ws/gossip', '/ws/stream'
  ])
  t.strictSame(await diagnose(document), [])
  t.strictSame(await diagnose(app.asyncapi({ yaml: true })), [], 'the same as YAML')
  t.ok('ws.gossip.send' in document.operations)
  t.notOk('ws.gossip.receive' in document.operations, 'it has no handleIn')
  const { messages } = document.channels['socket']!
  t.ok(Object.keys(messages).length > 30)
  const title = 'Tell a player of another game something'
  t.match(messages['receive.tells.send'], { name: 'tells/send', title })
})

void t.test('answers to questions are the reply of the send operation', async (t) => {
  const { document } = await describe(t, (app) => app.get('/', {
    schema: {
      websocket: { send: Said, answer: Type.Object({ allow: Type.Boolean() }, { title: 'yes' }) }
    },
    websocketHandler: {}
  }))
  t.strictSame(await diagnose(document), [])
  const channel = { $ref: '#/channels/root' }
  t.match(document.operations, {
    'root.send': { reply: { channel, messages: [{ $ref: `${channel.$ref}/messages/answer.yes` }] } }
  })
  t.match(document.channels['root']?.messages['answer.yes'], {
    summary: 'Answers a question, and repeats its ref',
    payload: { properties: { allow: { type: 'boolean' } } }
  })
})

void t.test('a route has its address, handshake, messages, security and texts', async (t) => {
  const query = Type.Object({
    since: Type.Optional(Type.Integer()), limit: Type.Integer({ default: 5 }), nick: Type.String()
  })
  const room = Type.String({ minLength: 1, description: 'its name', examples: ['lobby'] })
  const info = Type.Object({ secret: Type.String() })
  const flow = { tokenUrl: 'https://example.com/token', availableScopes: { talk: 'to talk' } }
  const { document } = await describe(t, (app) => app.register(async (child) => {
    child.get('/rooms/:room', {
      schema: {
        summary: 'A room',
        description: 'Talk.',
        tags: ['chat'],
        security: [{ session: [] }, { oauth: ['talk'] }],
        params: Type.Object({ room }),
        querystring: query,
        headers: Type.Object({ 'x-version': Type.String() }),
        websocket: { receive: Type.Union([Say, Leave]), send: Said, info }
      },
      websocketOptions: { subprotocols: ['chat.2', 'chat.1'], requireSubprotocol: true },
      websocketHandler: { handleIn () {} }
    })
  }, { prefix: '/v1' }), {
    info: { title: 'Rooms', version: '2.0.0' },
    tags: [{ name: 'chat', description: 'All that talks' }],
    servers: { production: { host: 'example.com', protocol: 'wss' } },
    securitySchemes: {
      session: { type: 'httpApiKey', in: 'cookie', name: 'sid' },
      oauth: { type: 'oauth2', flows: { clientCredentials: flow } }
    }
  })
  t.strictSame(await diagnose(document), [])
  t.match(document, {
    asyncapi: '3.1.0',
    info: { title: 'Rooms', version: '2.0.0', tags: [{ name: 'chat' }] }
  })
  const { tags, parameters, bindings, ...channel } = document.channels['v1.rooms.room']!
  t.match(channel, { address: '/v1/rooms/{room}', title: 'A room', description: 'Talk.' })
  t.strictSame(tags, [{ name: 'chat', description: 'All that talks' }])
  t.match(parameters?.['room'], { description: 'its name', examples: ['lobby'] })
  t.match(parameters?.['room'], { 'x-schema': { type: 'string', minLength: 1 } })
  const { query: described, headers } = bindings.ws
  t.strictSame(described?.['required'], ['nick'], 'a property with a default is not required')
  t.strictSame(headers?.['required'], ['x-version', 'sec-websocket-protocol'])
  t.match(headers, { properties: { 'sec-websocket-protocol': { examples: ['chat.2', 'chat.1'] } } })
  t.strictSame(Object.keys(channel.messages), ['receive.say', 'receive.leave', 'send.said'], 'no infos')
  t.match(channel.messages['receive.say'], {
    name: 'say',
    title: 'Say it',
    contentType: 'application/json',
    examples: [{ payload: { event: 'say', text: 'hi' } }]
  })
  t.match(channel.messages['receive.leave'], { description: 'Go.' })
  t.strictSame(document.operations['v1.rooms.room.receive']?.messages.map(({ $ref }) => $ref), [
    '#/channels/v1.rooms.room/messages/receive.say',
    '#/channels/v1.rooms.room/messages/receive.leave'
  ])
  t.strictSame(document.operations['v1.rooms.room.send']?.action, 'send')
  t.match(document.operations['v1.rooms.room.send']?.security, [
    { $ref: '#/components/securitySchemes/session' },
    { type: 'oauth2', scopes: ['talk'] }
  ])
  t.notMatch(JSON.stringify(document), 'secret')
})

void t.test('raw, typed and binary messages are described', async (t) => {
  const codec: BinaryCodec = {
    opcode: 'binary', contentType: 'application/msgpack', decode: Object, encode: () => Buffer.of()
  }
  const { document } = await describe(t, (app) => {
    app.get('/raw', { websocketHandler: { handleIn () {} } })
    app.get('/silent', { websocketHandler: {} })
    app.get('/typed', {
      schema: { deprecated: true, websocket: { receive: typed<string>(), send: typed<string>() } },
      websocketHandler: { handleIn () {} }
    })
    app.get('/packed', {
      schema: { websocket: { receive: Say, send: Said } },
      websocketOptions: { codec },
      websocketHandler: { handleIn () {} }
    })
    app.get('/plain', { schema: { hide: true }, websocketHandler: {} })
    app.get('/http', () => ({}))
  })
  t.strictSame(await diagnose(document), [])
  t.strictSame(Object.keys(document.channels), ['raw', 'silent', 'typed', 'packed'])
  t.strictSame(Object.keys(document.channels['raw']!.messages), [
    'receive.text', 'receive.binary', 'send.text', 'send.binary'
  ])
  const silent = Object.keys(document.operations).filter((key) => key.startsWith('silent'))
  t.strictSame(silent, ['silent.send'], 'a route without handleIn has no receive operation')
  const { typed: ofTyped, packed } = document.channels
  const contentType = 'application/json'
  t.match(ofTyped!.messages['receive.message'], { payload: {}, deprecated: true, contentType })
  const binary = { contentType: 'application/msgpack', 'x-opcode': 'binary' }
  t.match(packed!.messages['receive.say'], binary)
})

void t.test('details for which AsyncAPI has no field are in texts and extensions', async (t) => {
  const { document } = await describe(t, (app) => {
    const websocketHandler = {}
    app.get('/', {
      schema: { security: [{ a: [], b: [] }] },
      constraints: { host: 'one.example.com' },
      websocketHandler
    })
    app.get('/', { constraints: { host: /^two\./ }, websocketHandler } as never)
    app.get('/', { constraints: { version: '1.2.0' }, websocketHandler })
    app.get('/files/:dir/*', { websocketHandler })
    app.get('/at/:hour(^\\d{2})h:minute(^\\d{2})m/:from-:to', { websocketHandler })
    app.get('/a::b/:odd$name', { websocketHandler })
  }, {
    securitySchemes: {
      a: { type: 'httpApiKey', in: 'query', name: 'a' }, b: { type: 'http', scheme: 'basic' }
    }
  })
  t.strictSame(await diagnose(document), [])
  const channels = Object.values(document.channels)
  t.strictSame(channels.map(({ address }) => address), [
    '/', '/', '/', '/files/{dir}/{wildcard}', '/at/{hour}h{minute}m/{from}-{to}', '/a:b/{odd_name}'
  ])
  t.match(document.operations['root.send']?.description, 'Needed together: a and b.')
  t.strictSame(channels[0]?.servers, [{ $ref: '#/servers/one.example.com' }])
  t.match(channels[1]?.description, 'Only for hosts that match /^two\\./.')
  t.strictSame(channels[2]?.bindings.ws.headers?.['required'], ['accept-version'])
  t.match(channels[3]?.parameters?.['wildcard'], { 'x-wildcard': true })
  t.match(channels[4]?.parameters?.['hour'], { description: 'Matches ^\\d{2}' })
})

void t.test('names of Object.prototype are names like others', async (t) => {
  const { app } = buildApp(t)
  await app.register(websock)
  await app.register(asyncapi)
  const names = ['proto', 'constructor', 'toString']
  for (const name of ['__proto__', ...names.slice(1)]) {
    app.get(`/${name}`, {
      schema: { websocket: { send: { $id: `x/${name}`, type: 'object' } } },
      websocketHandler: {}
    })
  }
  const { channels, components } = app.asyncapi()
  t.strictSame([Object.keys(channels), Object.keys(components.schemas)], [names, names])
})

void t.test('mistakes are errors at start', async (t) => {
  const [OPTION, UNDESCRIBABLE] = ['INVALID_OPTION', 'UNDESCRIBABLE']
  const checked = { validatorCompiler: () => () => true, websocketHandler: { handleIn () {} } }
  for (const [schema, options, code, message] of [
    [{}, { tittle: 1 }, 'UNKNOWN_OPTION', /tittle/],
    [{}, { servers: { a: 'wss://example.com' } }, OPTION, /servers/],
    [{}, { routePrefix: 'docs' }, OPTION, /routePrefix/],
    [{}, { refResolver: {} }, OPTION, /buildLocalReference/],
    [{ security: [{ nobody: [] }] }, {}, UNDESCRIBABLE, /GET:\/.*nobody.*securitySchemes/],
    [{ websocket: { receive: { $ref: 'nowhere#' } } }, {}, UNDESCRIBABLE, /nowhere#.*addSchema/]
  ] as const) {
    const described = describe(t, (app) =>
      app.get('/', { schema, ...checked } as never), options as object)
    await t.rejects(described, { code: `FST_WEBSOCK_${code}`, message }, String(message))
  }
})
