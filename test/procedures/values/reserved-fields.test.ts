// Clients trust top-level fields such as `$reply`, so data that one user sends must not have them
// when it reaches another.
import { decode, encode } from '@msgpack/msgpack'
import t from 'tap'
import { z } from 'zod'
import { topic, typed } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { connect, type Data } from '../../helpers/client.ts'
import { procedure, start, statusError, type RouteSpec } from '../../helpers/procedures/server.ts'
import { startUntyped, type Teardown } from '../../helpers/server.ts'

const RESERVED = ['$reply', '$ended', '$topic', '$to', '$message']
/** Only the top level is reserved, and only these names. */
const HARMLESS = { text: 'hi', $total: 2, nested: { $reply: 1 } }
/** It is frozen, because removing the fields must not change the application's object. */
const FORGED = Object.freeze({
  ...Object.fromEntries(RESERVED.map((field) => [field, 'forged'])), ...HARMLESS
})

const historyOf = (room: string) =>
  topic<{ Message: object }>(`history ${room}`, { keep: { messages: 10, ms: 60_000 } })

interface Format {
  readonly options: object
  readonly write: (message: unknown) => string | Uint8Array
  readonly read: (data: Data) => any
}

const JSON_TEXT = { write: JSON.stringify, read: (data: Data) => JSON.parse(String(data)) }
const MESSAGE_PACK = {
  opcode: 'binary',
  encode: (message: unknown) => encode(message),
  decode: (data: Uint8Array) => decode(data)
}
const TEXT_CODEC = { opcode: 'text', encode: JSON.stringify, decode: JSON.parse }

const FORMATS = {
  JSON: { ...JSON_TEXT, options: {} },
  'a text codec': { ...JSON_TEXT, options: { codec: TEXT_CODEC } },
  MessagePack: {
    options: { codec: MESSAGE_PACK },
    write: MESSAGE_PACK.encode,
    read: (data) => decode(data as Buffer)
  }
} satisfies Record<string, Format>

/** None of them strips an unknown field. */
const SCHEMAS = {
  'typed()': typed(),
  'JSON Schema': { type: 'object', additionalProperties: true },
  zod: z.looseObject({})
}

/** Starts a route. Its `open` connects a client, sends a message and returns a reader. */
async function startIn (t: Teardown, format: Format, procedures: object, spec: RouteSpec) {
  const { server } = await start(t, procedures, { ...spec, options: format.options })
  return async function open (message: object): Promise<() => Promise<any>> {
    const client = await connect(t, server.url('/'))
    client.send(format.write(message))
    return async () => format.read(await client.next())
  }
}

// ── the messages of the `send` schema lose the fields

/** Each way to send a message, and the field that the library adds to it. */
const SENDERS: Record<string, [send: (ws: any, room: string) => unknown, added?: string]> = {
  'ws.push': [(ws) => ws.push(FORGED)],
  'ws.push with an array': [(ws) => ws.push([FORGED])],
  'ws.send': [(ws) => { ws.send(FORGED) }],
  'ws.send in a task': [(ws) => { ws.run(async () => { ws.send(FORGED) }) }],
  'ws.stop': [(ws) => ws.stop('normal', 1000, FORGED)],
  'ws.ask': [async (ws) => { await ws.ask(FORGED) }, 'ref'],
  toJSON: [(ws) => ws.push({ toJSON: () => FORGED })],
  'a broadcast': [(ws, room) => {
    ws.subscribe(room)
    ws.server.websock.broadcast(room, FORGED)
  }],
  'a live message of a kept topic': [async (ws, room) => {
    await ws.follow(historyOf(room))
    await ws.append(historyOf(room), FORGED, { id: '1' })
  }, 'position'],
  'a replayed message of a kept topic': [async (ws, room) => {
    await ws.server.websock.broadcast(historyOf(room), FORGED)
    await ws.follow(historyOf(room), '', { last: 1 })
  }, 'position'],
  'a relayed info': [(ws, room) => {
    ws.subscribe(room)
    ws.server.websock.publish(room, FORGED)
  }],
  'a relayed presence meta': [(ws, room) => {
    ws.subscribe(room)
    ws.track(room, 'ann', FORGED)
  }]
}

const RELAY = {
  handleIn: ({ sender }: any, _state: unknown, ws: any) => SENDERS[sender]?.[0](ws, sender),
  handleInfo: (info: unknown, _state: unknown, ws: any) => ws.push(info),
  handlePresence: ({ joins }: any, _state: unknown, ws: any) =>
    ws.push(joins.map(({ meta }: any) => meta))
}

for (const [formatName, format] of Object.entries(FORMATS)) {
  for (const [schemaName, send] of Object.entries(SCHEMAS)) {
    void t.test(`${formatName} with ${schemaName}: messages lose the fields`, async (t) => {
      const zod = send === SCHEMAS.zod
      const schemas = { receive: typed(), send }
      const open = await startIn(t, format, {}, { schemas, handler: RELAY, zod })
      for (const [sender, [, added]] of Object.entries(SENDERS)) {
        const next = await open({ sender })
        const message = await next()
        const addition = added === undefined ? {} : { [added]: String(message[added]) }
        t.strictSame(message, { ...HARMLESS, ...addition }, sender)
      }
    })
  }

  void t.test(`${formatName}: each field is removed if it is the only one`, async (t) => {
    const open = await startIn(t, format, {}, {
      schemas: { receive: typed(), send: typed() },
      handler: { handleIn: (message, _state, ws) => ws.push(message) }
    })
    for (const field of RESERVED) {
      const next = await open({ [field]: 1, text: 'hi' })
      t.strictSame(await next(), { text: 'hi' }, field)
    }
  })

  void t.test(`${formatName}: the broadcasts of another node lose the fields`, async (t) => {
    const network = new MemoryNetwork({ log: true })
    const there = await start(t, {}, { websock: { engine: network.createEngine() } })
    const open = await startIn(t, format, {}, {
      websock: { engine: network.createEngine() },
      schemas: { receive: typed(), send: typed() },
      handler: {
        async handleIn (_message, _state, ws) {
          ws.subscribe('room')
          await Promise.all([ws.subscriptionReady('room'), ws.follow(historyOf('room'))])
          return ws.push('ready')
        }
      }
    })
    await there.websock.engineReady()
    const next = await open({})
    t.equal(await next(), 'ready')
    there.websock.broadcast('room', FORGED)
    t.strictSame(await next(), HARMLESS)
    const position = await there.websock.broadcast(historyOf('room'), FORGED)
    t.strictSame(await next(), { ...HARMLESS, position })
  })
}

void t.test('with a codec per subprotocol, a broadcast loses the fields in each', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { send: typed() } },
    websocketOptions: { codec: { text: TEXT_CODEC, pack: MESSAGE_PACK } } as never,
    websocketHandler: {
      procedures: { ping: procedure.query({ handler () {} }) },
      init (_args, ws) { ws.subscribe('room') }
    }
  })
  const text = await connect(t, server.url('/'), { protocols: ['text'] })
  const pack = await connect(t, server.url('/'), { protocols: ['pack'] })
  server.app.websock.broadcast('room', FORGED)
  t.strictSame([await text.nextJson(), decode(await pack.next() as Buffer)], [HARMLESS, HARMLESS])
})

void t.test('a Map loses the fields before a codec turns it into an object', async (t) => {
  const codec = {
    ...TEXT_CODEC,
    encode: (message: Map<string, unknown>) => JSON.stringify(Object.fromEntries(message))
  }
  const open = await startIn(t, { ...JSON_TEXT, options: { codec } }, {}, {
    schemas: { receive: typed(), send: typed() },
    handler: { handleIn: (message, _state, ws) => ws.push(new Map(Object.entries(message))) }
  })
  for (const message of [FORGED, HARMLESS]) {
    const next = await open(message)
    t.strictSame(await next(), HARMLESS)
  }
})

void t.test('raw JSON text loses the fields, and other text stays unchanged', async (t) => {
  const { peer: { client } } = await start(t, {}, {
    schemas: { receive: typed() },
    handler: { handleIn: ({ text }, _state, ws) => ws.push(text) }
  })
  t.strictSame(await client.askJson({ text: JSON.stringify(FORGED) }), HARMLESS)
  for (const field of ['\\u0024reply', '$\\u0074o', '$\\u006Dessage']) {
    t.equal(await client.ask({ text: `{"${field}":1,"a":2}` }), '{"a":2}', field)
  }
  for (const text of ['a "$reply" b', '[ "$reply" ]', '{ "nested": { "$reply": 1 } }']) {
    t.equal(await client.ask({ text }), text)
  }
})

void t.test('a route without procedures reserves no field', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
  })
  const client = await connect(t, server.url('/'))
  for (const message of [FORGED, { $leave: 1 }, { $call: 'state', ref: 1 }]) {
    t.strictSame(await client.askJson(message), message)
  }
})

// ── what a procedure sends keeps the fields, inside a frame that the library writes

function buildProcedures (schema: object): object {
  const join = (handler: (call: any) => unknown): object =>
    procedure.join({ message: schema, async handler (_input, call) { await handler(call) } })
  return {
    result: procedure.query({ output: schema, handler: () => FORGED }),
    error: procedure.query({
      errors: { FULL: schema },
      handler () { throw statusError(409, { ...FORGED, code: 'FULL', data: FORGED }) }
    }),
    stream: procedure.stream({ message: schema, async * handler () { yield FORGED } }),
    send: join((call) => call.send(FORGED)),
    presence: join(async (call) => {
      const handlePresence = ({ joins }: any): void => {
        for (const { meta } of joins) call.send(meta)
      }
      await call.subscribe('online', { handlePresence })
      call.track('online', 'ann', FORGED)
    }),
    broadcast: join(async (call) => {
      await call.subscribe('room')
      call.server.websock.broadcast('room', FORGED)
    }),
    live: join(async (call) => {
      await call.follow(historyOf('live'))
      await call.append(historyOf('live'), FORGED, { id: '1' })
    }),
    replay: join(async (call) => {
      await call.append(historyOf('replay'), FORGED, { id: '1' })
      await call.follow(historyOf('replay'), { last: 1 })
    })
  }
}

for (const [formatName, format] of Object.entries(FORMATS)) {
  for (const [schemaName, schema] of Object.entries(SCHEMAS)) {
    void t.test(`${formatName} with ${schemaName}: procedures nest the fields`, async (t) => {
      const zod = schema === SCHEMAS.zod
      const open = await startIn(t, format, buildProcedures(schema), { zod })
      const firstFrame = async ($call: string, fields: object = {}): Promise<unknown> => {
        const next = await open({ $call, ref: 1, ...fields })
        return next()
      }
      t.strictSame(await firstFrame('result'), { $reply: 1, result: FORGED })
      t.strictSame(await firstFrame('error'), {
        $reply: 1, error: { statusCode: 409, code: 'FULL', message: 'rejected', data: FORGED }
      })
      t.strictSame(await firstFrame('stream', { kind: 'stream' }), { $to: 1, $message: FORGED })

      const join = async ($call: string) => {
        const next = await open({ $call, kind: 'join', ref: 1 })
        const { topics: [$topic] } = await next()
        return { $topic, frame: await next() }
      }
      for (const path of ['send', 'presence']) {
        t.strictSame((await join(path)).frame, { $to: 1, $message: FORGED }, path)
      }
      const broadcast = await join('broadcast')
      t.strictSame(broadcast.frame, { $topic: broadcast.$topic, $message: FORGED })
      for (const path of ['live', 'replay']) {
        const { $topic, frame } = await join(path)
        t.strictSame(frame, { $topic, position: String(frame.position), $message: FORGED }, path)
      }
    })
  }
}
