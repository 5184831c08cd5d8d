// A value arrives the same, and costs the same callbacks, on whichever path the server sends it.
import { runInNewContext } from 'node:vm'
import { decode, encode } from '@msgpack/msgpack'
import { type } from 'arktype'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import { pingFrame, typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { procedure, start } from '../helpers/procedures/server.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../helpers/random.ts'
import { startServer } from '../helpers/server.ts'

const msgpack = { opcode: 'binary', encode: (message: unknown) => encode(message), decode }
const CODECS = { JSON: undefined, MessagePack: msgpack }
const PATHS = ['push', 'broadcast', 'output', 'stream', 'join'] as const

type Path = typeof PATHS[number]

/** Returns a function that sends a value on one path, and resolves with what the client decodes. */
async function startSender (
  t: Test, schema: object, codec: object | undefined
): Promise<(path: Path, value: unknown) => Promise<unknown>> {
  let current: unknown
  const { app, url } = await startServer(t, (app) => {
    app.get('/', {
      schema: { websocket: { send: schema } },
      websocketOptions: { codec },
      websocketHandler: {
        init (_args: unknown, ws: any) {
          ws.subscribe('broadcast')
          return ws.ok({})
        },
        handleIn: (_message: unknown, _state: unknown, ws: any) => ws.push(current),
        procedures: {
          output: procedure.query({ output: schema, handler: () => current }),
          stream: procedure.stream({ message: schema, async * handler () { yield current } }),
          join: procedure.join({ message: schema, handler: (_, call) => call.subscribe('join') })
        }
      }
    } as never)
  })
  const client = await connect(t, url('/'))
  const send = (message: object): void =>
    client.send(codec === undefined ? message : Buffer.from(encode(message)))
  const next = async (): Promise<any> => {
    const data = await client.next()
    return typeof data === 'string' ? JSON.parse(data) : decode(data)
  }
  send({ $call: 'join', kind: 'join', ref: 0 })
  await next()

  let ref = 0
  return async (path, value) => {
    current = value
    if (path === 'push') send({})
    else if (path === 'output') send({ $call: path, ref: ++ref })
    else if (path === 'stream') send({ $call: path, kind: 'stream', ref: ++ref })
    else app.websock.broadcast(path, value as never)
    const frame = await next()
    // The reply that ends the stream.
    if (path === 'stream') await next()
    if (path === 'push' || path === 'broadcast') return frame
    return path === 'output' ? frame.result : frame.$message
  }
}

class Entity {
  readonly field: unknown

  constructor (field: unknown) {
    this.field = field
  }
}

function randomValue (random: Random, depth = 0): unknown {
  const kind = random(depth < 4 ? 7 : 2)
  if (kind === 0) return pick(random, [0, 1.5, '', 'é"\n😀', true, null])
  if (kind === 1) return new Date(random(2 ** 30) * 1999)
  const children = Array.from({ length: 1 + random(3) }, () => randomValue(random, depth + 1))
  if (kind === 2) return children
  if (kind === 3) return new Entity(children)
  if (kind === 4) return { toJSON: () => children }
  const keys = ['id', '7', '0', '', '$dates']
  const object = Object.fromEntries(children.map((child) => [pick(random, keys), child]))
  return kind === 5 ? object : Object.setPrototypeOf(object, null)
}

const SCHEMAS = {
  'typed()': typed(),
  TypeBox: Type.Object({ data: Type.Any() }),
  zod: z.object({ data: z.any() }),
  valibot: v.object({ data: v.any() }),
  ArkType: type({ data: 'unknown' })
}

/** Schemas that call `check`. */
const CHECKING_SCHEMAS: Record<string, (check: () => boolean) => object> = {
  zod: (check) => z.object({ id: z.number() }).refine(check),
  valibot: (check) => v.pipe(v.object({ id: v.number() }), v.check(check)),
  ArkType: (check) => type({ id: 'number' }).narrow(check)
}

for (const [format, codec] of Object.entries(CODECS)) {
  for (const [library, schema] of Object.entries(SCHEMAS)) {
    void t.test(`${library}, ${format}: every path delivers the same value`, async (t) => {
      const send = await startSender(t, schema, codec)
      const random = randomFrom(FUZZ_SEED)
      const values = Array.from({ length: 25 }, () => ({ data: randomValue(random) }))
      for (const path of PATHS) {
        const received: unknown[] = []
        for (const value of values) received.push(await send(path, value))
        t.equal(JSON.stringify(received), JSON.stringify(values), `${path}, seed ${FUZZ_SEED}`)
      }
    })
  }

  // The serializer of a JSON Schema calls `toJSON` itself, after the check of lost values.
  for (const library of ['typed()', 'zod', 'valibot', 'ArkType'] as const) {
    void t.test(`${library}, ${format}: toJSON runs once on every path`, async (t) => {
      const send = await startSender(t, SCHEMAS[library], codec)
      for (const path of PATHS) {
        let calls = 0
        const value = { data: [new Date(0), { toJSON: () => ({ calls: ++calls }) }] }
        const { data } = await send(path, value) as { data: unknown[] }
        t.strictSame([data[1], calls], [{ calls: 1 }, 1], path)
      }
    })
  }

  for (const [library, buildSchema] of Object.entries(CHECKING_SCHEMAS)) {
    void t.test(`${library}, ${format}: a check and a getter run once on every path`, async (t) => {
      let checks = 0
      const send = await startSender(t, buildSchema(() => ++checks > 0), codec)
      for (const path of PATHS) {
        let reads = 0
        checks = 0
        const received = await send(path, { get id () { return ++reads }, hidden: true })
        // A broadcast has also been converted for other nodes.
        const expected = path === 'broadcast' || path === 'join' ? 2 : 1
        t.strictSame([received, reads, checks], [{ id: expected }, expected, 1], path)
      }
    })
  }
}

class Rows extends Array<unknown> {}

/** JSON holds these, although they are not plain data. */
const UNUSUAL_VALUES = {
  'a date of another realm': runInNewContext('new Date(1)'),
  'a subclass of Date': new (class extends Date {})(1),
  'a boxed string': Object('boxed')
}

for (const library of ['typed()', 'zod'] as const) {
  void t.test(`${library}: toJSON runs once beside a value that is not plain data`, async (t) => {
    const send = await startSender(t, SCHEMAS[library], undefined)
    for (const path of PATHS) {
      for (const [name, unusual] of Object.entries(UNUSUAL_VALUES)) {
        let calls = 0
        const counted = { toJSON: () => ++calls }
        const received = await send(path, { data: [counted, unusual, Rows.of(counted)] })
        const data = [1, JSON.parse(JSON.stringify(unusual)), [2]]
        t.strictSame([received, calls], [{ data }, 2], `${path}, ${name}`)
      }
    }
  })
}

for (const library of ['typed()', 'zod'] as const) {
  void t.test(`${library}: MessagePack carries a date of another realm`, async (t) => {
    const send = await startSender(t, SCHEMAS[library], msgpack)
    for (const path of PATHS) {
      const received = await send(path, { data: [runInNewContext('new Date(1)')] })
      t.strictSame(received, await send(path, { data: [new Date(1)] }), path)
    }
  })
}

/** Iterates from the top, which `JSON.stringify` ignores. */
class Stack extends Array<unknown> {
  override [Symbol.iterator] () { return Array.from(this.values()).reverse().values() }
}

for (const [format, codec] of Object.entries(CODECS)) {
  for (const [library, schema] of Object.entries(SCHEMAS)) {
    void t.test(`${format}, ${library}: the iterator of an array is ignored`, async (t) => {
      const send = await startSender(t, schema, codec)
      for (const path of PATHS) {
        const received = await send(path, { data: Stack.of<unknown>({ toJSON: () => 1 }, 2, 3) })
        t.strictSame(received, { data: [1, 2, 3] }, path)
      }
    })
  }
}

void t.test('ArkType: the iterator of a declared array is ignored', async (t) => {
  const send = await startSender(t, type({ data: 'number[]' }), undefined)
  for (const path of PATHS) {
    t.strictSame(await send(path, { data: Stack.of(1, 2, 3) }), { data: [1, 2, 3] }, path)
  }
})

class Unspreadable extends Array<unknown> {
  get [Symbol.isConcatSpreadable] (): boolean { return false }
}

/** Has no `has` trap, so every index looks like a hole. */
function lazyArrayOf (...items: unknown[]): unknown[] {
  return new Proxy([], { get: (_target, key) => Reflect.get(items, key) })
}

for (const [format, codec] of Object.entries(CODECS)) {
  void t.test(`${format}: an array that concat cannot copy arrives whole`, async (t) => {
    const send = await startSender(t, typed(), codec)
    const items = [{ toJSON: () => 1 }, 2, 3]
    const arrays = { subclass: Unspreadable.from(items), proxy: lazyArrayOf(...items) }
    for (const [name, data] of Object.entries(arrays)) {
      for (const path of PATHS) {
        t.strictSame(await send(path, { data }), { data: [1, 2, 3] }, `${name}, ${path}`)
      }
    }
  })
}

/** Sends a value as a result, a stream message and a broadcast to a join. */
async function sendFromProcedures (t: Test, schema: object, value: unknown) {
  const { peer, websock, logs } = await start(t, {
    output: procedure.query({ output: schema, handler: () => value }),
    stream: procedure.stream({ message: schema, async * handler () { yield value } }),
    join: procedure.join({ message: schema, handler: (_input, call) => call.subscribe('room') })
  })
  await peer.enter('join', 'join')
  const output = await peer.ask('output')
  websock.broadcast('room', value as never)
  const join = await peer.next()
  peer.stream('stream', 'stream')
  return { frames: [output, join, await peer.next()], logs }
}

const BYTES_FIELDS = {
  any: Type.Any(),
  string: Type.String(),
  object: Type.Object({ name: Type.Optional(Type.String()) }),
  'object with a field that a Buffer has': Type.Object({ offset: Type.Optional(Type.Number()) }),
  union: Type.Union([Type.String(), Type.Object({ name: Type.String() })])
}

for (const [name, data] of Object.entries(BYTES_FIELDS)) {
  void t.test(`TypeBox procedures reject a Buffer in a field of the type ${name}`, async (t) => {
    const value = { data: Buffer.of(255) }
    const { frames, logs } = await sendFromProcedures(t, Type.Object({ data }), value)

    t.strictSame(frames.map(({ error }) => error?.statusCode), [500, 500, 500])
    t.match(logs[0]?.err?.message, 'JSON cannot hold the Uint8Array at data')
  })
}

void t.test('TypeBox procedures do not write the payload of a ping into a frame', async (t) => {
  const schema = Type.Object({ text: Type.String() })
  const { frames } = await sendFromProcedures(t, schema, pingFrame('{"hidden":1}'))

  t.strictSame(frames.map(({ error }) => error?.statusCode), [500, 500, 500])
})
