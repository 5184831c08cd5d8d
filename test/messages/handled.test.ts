import t, { type Test } from 'tap'
import { Type } from '@fastify/type-provider-typebox'
import { type } from 'arktype'
import * as v from 'valibot'
import { z } from 'zod'
import { connect as connectClient } from '../../src/client/index.ts'
import websock, { typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { addUntyped, buildApp, startServer } from '../helpers/server.ts'

const Say = Type.Object({ event: Type.Literal('say'), text: Type.String() })
const Leave = Type.Object({ event: Type.Literal('leave') })
const Turn = Type.Object({ event: Type.Union([Type.Literal('flip'), Type.Literal('flop')]) })
const union = Type.Union([Say, Leave])
const shared = { $id: 'shared', ...union }
const callback = (): void => {}
const handleIn = callback
const guard = callback
const say = { event: { say: callback } }

/** A handler, its `receive` schema, and the start of the expected error, if any. */
type Row = readonly [handler: object, receive?: object | undefined, text?: string]

const UNHANDLED = '`schema.websocket.receive` is declared, but nothing handles its messages: add '
const NO_SCHEMA = '`on` needs a `receive` schema: add `schema.websocket.receive`, or handle '
const NO_LITERAL = '`on.event` cannot handle messages whose `event` is no literal string: add a '
const all = Type.Union([Say, Leave, Turn])
const optional = Type.Object({ event: Type.Optional(Type.Literal('leave')) })
const anyString = Type.Object({ event: Type.String() })

const ROWS: readonly Row[] = [
  [{}, union, UNHANDLED],
  [{ on: {} }, union, UNHANDLED],
  [{}, typed<string>(), UNHANDLED],
  [{ guard }, union, UNHANDLED],
  [{ on: say }, undefined, NO_SCHEMA],
  [{ on: say, handleIn }, undefined, NO_SCHEMA],
  [{ guard }, undefined, '`guard` is called before the callback of a message, but there is none'],
  [{ on: { kind: say.event }, handleIn }, union, '`on.kind`: the `receive` schema has no field'],
  [{ on: { toString: say.event }, handleIn }, union, '`on.toString`: the `receive` schema has no'],
  [
    { on: { event: { sya: callback } }, handleIn }, union,
    '`on.event.sya`: in the `receive` schema `event` is never "sya", but one of say, leave'
  ],
  [{ on: say }, union, '`on.event` has no callback for leave: add it, or a `handleIn` for the'],
  [
    { on: say }, Type.Union([Say, Type.Union([Leave, Turn])]),
    '`on.event` has no callback for leave, flip, flop: add it'
  ],
  [{ on: say }, Type.Union([Say, Type.Object({ n: Type.Integer() })]), NO_LITERAL],
  [{ on: { event: { say: callback, leave: callback } } }, Type.Union([Say, optional]), NO_LITERAL],
  [{ on: say }, { properties: { event: { const: 'say' } }, required: ['event'] }, NO_LITERAL],
  [{ on: say }, anyString, NO_LITERAL],

  [{}],
  [{ guard, handleIn }],
  [{ on: { event: { ...say.event, leave: callback, flip: callback, flop: callback } } }, all],
  [{ on: say, handleIn }, union],
  [{ on: say }, Say],
  [{ on: say, guard }, Say],
  [{ on: { event: { a: callback, b: callback } } }, {
    oneOf: [{ type: 'object', properties: { event: { enum: ['a', 'b'] } }, required: ['event'] }]
  }],
  [{ on: { event: { a: callback } } }, {
    type: 'object',
    anyOf: [{ properties: { event: { const: 'a' } }, required: ['event'] }]
  }],
  [{ on: { event: { leave: callback } }, handleIn }, optional],
  [{ on: say, handleIn }, anyString],
  [{ on: say }, typed<{ event: 'say' }>()],
  [{ on: say }, { $ref: 'shared#' }]
]

void t.test('startup fails unless the handler covers the `receive` schema', async (t) => {
  for (const [websocketHandler, receive, text] of ROWS) {
    const { app } = buildApp(t)
    await app.register(websock)
    app.addSchema(shared)
    const schema = { websocket: receive === undefined ? {} : { receive } }
    const route = { schema, websocketHandler } as object
    await app.register(async (child) => { child.get('/ws', route as never) }, { prefix: '/v1' })
    const started = Promise.resolve(app.ready())
    const name = `${Object.keys(websocketHandler).join()} ${JSON.stringify(receive)}`
    if (text === undefined) await t.resolves(started, name)
    else {
      const message = `Route GET:/v1/ws: ${text}`
      await t.rejects(started, { code: 'FST_WEBSOCK_UNHANDLED', message }, name)
    }
  }
})

void t.test('a zod schema needs no `handleIn`', async (t) => {
  const { app } = buildApp(t)
  await app.register(websock)
  const schema = { websocket: { receive: z.object({ event: z.literal('say') }) } }
  const validatorCompiler = () => () => true
  app.get('/ws', { schema, validatorCompiler, websocketHandler: { on: say } } as never)
  await t.resolves(Promise.resolve(app.ready()))
})

const $defs = { event: { enum: ['say', 'leave'] } }
const properties = { event: { $ref: '#/$defs/event' } }
const anyObject = {
  '~standard': { version: 1, vendor: 'own', validate: (value: unknown) => ({ value }) }
}

/** Schemas that accept `say` and `leave`, and that the startup does not compare with `on`. */
const UNCOMPARED: Readonly<Record<string, object>> = {
  $ref: { $ref: 'shared#' },
  allOf: { allOf: [union] },
  'a $ref in the field': { type: 'object', properties, required: ['event'], $defs },
  zod: z.object({ event: z.enum(['say', 'leave']) }),
  Valibot: v.object({ event: v.picklist(['say', 'leave']) }),
  ArkType: type({ event: "'say' | 'leave'" }),
  'another Standard Schema': anyObject,
  typed: typed<unknown>()
}

function startWithoutLeave (t: Test, receive: object, callbacks: object = {}) {
  return startServer(t, (app) => {
    app.addSchema(shared)
    addUntyped(app, {
      '/': {
        schema: { websocket: { receive } },
        websocketHandler: {
          ...callbacks,
          on: { event: { say: (_message, _state, ws) => ws.push('said') } }
        }
      }
    })
  })
}

for (const [title, receive] of Object.entries(UNCOMPARED)) {
  void t.test(`a message without a callback is invalid: ${title}`, async (t) => {
    for (const guarded of [{}, { guard }]) {
      const client = await connect(t, (await startWithoutLeave(t, receive, guarded)).url('/'))
      t.equal(await client.ask({ event: 'say', text: '' }), 'said')
      client.send({ event: 'leave' })
      t.strictSame(await client.closed, { code: 1008, reason: 'message does not match' })
    }
    const server = await startWithoutLeave(t, receive, {
      handleInvalid: ({ kind, error }: any, _state: unknown, ws: any) =>
        ws.push(`${kind}: ${error.message}`)
    })
    const client = await connect(t, server.url('/'))
    t.match(await client.ask({ event: 'leave' }), /^mismatch: .*`on` has no callback for it/)
  })
}

void t.test('the sender of a message without a callback is notified', async (t) => {
  for (const guarded of [{}, { guard }, { async guard () {} }]) {
    const server = await startWithoutLeave(t, z.object({ event: z.string() }), guarded)
    const lost = Promise.withResolvers<unknown>()
    const client = connectClient<any>(server.url('/'), {
      onLost: (message, reason) => lost.resolve([message, reason])
    })
    t.teardown(() => client.close())
    client.send({ event: 'leave' })
    t.strictSame(await lost.promise, [{ event: 'leave' }, 'invalid'])
  }
})

function answerLeave ({ event }: any, _state: unknown, ws: any): unknown {
  return event === 'leave' ? ws.push('answered') : undefined
}

for (const [title, receive] of Object.entries(UNCOMPARED)) {
  void t.test(`a message that the guard answers needs no callback: ${title}`, async (t) => {
    const answerLater: typeof answerLeave = async (...args) => answerLeave(...args)
    for (const guard of [answerLeave, answerLater]) {
      const server = await startWithoutLeave(t, receive, { guard })
      const client = await connect(t, server.url('/'))
      t.equal(await client.ask({ event: 'leave' }), 'answered')
      t.equal(await client.ask({ event: 'say', text: '' }), 'said')
    }
  })
}

void t.test('a guard can close for a message without a callback, with its own code', async (t) => {
  const server = await startWithoutLeave(t, z.object({ event: z.string() }), {
    guard: (_message: unknown, _state: unknown, ws: any) => ws.stop('normal', [4401, 'log in'])
  })
  const client = await connect(t, server.url('/'))
  client.send({ event: 'leave' })
  t.strictSame(await client.closed, { code: 4401, reason: 'log in' })
})

void t.test('guard gets the validated message, although it has no callback', async (t) => {
  const server = await startWithoutLeave(t, z.object({ event: z.string() }), {
    guard: (message: unknown, _state: unknown, ws: any) => ws.push(JSON.stringify(message))
  })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask({ event: 'leave', id: 7 }), '{"event":"leave"}')
})

void t.test('handleInvalid gets a message without a callback in place of guard', async (t) => {
  const server = await startWithoutLeave(t, z.object({ event: z.string() }), {
    guard: ({ event }: any, _state: unknown, ws: any) =>
      event === 'say' ? undefined : ws.stop('normal', [4403, 'forbidden']),
    handleInvalid: ({ message }: any, _state: unknown, ws: any) => ws.push(JSON.stringify(message))
  })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask({ event: 'leave', id: 7 }), '{"event":"leave","id":7}')
  t.equal(await client.ask({ event: 'say' }), 'said')
})

void t.test('an empty handleIn ignores the messages without a callback', async (t) => {
  const server = await startWithoutLeave(t, z.object({ event: z.string() }), { handleIn })
  const client = await connect(t, server.url('/'))
  client.send({ event: 'leave' })
  t.equal(await client.ask({ event: 'say' }), 'said')
})

void t.test('`on` dispatches on numbers and booleans', async (t) => {
  const member = (op: unknown): object =>
    ({ type: 'object', required: ['op'], properties: { op: { const: op } } })
  const answer = (text: string) => (_op: unknown, _state: unknown, ws: any) => ws.push(text)
  const on = { op: { 1: answer('one'), '-2.5': answer('other'), true: answer('yes') } }
  for (const receive of [{ anyOf: [member(1), member(-2.5), member(true)] }, typed<unknown>()]) {
    const server = await startServer(t, (app) => addUntyped(app, {
      '/': { schema: { websocket: { receive } }, websocketHandler: { on } }
    }))
    const client = await connect(t, server.url('/'))
    for (const [op, expected] of [[1, 'one'], [-2.5, 'other'], [true, 'yes']]) {
      t.equal(await client.ask({ op }), expected)
    }
  }
})
