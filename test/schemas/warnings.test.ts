import { TypeBoxValidatorCompiler } from '@fastify/type-provider-typebox'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import { connect } from '../helpers/client.ts'
import { COMPILERS, serve, warningsOf } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { addUntyped, startServer, type LogLine } from '../helpers/server.ts'

const Reading = Type.Object({ event: Type.Literal('reading'), celsius: Type.Number() })
const Bytes = Type.Refine(Type.Unsafe({}), (value) => value instanceof Uint8Array)
const ZodReading = z.object({ celsius: z.number() })
const ValibotReading = v.object({ celsius: v.number() })

type Case = [receive: object, compiler?: unknown]

const OPEN_UNIONS: Record<string, Case> = {
  'Type.Unsafe({})': [Type.Union([Reading, Type.Unsafe({})])],
  'Type.Unknown with a description': [Type.Union([Reading, Type.Unknown({ description: 'a' })])],
  'any object': [Type.Union([Reading, Type.Unsafe({ type: 'object' })])],
  'a nested union': [Type.Union([Reading, Type.Union([Type.Null(), Type.Any()])])],
  'a reference': [{ anyOf: [Reading, { $ref: '#/$defs/bytes' }], $defs: { bytes: {} } }],
  'the schema `true`': [{ anyOf: [Reading, true] }],
  'z.any': [z.union([ZodReading, z.any()]), COMPILERS.zod],
  'v.unknown': [v.union([ValibotReading, v.unknown()]), COMPILERS.valibot]
}

const SOUND_SCHEMAS: Record<string, Case> = {
  'a schema that is not a union': [Type.Unknown()],
  'an open field': [Type.Union([Reading, Type.Object({ data: Type.Unknown() })])],
  'a string or any object': [Type.Union([Type.String(), Type.Object({})])],
  'a refinement that TypeBox applies': [Type.Union([Reading, Bytes]), TypeBoxValidatorCompiler],
  'z.instanceof': [z.union([ZodReading, z.instanceof(Uint8Array)]), COMPILERS.zod],
  'a refined z.any': [z.union([ZodReading, z.any().refine(Buffer.isBuffer)]), COMPILERS.zod],
  'a piped v.any': [
    v.union([ValibotReading, v.pipe(v.any(), v.check(Buffer.isBuffer))]), COMPILERS.valibot
  ]
}

async function logsAtStartup (t: Test, [receive, compiler]: Case): Promise<LogLine[]> {
  const { logs } = await startServer(t, (app) => {
    if (compiler !== undefined) app.setValidatorCompiler(compiler as never)
    const websocketHandler = { handleIn () {} }
    addUntyped(app, { '/': { schema: { websocket: { receive } }, websocketHandler } })
  })
  return logs
}

for (const [name, given] of Object.entries(OPEN_UNIONS)) {
  void t.test(`warns about a \`receive\` union with ${name}`, async (t) => {
    const logs = await logsAtStartup(t, given)
    t.equal(logs.length, 1)
    t.match(logs[0], { level: 40, route: '/', schema: 'receive', msg: /^a member of a union/ })
  })
}

for (const [name, given] of Object.entries(SOUND_SCHEMAS)) {
  void t.test(`does not warn about ${name} in \`receive\``, async (t) => {
    t.strictSame(await logsAtStartup(t, given), [])
  })
}

const Unlock = Type.Object({ event: Type.Literal('unlock'), door: Type.Integer() })

/** Sends each message through a route. Returns what arrives, and the log. */
async function sendAll (t: Test, send: object, messages: unknown[], route: object = {}) {
  const { url, logs } = await startServer(t, (app) => addUntyped(app, {
    '/': {
      ...route,
      schema: { websocket: { send } },
      websocketHandler: {
        init (_args, ws) {
          for (const message of messages) ws.send(message)
        }
      }
    }
  }))
  const client = await connect(t, url('/'))
  const received: unknown[] = []
  while (received.length < messages.length) received.push(await client.nextJson())
  return { received, logs }
}

const codec = { opcode: 'text', encode: JSON.stringify, decode: JSON.parse }
const FORMATS = { JSON: {}, 'a codec': { websocketOptions: { codec } } }

for (const [name, route] of Object.entries(FORMATS)) {
  void t.test(`warns once if \`send\` overwrites a value, in ${name}`, async (t) => {
    const messages = ['unlock', 'lock', 'open'].map((event) => ({ event, door: 1 }))
    const { received, logs } = await sendAll(t, Unlock, messages, route)
    t.strictSame(received, messages.map(() => ({ event: 'unlock', door: 1 })))
    t.equal(logs.length, 1)
    t.match(logs[0], { level: 40, route: '/', field: 'message/event', msg: /became "unlock"/ })
  })
}

void t.test('finds a constant in a nested object, a tuple and an intersection', async (t) => {
  const lock = { event: 'lock', door: 1 }
  const cases: Array<[object, unknown, string]> = [
    [Type.Object({ data: Unlock }), { data: lock }, 'message/data/event'],
    [Type.Tuple([Type.Literal('unlock'), Type.Integer()]), [['lock', 1]], 'message/0'],
    [Type.Intersect([Unlock, Type.Object({})]), lock, 'message/event']
  ]
  for (const [send, message, field] of cases) {
    const { logs } = await sendAll(t, send, [message])
    t.strictSame(logs.map((line) => line.field), [field])
  }
})

void t.test('does not warn about a constant that replaces nothing', async (t) => {
  const Optional = Type.Object({ event: Type.Optional(Type.Literal('unlock')) })
  const converted = { event: 'internal', toJSON: () => ({ event: 'unlock' }) }
  t.strictSame((await sendAll(t, Optional, [{}, { event: 'unlock' }, converted])).logs, [])

  const route = { serializerCompiler: () => JSON.stringify }
  const { received, logs } = await sendAll(t, Unlock, [{ event: 'lock', door: 1 }], route)
  t.strictSame(received, [{ event: 'lock', door: 1 }])
  t.strictSame(logs, [])
})

void t.test('warns about a constant in the `output` or `message` of a procedure', async (t) => {
  const lock = { event: 'lock', door: 1 }
  const { api, logs, connectPeer } = await serve(t, 'typebox', {
    read: procedure.query({ output: Unlock, handler: () => lock }),
    watch: procedure.join({ message: Unlock, handler: (_input, call) => call.send(lock) })
  })
  t.strictSame(await api.read(), { event: 'unlock', door: 1 })
  await (await connectPeer()).enter('watch', 1)
  t.strictSame(warningsOf(logs), ['read output/event', 'watch message/event'])
})

void t.test('does not warn about a value that serializes to its constant', async (t) => {
  const at = '2030-01-01T00:00:00.000Z'
  const send = Type.Object({ version: Type.Literal(1), at: Type.Literal(at) })
  const { received, logs } = await sendAll(t, send, [{ version: 1n, at: new Date(at) }])
  t.strictSame(received, [{ version: 1, at }])
  t.strictSame(logs, [])
})

void t.test('does not call a getter to look for a constant below it', async (t) => {
  const countReads = async (data: object): Promise<number> => {
    let reads = 0
    const message = {
      get data () {
        reads++
        return { event: 'unlock', door: 1 }
      }
    }
    await sendAll(t, Type.Object({ data }), [message])
    return reads
  }
  const Open = Type.Object({ event: Type.String(), door: Type.Integer() })
  t.equal(await countReads(Unlock), await countReads(Open))
})

void t.test('still watches the other constants if one is not written', async (t) => {
  const send = Type.Object({ version: Type.Literal(1), event: Type.Literal('unlock') })
  const serialize = (message: object): string => JSON.stringify({ ...message, event: 'unlock' })
  const messages = [{ version: 2, event: 'unlock' }, { version: 1, event: 'lock' }]
  const { logs } = await sendAll(t, send, messages, { serializerCompiler: () => serialize })
  t.strictSame(logs.map((line) => line.field), ['message/event'])
})
