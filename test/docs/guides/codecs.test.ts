import { compileFunction } from 'node:vm'
import { decode, encode } from '@msgpack/msgpack'
import { transformSync } from 'esbuild'
import { parse } from 'secure-json-parse'
import t from 'tap'
import { Type } from 'typebox'
import { WebSocket } from 'ws'
import { connect as connectClient } from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { startUntyped, type Teardown } from '../../helpers/server.ts'

/** Evaluates the codec that the guide declares under this name. */
function readCodec (name: string): any {
  const declaration = new RegExp(`^export const ${name}\\b.* = (\\{[^]*?^\\})`, 'm')
  const source = declaration.exec(readPage('docs/guides/codecs.md'))?.[1]
  if (source === undefined) throw new Error(`the guide declares no codec ${name}`)
  const { code } = transformSync(`const codec = ${source}`, { loader: 'ts' })
  const evaluate = compileFunction(`${code}; return codec`, ['decode', 'encode', 'parse'])
  return evaluate(decode, encode, parse)
}

async function startEcho (t: Teardown, schema: object, websocketOptions = {}): Promise<string> {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: schema, send: schema } },
    websocketOptions,
    websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
  })
  return server.url('/')
}

void t.test("the guide's MessagePack codec omits undefined fields, as JSON does", async (t) => {
  const codec = readCodec('msgpack')
  const Line = Type.Object({ replyTo: Type.Optional(Type.String()), ref: Type.String() })
  const client = connectClient<any>(await startEcho(t, Line, { codec }), { WebSocket, codec })
  t.teardown(() => client.close())
  t.strictSame(await client.request({ replyTo: undefined, ref: 'a' }), { ref: 'a' })
})

const JSON_LINES = {
  'LF line endings': ['{"n":1}\n{"n":2}\n'],
  'CRLF line endings': ['{"n":1}\r\n{"n":2}\r\n'],
  'a byte order mark': ['\ufeff{"n":1}\n{"n":2}'],
  'an empty line': ['{"n":1}\n\n{"n":2}\n'],
  'a newline as a keep-alive': ['{"n":1}', '\n', '{"n":2}']
}

for (const [name, frames] of Object.entries(JSON_LINES)) {
  void t.test(`the guide's JSON Lines codec accepts ${name}`, async (t) => {
    const client = await connect(t, await startEcho(t, typed(), { codec: readCodec('jsonLines') }))
    for (const frame of frames) client.send(frame)
    t.strictSame([await client.nextJson(), await client.nextJson()], [{ n: 1 }, { n: 2 }])
  })
}

void t.test("the subprotocol selects the guide's JSON or MessagePack codec", async (t) => {
  const codec = { 'v1.json': readCodec('jsonCodec'), 'v1.msgpack': readCodec('msgpack') }
  const url = await startEcho(t, Type.Object({ n: Type.Integer() }), { codec })

  const text = await connect(t, url, { protocols: ['v1.json'] })
  t.equal(await text.ask({ n: 1 }), '{"n":1}')
  const binary = await connect(t, url, { protocols: ['v1.msgpack'] })
  t.strictSame(decode(await binary.ask(encode({ n: 1 })) as Buffer), { n: 1 })
})

void t.test("the guide's mixed codec accepts a chunk only in a binary frame", async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketOptions: { codec: readCodec('jsonAndBytes') },
    websocketHandler: { handleIn: (message, _state, ws) => ws.push(message.bytes ?? message) }
  })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask({ event: 'reading' }), '{"event":"reading"}')
  t.strictSame(await client.ask(Buffer.from([1, 2])), Buffer.from([1, 2]))
  client.send({ event: 'chunk', bytes: 'text' })
  await t.rejects(client.next(), /closed 1007/)
})

const POISONED = '{"__proto__":{"isAdmin":true}}'
const POISONED_FRAMES = {
  jsonAndBytes: POISONED,
  jsonCodec: POISONED,
  jsonLines: POISONED,
  msgpack: encode(JSON.parse(POISONED))
}

for (const [name, frame] of Object.entries(POISONED_FRAMES)) {
  void t.test(`the guide's codec ${name} rejects the key __proto__`, async (t) => {
    const client = await connect(t, await startEcho(t, typed(), { codec: readCodec(name) }))
    client.send(frame)
    await t.rejects(client.next(), /closed 1007/)
  })
}
