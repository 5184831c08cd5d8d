import { Ajv } from 'ajv'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { z } from 'zod'
import type { AsyncApiDocument, AsyncApiOptions } from '../../src/asyncapi/index.ts'
import { createProcedure } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { storeRoute } from '../helpers/procedures/store-route.ts'
import { listen } from '../helpers/server.ts'
import { addBoardRoute, DUE } from './board-route.ts'
import { describe, diagnose } from './documents.ts'

const procedure: any = createProcedure()
const handler = (): void => {}
const DATE = { type: 'string', format: 'date-time', 'x-date': true }

/** Returns the keys of the messages of some operations whose payload accepts the frame. */
function keysMatching (document: AsyncApiDocument, operations: string[], frame: unknown): string[] {
  const ajv = new Ajv({ strict: false, validateFormats: false })
  const { components, channels } = document
  return operations
    .map((name) => document.operations[`board.${name}`]!)
    .flatMap(({ messages, reply }) => [...messages, ...reply?.messages ?? []])
    .map(({ $ref }) => $ref.split('/').at(-1)!)
    .filter((key) =>
      ajv.validate({ ...channels['board']!.messages[key]!.payload, components }, frame))
}

function payloadOf ({ channels }: AsyncApiDocument, key: string): any {
  return channels['board']?.messages[key]?.payload
}

async function describeProcedures (
  t: Test, procedures: object, library: 'zod' | 'typebox', options?: AsyncApiOptions
): Promise<AsyncApiDocument> {
  const { document } = await describe(t, (app) => {
    if (library === 'zod') {
      app.setValidatorCompiler(validatorCompiler)
      app.setSerializerCompiler(serializerCompiler)
    }
    app.get('/board', { websocketHandler: { procedures } } as never)
  }, options)
  return document
}

void t.test("lists each procedure's operations, and AsyncAPI's parser accepts them", async (t) => {
  const { app, document } = await describe(t, addBoardRoute)
  const operations = Object.entries(document.operations)
  t.strictSame(operations.map(([key, { action }]) => `${action} ${key}`), [
    'receive board.request.cards.get',
    'receive board.request.cards.plan',
    'receive board.request.cards.watch',
    'send board.messages.cards.watch',
    'receive board.request.count',
    'send board.messages.count',
    'receive board.request.wait',
    'receive board.leave',
    'receive board.ack',
    'send board.topics',
    'send board.rejoin',
    'send board.ended'
  ])
  const kinds = Object.values(document.channels['board']!.messages)
    .flatMap((message) => message['x-procedure-kind'] ?? [])
  t.strictSame(kinds, ['query', 'mutation', 'join', 'stream', 'query'])
  t.strictSame(await diagnose(app.asyncapi({ yaml: true })), [])
})

void t.test('a call is correlated with its result and its error replies', async (t) => {
  const { document } = await describe(t, addBoardRoute)
  const summarize = (operation: string): unknown[] => {
    const { messages, reply } = document.operations[`board.${operation}`]!
    return [...messages, ...reply?.messages ?? []]
      .map(({ $ref }) => document.channels['board']!.messages[$ref.split('/').at(-1)!]!)
      .map((message) => [message['x-role'], message.correlationId?.location])
  }
  const result = ['result', '$message.payload#/$reply']
  const error = ['error', '$message.payload#/$reply']
  t.strictSame(summarize('request.cards.plan'), [
    ['request', '$message.payload#/ref'], result, error, error
  ])
  t.strictSame(summarize('request.cards.watch'), [['join', '$message.payload#/ref'], result, error])
  t.strictSame(summarize('leave'), [['leave', '$message.payload#/$leave']])
  t.strictSame(summarize('ended'), [['ended', '$message.payload#/$ended']])
})

void t.test('the message of a join may have a position', async (t) => {
  const { document } = await describe(t, addBoardRoute)
  const kept = { $topic: 't.0', position: 'p', $message: { title: 'tea', due: DUE.toISOString() } }
  t.strictSame(keysMatching(document, ['messages.cards.watch'], kept), ['message.cards.watch'])
})

void t.test('each frame of a real connection matches exactly its own message', async (t) => {
  const { app, document } = await describe(t, addBoardRoute)
  const client = await connect(t, (await listen(app)).url('/board'))
  const send = (operation: string, frame: object, key: string): void => {
    t.strictSame(keysMatching(document, [operation], frame), [key])
    client.send(frame)
  }
  const call = (path: string, fields: object): void =>
    send(`request.${path}`, { $call: path, ...fields }, `receive.${path}`)
  const expect = async (operation: string, key: string): Promise<any> => {
    const frame = await client.nextJson()
    t.strictSame(keysMatching(document, [operation], frame), [key], JSON.stringify(frame))
    return frame
  }

  call('cards.get', { ref: 1, input: { title: 'tea' } })
  t.ok((await expect('request.cards.get', 'result.cards.get')).$dates)
  client.send({ $call: 'cards.get', ref: 2, input: {} })
  t.ok((await expect('request.cards.get', 'call.error')).error.issues)
  call('cards.plan', { ref: 3, input: { due: '2040-01-01T00:00Z' }, $dates: { input: { due: 1 } } })
  await expect('request.cards.plan', 'error.cards.plan.TOO_LATE')

  call('count', { ref: 4, kind: 'stream', window: 1, input: { to: 1 } })
  await expect('messages.count', 'message.count')
  send('ack', { $ack: 4, count: 1 }, 'ack')
  await expect('request.count', 'result.count')

  const badSequence = { $call: 'wait', sequence: 'a tab:1' }
  t.strictSame(keysMatching(document, ['request.wait'], badSequence), [])
  call('wait', { ref: 5, sequence: 'tab:1' })
  send('leave', { $leave: 5 }, 'leave')
  await expect('request.wait', 'call.error')

  for (const end of ['endJoins', 'revoke'] as const) {
    call('cards.watch', { ref: end, kind: 'join' })
    await expect('request.cards.watch', 'result.cards.watch')
    await expect('messages.cards.watch', 'message.cards.watch')
    app.websock.broadcast('cards', { title: 'news', due: DUE })
    await expect('messages.cards.watch', 'message.cards.watch')
    await app.websock[end]('cards')
    await expect('ended', 'ended')
  }
})

void t.test('describes the zod values that are on the wire', async (t) => {
  const Length = z.string().pipe(z.coerce.number())
  const Seconds = z.codec(z.int(), z.date(), {
    decode: (seconds) => new Date(seconds * 1000), encode: (date) => date.getTime() / 1000
  })
  const document = await describeProcedures(t, {
    date: procedure.query({ input: z.date(), output: z.date().optional(), handler }),
    pipe: procedure.query({ input: Length, output: Length, handler }),
    codec: procedure.query({ input: Seconds, output: Seconds, handler }),
    gaps: procedure.stream({ message: z.string().optional(), handler })
  }, 'zod')
  const valuesOf = (path: string): any[] => [
    payloadOf(document, `receive.${path}`).properties.input,
    payloadOf(document, `result.${path}`).properties.result
  ]
  t.strictSame(valuesOf('date'), [DATE, DATE])
  t.strictSame(valuesOf('pipe').map(({ type }) => type), ['string', 'number'])
  t.strictSame(valuesOf('codec').map(({ type }) => type), ['integer', 'integer'])
  t.strictSame(payloadOf(document, 'receive.date').required, ['$call', 'input'])
  t.strictSame(payloadOf(document, 'result.date').required, ['$reply'])
  t.strictSame(payloadOf(document, 'message.gaps').properties.$message, {
    anyOf: [{ type: 'string' }, { type: 'null' }]
  })
})

void t.test('describes TypeBox procedures beside plain messages, without $dates', async (t) => {
  const Card = Type.Object({ title: Type.String() }, { $id: 'Card' })
  const procedures = {
    save: procedure.errors({ TAKEN: Card }).mutation({ input: Card, output: Card, handler })
  }
  const { document } = await describe(t, (app) => {
    const websocketHandler = { ...storeRoute.websocketHandler, procedures }
    app.get('/board', { ...storeRoute, websocketHandler } as never)
  })
  const card = { $ref: '#/components/schemas/Card' }
  t.strictSame(payloadOf(document, 'receive.save').properties.input, card)
  t.strictSame(payloadOf(document, 'result.save').required, ['$reply', 'result'])
  t.strictSame(payloadOf(document, 'error.save.TAKEN').properties.error.properties.data, card)
  for (const key of ['receive.save', 'result.save', 'error.save.TAKEN']) {
    t.notOk('$dates' in payloadOf(document, key).properties, key)
  }
  t.strictSame(Object.keys(document.operations).map((key) => key.replace('board.', '')), [
    'request.save', 'leave', 'receive', 'send'
  ])
  t.strictSame(await diagnose(document), [])
})

void t.test('transform can convert, describe and omit procedures', async (t) => {
  const declared = {
    find: procedure.query({ input: z.date(), handler }),
    secret: procedure.query({ handler })
  }
  const document = await describeProcedures(t, declared, 'zod', {
    transform: ({ schema, url, procedures }) => {
      const find = { ...procedures!['find']!, input: { type: 'string' }, description: 'Finds.' }
      return { schema, url, procedures: { find } }
    }
  })
  t.equal(document.channels['board']?.messages['receive.find']?.description, 'Finds.')
  t.strictSame(payloadOf(document, 'receive.find').properties.input, { type: 'string' })
  t.ok(payloadOf(document, 'receive.find').properties.$dates, 'the server still revives dates')
  t.notMatch(JSON.stringify(document), /secret/)
})

void t.test('a transform that returns no procedures keeps them', async (t) => {
  const document = await describeProcedures(t, { find: procedure.query({ handler }) }, 'typebox', {
    transform: ({ schema, url }) => ({ schema, url })
  })
  t.strictSame(Object.keys(document.operations), ['board.request.find', 'board.leave'])
})

void t.test('startup names the procedure whose schema cannot be converted', async (t) => {
  const described = describeProcedures(t, { find: procedure.query({ handler }) }, 'typebox', {
    transform: ({ schema, url }) =>
      ({ schema, url, procedures: { find: { kind: 'query', input: new Map(), errors: {} } } })
  })
  await t.rejects(described, { code: 'FST_WEBSOCK_UNDESCRIBABLE', message: /procedure find: / })
})

void t.test('a date stays any value on a route without procedures', async (t) => {
  const { document } = await describe(t, (app) => {
    app.setSerializerCompiler(serializerCompiler)
    const schema = { websocket: { send: z.object({ at: z.date() }) } }
    app.get('/board', { schema, websocketHandler: {} } as never)
  })
  t.strictSame(payloadOf(document, 'send.message').properties, { at: {} })
})
