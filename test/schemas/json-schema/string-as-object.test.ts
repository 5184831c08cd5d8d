// A string under a `send` schema for objects, as a leftover `JSON.stringify` produces.
import t, { type Test } from 'tap'
import { connect } from '../../helpers/client.ts'
import { addUntyped, startServer } from '../../helpers/server.ts'

const TEXT = '{}'
const BY_CHARACTER = '{"0":"{","1":"}"}'
const LOOSE = { type: 'object', additionalProperties: true }
const WITH_DEFAULT = { type: 'object', properties: { page: { type: 'integer', default: 1 } } }
const CLOSED = { type: 'object', properties: { page: { type: 'integer' } } }
const WITH_CODEC = {
  websocketOptions: { codec: { opcode: 'text', encode: JSON.stringify, decode: JSON.parse } }
}
const WARNING = 'a string was sent as an object: the `send` schema of GET:/one describes ' +
  'objects. Pass the message itself, without JSON.stringify'

type Case = [send: object, expected: string, routeOptions?: object]

/** Starts two routes that send the message to each client. */
function start (t: Test, message: unknown, send: object, routeOptions: object = {}) {
  const createRoute = () => ({
    schema: { websocket: { send } },
    websocketHandler: { init (_args: unknown, ws: any) { ws.send(message) } },
    ...routeOptions
  })
  return startServer(t, (app) => {
    app.addSchema({ $id: 'loose', ...LOOSE })
    // With a response schema, Fastify sets its default compiler on the instance.
    app.get('/http', { schema: { response: { 200: LOOSE } } }, async () => ({}))
    addUntyped(app, { '/one': createRoute(), '/other': createRoute() })
  })
}

const GARBLED: Record<string, Case> = {
  'any object': [LOOSE, BY_CHARACTER],
  'an object with a default': [WITH_DEFAULT, '{"page":1}'],
  'a nullable object': [{ ...LOOSE, nullable: true }, BY_CHARACTER],
  'a shared schema': [{ $ref: 'loose#' }, BY_CHARACTER],
  'any object, with a codec': [LOOSE, BY_CHARACTER, WITH_CODEC],
  'optional fields, with a codec': [CLOSED, '{}', WITH_CODEC]
}

for (const [name, [send, expected, routeOptions]] of Object.entries(GARBLED)) {
  void t.test(`warns once for each route, and still sends the object: ${name}`, async (t) => {
    const { url, logs } = await start(t, TEXT, send, routeOptions)
    for (const path of ['/one', '/one', '/other']) {
      t.equal(await (await connect(t, url(path))).next(), expected)
    }
    t.strictSame(logs.map(({ route }) => route), ['/one', '/other'])
    t.hasStrict(logs[0], { level: 40, schema: 'send', msg: WARNING })
  })
}

const wrapping = { serializerCompiler: () => (data: unknown) => JSON.stringify({ data }) }
const INTENDED: Record<string, Case> = {
  'a schema for strings': [{ type: 'string' }, '"{}"'],
  'a schema for strings, with a codec': [{ type: 'string' }, '"{}"', WITH_CODEC],
  'a union with strings': [{ anyOf: [LOOSE, { type: 'string' }] }, '"{}"'],
  'a schema for anything': [{}, '"{}"'],
  'a serializer that wraps it': [LOOSE, '{"data":"{}"}', wrapping],
  'a serializer that wraps it, with a codec':
    [LOOSE, '{"data":"{}"}', { ...wrapping, ...WITH_CODEC }]
}

for (const [name, [send, expected, routeOptions]] of Object.entries(INTENDED)) {
  void t.test(`does not warn of a string under ${name}`, async (t) => {
    const { url, logs } = await start(t, TEXT, send, routeOptions)
    t.equal(await (await connect(t, url('/one'))).next(), expected)
    t.strictSame(logs, [])
  })
}

void t.test('does not warn of an object', async (t) => {
  const { url, logs } = await start(t, { 0: '{', 1: '}' }, LOOSE)
  t.equal(await (await connect(t, url('/one'))).next(), BY_CHARACTER)
  t.strictSame(logs, [])
})

void t.test('a string that cannot be sent is reported only as that error', async (t) => {
  const { url, logs } = await start(t, TEXT, CLOSED)
  t.equal((await (await connect(t, url('/one'))).closed).code, 1011)
  t.strictSame(logs.map(({ err }) => err?.code), ['FST_WEBSOCK_UNSENDABLE'])
})
