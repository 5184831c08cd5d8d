import t from 'tap'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import { z } from 'zod'
import { typed } from '../../src/index.ts'
import { addUntyped, startServer, startUntyped, type Teardown } from '../helpers/server.ts'
import {
  buildRoute, connectPeer, errorReply, HIDDEN, MODES, start, statusError, strictKind,
  type Callback, type RouteSpec
} from './helpers.ts'

const receive = {
  anyOf: [
    strictKind('say', { text: { type: 'string', maxLength: 5 } }),
    strictKind('typing'),
    strictKind('state')
  ]
}
const echo: Callback = (message, _state, ws) => ws.reply(message)
const startChat = (t: Teardown, handler: RouteSpec['handler'] = {}) =>
  start(t, { receive, requests: { say: echo }, handler })

void t.test('hides the ref from a strict schema and passes it on as a string', async (t) => {
  const { peer } = await startChat(t)
  for (const ref of ['a', 'x'.repeat(64), 7, 0, -1]) {
    t.strictSame(await peer.ask({ event: 'say', text: 'hi', ref }), {
      $reply: ref, result: { event: 'say', text: 'hi', ref: String(ref) }
    })
  }
})

void t.test('echoes a ref that needs escaping in JSON', async (t) => {
  const { peer } = await startChat(t)
  for (const ref of ['a"b', 'a\\', 'a\n', '\ud800', '","error":"']) {
    t.equal((await peer.ask({ event: 'say', text: 'hi', ref })).$reply, ref)
  }
})

void t.test('an absent, null or empty ref gets a reply with $reply null', async (t) => {
  const { peer } = await startChat(t)
  for (const ref of [undefined, null, '']) {
    t.strictSame(await peer.ask({ event: 'say', text: 'hi', ref }), {
      $reply: null, result: { event: 'say', text: 'hi' }
    })
  }
})

void t.test('any other ref makes an ordinary invalid message', async (t) => {
  const { server } = await startChat(t)
  for (const ref of [1.5, 2 ** 53, true, {}, ['a']]) {
    const peer = await connectPeer(t, server)
    peer.send({ event: 'say', text: 'hi', ref })
    t.equal((await peer.client.closed).code, 1008, JSON.stringify(ref))
  }
})

const MISMATCHES: Record<string, [message: object, text: string]> = {
  'an invalid field': [
    { event: 'say', text: 'too long' }, 'message/text must NOT have more than 5 characters'
  ],
  'a missing field': [{ event: 'say' }, "message must have required property 'text'"],
  'an unknown kind': [{ event: 'newer' }, 'message/event must be one of say, typing, state']
}

for (const [name, [message, text]] of Object.entries(MISMATCHES)) {
  void t.test(`a request with ${name} gets a 400 that names the field`, async (t) => {
    const { peer, websock } = await startChat(t)
    t.strictSame(await peer.ask({ ...message, ref: 1 }), {
      $reply: 1, error: { statusCode: 400, code: 'FST_WEBSOCK_INVALID_MESSAGE', message: text }
    })
    t.strictSame(await peer.rest(), [], 'the connection stays open')
    t.equal(websock.stats().routes['/']?.messagesRefused.mismatch, 1)
  })
}

void t.test('an invalid message without a ref closes the connection', async (t) => {
  const { server } = await startChat(t)
  const cases = [['{"event":"say"}', 1008], ['null', 1008], ['{"ref":1', 1007]] as const
  for (const [text, code] of cases) {
    const peer = await connectPeer(t, server)
    peer.send(text)
    t.equal((await peer.client.closed).code, code, text)
  }
})

for (const [mode, wrap] of Object.entries(MODES)) {
  void t.test(`${mode}: the 400 follows the result of handleInvalid`, async (t) => {
    const handleInvalid = wrap(({ kind }, _state, ws) => ws.push({ kind }, 'warned'))
    const { peer } = await startChat(t, { handleInvalid, guard () {} })
    peer.send({ event: 'say', ref: 1 })
    const [pushed, reply] = await peer.take(2)
    t.strictSame([pushed, reply.$reply, reply.error.statusCode], [{ kind: 'mismatch' }, 1, 400])
    t.equal(await peer.state(), 'warned')
  })
}

void t.test('handleInvalid can replace the 400 by throwing', async (t) => {
  const { peer } = await startChat(t, { handleInvalid () { throw statusError(422) } })
  t.strictSame(await peer.ask({ event: 'say', ref: 1 }), errorReply(1, 422))
})

void t.test('handleInvalid cannot turn an invalid request into a success', async (t) => {
  const { peer } = await startChat(t, { handleInvalid: (_problem, _state, ws) => ws.reply(1) })
  t.strictSame(await peer.ask({ event: 'say', ref: 1 }), { $reply: 1, error: HIDDEN })
})

void t.test('with receive: typed(), an unknown kind gets no reply', async (t) => {
  const { peer } = await start(t, {})
  peer.send({ event: 'newer', ref: 1 })
  t.strictSame(await peer.rest(), [])
})

void t.test('serializes a reply with its own schema', async (t) => {
  const { peer } = await start(t, {
    requests: { buy: (_message, _state, ws) => ws.reply({ order: 1, cost: 'secret' }) },
    replySchemas: { buy: { type: 'object', properties: { order: { type: 'integer' } } } }
  })
  t.strictSame(await peer.ask({ event: 'buy', ref: 1 }), { $reply: 1, result: { order: 1 } })
})

const EMPTY_REPLIES: Record<string, [schema: object, reply: object]> = {
  null: [{ type: 'null' }, { result: null }],
  'a nullable string': [{ type: ['string', 'null'] }, { result: null }],
  'typed()': [typed(), { result: null }],
  'a string': [{ type: 'string' }, { error: HIDDEN }],
  'an object': [{ type: 'object' }, { error: HIDDEN }]
}

for (const [name, [schema, reply]] of Object.entries(EMPTY_REPLIES)) {
  void t.test(`ws.reply() without a value, where the schema is ${name}`, async (t) => {
    const { peer } = await start(t, {
      requests: { buy: (_message, _state, ws) => ws.reply() }, replySchemas: { buy: schema }
    })
    t.strictSame(await peer.ask({ event: 'buy', ref: 1 }), { $reply: 1, ...reply })
  })
}

async function startWithZod (t: Teardown) {
  const route = buildRoute({
    receive: z.discriminatedUnion('event', [
      z.strictObject({ event: z.literal('say'), text: z.string().max(5) }).readonly(),
      z.strictObject({ event: z.literal('open') }),
      z.object({ event: z.literal('reset') })
    ]),
    send: z.object({ text: z.string() }),
    requests: { say: echo, reset: (_message, _state, ws) => ws.reply() },
    joins: { open: echo },
    replySchemas: {
      say: z.object({ ref: z.string() }), open: z.object({ since: z.string() }), reset: z.void()
    }
  })
  return connectPeer(t, await startServer(t, (app) => {
    app.setValidatorCompiler(validatorCompiler)
    app.setSerializerCompiler(serializerCompiler)
    addUntyped(app, { '/': route })
  }))
}

void t.test('zod: adds the ref to a strict, frozen message', async (t) => {
  const peer = await startWithZod(t)
  t.strictSame(await peer.ask({ event: 'say', text: 'hi', ref: 1 }), {
    $reply: 1, result: { ref: '1' }
  })
})

void t.test('zod: adds `since` to a strict join', async (t) => {
  const peer = await startWithZod(t)
  t.strictSame((await peer.ask({ event: 'open', ref: 1, since: 'a' })).result, { since: 'a' })
})

void t.test('zod: a 400 names the field', async (t) => {
  const peer = await startWithZod(t)
  const { error } = await peer.ask({ event: 'say', text: 'too long', ref: 1 })
  t.match(error, { statusCode: 400, message: /^message\/text / })
})

void t.test('zod: z.void() replies with null', async (t) => {
  const peer = await startWithZod(t)
  t.strictSame(await peer.ask({ event: 'reset', ref: 1 }), { $reply: 1, result: null })
})

void t.test('zod: rejects a join whose `since` is required at startup', async (t) => {
  const route = buildRoute({
    receive: z.discriminatedUnion('event', [
      z.object({ event: z.literal('typing'), ref: z.string() }),
      z.object({ event: z.literal('open'), since: z.string(), at: z.date() }),
      z.object({ event: z.literal('state') })
    ]),
    joins: { open: (_message, _state, ws) => ws.reply() }
  })
  const starting = startServer(t, (app) => {
    app.setValidatorCompiler(validatorCompiler)
    addUntyped(app, { '/': route })
  })
  await t.rejects(starting, { message: /it requires `since` for `joins.open`/ })
})

const on = { event: { buy () {} } }
const STARTUP_MISTAKES: Record<string, [schemas: object, handler: object, message: RegExp]> = {
  'a kind without a callback': [{ replies: { sell: {} } }, { on }, /add `on.event.sell`/],
  'no `on`': [{ replies: { buy: {} } }, { handleIn () {} }, /an `on` with exactly one field/],
  'two fields in `on`': [{ replies: { buy: {} } }, { on: { ...on, type: {} } }, /one field/],
  'a kind in both tables': [{ replies: { buy: {} }, joins: { buy: {} } }, { on }, /is in both/],
  'joins without `send`': [{ joins: { buy: {} } }, { on }, /add a `send` schema/],
  'a reply schema that is missing': [
    { replies: { buy: undefined } }, { on }, /`schema.websocket.replies.buy`.*not an object/
  ],
  'a reply schema that does not compile': [
    { replies: { buy: { type: 'nothing' } } }, { on }, /`schema.websocket.replies.buy` cannot be/
  ],
  'a request whose `ref` is required': [
    { receive: strictKind('buy', { ref: { type: 'string' } }), replies: { buy: {} } },
    { on },
    /it requires `ref` for `replies.buy`.*remove `ref` from the schema/
  ],
  'an array of replies': [{ replies: [] }, { on }, /the reply schema of each kind/],
  'a mapError that is not a function': [
    { replies: { buy: {} } }, { on, mapError: {} }, /`websocketHandler.mapError` must be a function/
  ]
}

for (const [name, [schemas, handler, message]] of Object.entries(STARTUP_MISTAKES)) {
  void t.test(`rejects a route with ${name} at startup`, async (t) => {
    const websocket = { receive: typed(), ...schemas }
    await t.rejects(startUntyped(t, { schema: { websocket }, websocketHandler: { ...handler } }), {
      message
    })
  })
}

const replyWithRef: Callback = ({ ref }, _state, ws) => ws.reply(ref)
const text = { type: 'string' }
const ACCEPTED_FIELDS: Record<string, { properties: object, required?: string[] }> = {
  'an optional `ref`': { properties: { ref: text } },
  'a required `since`, which only joins reserve': {
    properties: { since: text }, required: ['since']
  }
}

for (const [name, { properties, required = [] }] of Object.entries(ACCEPTED_FIELDS)) {
  void t.test(`accepts a request with ${name}`, async (t) => {
    const receive = {
      type: 'object',
      properties: { event: { const: 'buy' }, ...properties },
      required: ['event', ...required]
    }
    const server = await startUntyped(t, {
      schema: { websocket: { receive, replies: { buy: typed() } } },
      websocketHandler: { on: { event: { buy: replyWithRef } } }
    })
    const peer = await connectPeer(t, server)
    t.strictSame(await peer.ask({ event: 'buy', ref: 1, since: 'May' }), { $reply: 1, result: '1' })
  })
}
