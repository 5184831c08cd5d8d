import { Ajv } from 'ajv'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { z } from 'zod'
import type { AsyncApiDocument, AsyncApiMessage } from '../../src/asyncapi/index.ts'
import { typed } from '../../src/index.ts'
import { connect } from '../../src/testing/index.ts'
import { describe, diagnose } from '../helpers/asyncapi.ts'
import type { App } from '../helpers/server.ts'
import { storeRoute } from '../helpers/store-route.ts'

const describeStore = (t: Test) => describe(t, (app) => app.get('/store', storeRoute))

function resolve (document: AsyncApiDocument, { $ref }: { $ref: string }): AsyncApiMessage {
  const [, , channel = '', , key = ''] = $ref.split('/')
  return document.channels[channel]!.messages[key]!
}

function namesIn (document: AsyncApiDocument, operation: string): string[] | undefined {
  return document.operations[operation]?.messages.map((each) => resolve(document, each).name)
}

/** Returns the keys of the first channel's messages whose payload accepts the value. */
function keysMatching ({ channels, components }: AsyncApiDocument, value: unknown): string[] {
  const ajv = new Ajv({ strict: false })
  return Object.entries(Object.values(channels)[0]!.messages)
    .filter(([, { payload }]) => ajv.validate({ ...payload, components }, value))
    .map(([key]) => key)
}

/** Describes a route at `/`, and checks that AsyncAPI's parser accepts the document. */
async function describeRoute (
  t: Test,
  websocket: object,
  [field, ...kinds]: [field: string, ...kinds: string[]],
  prepare?: (app: App) => unknown
): Promise<AsyncApiDocument> {
  const on = { [field]: Object.fromEntries(kinds.map((kind) => [kind, () => {}])) }
  const { document } = await describe(t, (app) => {
    prepare?.(app)
    app.get('/', { schema: { websocket }, websocketHandler: { on } } as never)
  })
  t.strictSame(await diagnose(document), [])
  return document
}

function strictObject (properties: Record<string, object>): object {
  const required = Object.keys(properties)
  return { type: 'object', properties, required, additionalProperties: false }
}

void t.test("AsyncAPI's parser accepts requests and joins without diagnostics", async (t) => {
  const { app, document } = await describeStore(t)
  t.strictSame(await diagnose(document), [])
  t.strictSame(await diagnose(app.asyncapi({ yaml: true })), [], 'also as YAML')
})

void t.test('each request has its own operation, and other messages share one', async (t) => {
  const { document } = await describeStore(t)
  t.strictSame(Object.keys(document.operations).map((key) => [key, namesIn(document, key)]), [
    ['store.receive', ['evict']],
    ['store.send', ['offer', 'closing']],
    ['store.request.buy', ['buy']],
    ['store.request.report', ['report']],
    ['store.request.quit', ['quit']],
    ['store.request.watch', ['watch']],
    ['store.leave', ['$leave']],
    ['store.ended', ['$ended']]
  ])
})

void t.test('a request is correlated with its result and the error reply', async (t) => {
  const { document } = await describeStore(t)
  const { action, messages, reply } = document.operations['store.request.buy']!
  t.equal(action, 'receive')
  const summaries = [...messages, ...reply!.messages]
    .map((reference) => resolve(document, reference))
    .map((message) => [message['x-role'], message.correlationId?.location])
  t.strictSame(summaries, [
    ['request', '$message.payload#/ref'],
    ['result', '$message.payload#/$reply'],
    ['error', '$message.payload#/$reply']
  ])
})

void t.test("each frame of a real session matches the document's message", async (t) => {
  const { app, document } = await describeStore(t)
  const client = await connect(app, '/store', { timeoutMs: 20_000 })
  const exchange = async (message: object): Promise<string[][]> => {
    client.send(message)
    return [keysMatching(document, message), keysMatching(document, await client.next())]
  }
  t.strictSame(await exchange({ event: 'buy', item: 'tea', ref: 1 }), [
    ['receive.buy'], ['result.buy']
  ])
  t.strictSame(await exchange({ event: 'buy', item: 'gold' }), [['receive.buy'], ['error']])
  t.strictSame(await exchange({ event: 'watch', aisle: 'a', ref: 'j', since: '' }), [
    ['receive.watch'], ['result.watch']
  ])
  app.websock.broadcast('aisle:a', { event: 'offer', item: 'tea' })
  t.strictSame(keysMatching(document, await client.next()), ['send.offer'])
  t.strictSame(await exchange({ event: 'evict', aisle: 'a' }), [['receive.evict'], ['ended']])
  t.strictSame(keysMatching(document, { $leave: 'j' }), ['leave'])
})

void t.test('a strict message of a route with joins may carry a position', async (t) => {
  const { document } = await describeStore(t)
  const kept = { event: 'offer', item: 'tea', position: 'p', $topic: 't.0' }
  t.strictSame(keysMatching(document, kept), ['send.offer'])
})

void t.test('a route without joins has no $leave, $ended or $topic', async (t) => {
  const receive = strictObject({ type: { const: 'get' } })
  const websocket = { receive, send: { type: 'object' }, replies: { get: { type: 'null' } } }
  const document = await describeRoute(t, websocket, ['type', 'get'])
  t.strictSame(Object.keys(document.operations), ['root.send', 'root.request.get'])
  t.notMatch(JSON.stringify(document), /\$(leave|ended|topic)/)
})

void t.test('a shared schema gains ref in the request, but not as a component', async (t) => {
  const Edit = strictObject({ event: { enum: ['save', 'draft'] }, text: { type: 'string' } })
  const websocket = {
    receive: { $ref: 'Edit#' }, send: { type: 'null' }, replies: { save: { $ref: 'Edit#' } }
  }
  const document = await describeRoute(t, websocket, ['event', 'save', 'draft'],
    (app) => app.addSchema({ $id: 'Edit', ...Edit }))
  t.strictSame(keysMatching(document, { event: 'save', text: '', ref: 1 }), ['receive.save'])
  t.strictSame(keysMatching(document, { event: 'draft', text: '' }), ['receive.draft'])
  t.strictSame(document.components.schemas['Edit'], Edit)
})

void t.test('a member with several numeric kinds is narrowed for each request', async (t) => {
  const websocket = { receive: strictObject({ op: { enum: [1, 2] } }), replies: { 1: true } }
  const document = await describeRoute(t, websocket, ['op', '1', '2'])
  const request = resolve(document, document.operations['root.request.1']!.messages[0]!)
  t.match(request.payload, { properties: { op: { const: 1 } } })
  t.equal(namesIn(document, 'root.receive')?.length, 1, 'the kind 2 is still described')
})

void t.test('with typed(), a request is described by its discriminator', async (t) => {
  const websocket = { receive: typed(), replies: { buy: typed() } }
  const document = await describeRoute(t, websocket, ['event', 'buy'])
  const { messages } = document.channels['root']!
  t.match(messages['receive.buy']?.payload, { properties: { event: { const: 'buy' } } })
  t.ok(keysMatching(document, { $reply: 1, result: 'anything' }).includes('result.buy'))
})

void t.test('a tuple request has no ref and no correlationId', async (t) => {
  const receive = { type: 'array', items: [{ const: 'get' }], minItems: 1, additionalItems: false }
  const document = await describeRoute(t, { receive, replies: { get: true } }, ['0', 'get'])
  const request = document.channels['root']!.messages['receive.get']!
  t.strictSame([request.payload, request.correlationId], [receive, undefined])
})

void t.test('a zod result is described as it is on the wire', async (t) => {
  const websocket = {
    receive: z.strictObject({ event: z.literal('price') }),
    send: z.null(),
    replies: { price: z.codec(z.string(), z.number(), { decode: Number, encode: String }) }
  }
  const document = await describeRoute(t, websocket, ['event', 'price'], (app) =>
    app.setValidatorCompiler(validatorCompiler).setSerializerCompiler(serializerCompiler))
  t.match(document.channels['root']?.messages['result.price']?.payload, {
    properties: { result: { type: 'string' } }
  })
  t.strictSame(keysMatching(document, { event: 'price', ref: 'a' }), ['receive.price'])
})
