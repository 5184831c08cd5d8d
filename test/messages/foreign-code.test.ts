import t from 'tap'
import { Type } from '@fastify/type-provider-typebox'
import { pingFrame, typed, type InvalidMessage, type TextCodec } from '../../src/index.ts'
import { connect, endAfter } from '../helpers/client.ts'
import {
  startRoute, startUntyped, type LogLine, type Teardown, type TestServer
} from '../helpers/server.ts'
import { later } from '../helpers/scripted-callbacks.ts'

const stray: unknown[] = []
process.on('unhandledRejection', (reason) => stray.push(reason))
process.on('uncaughtException', (error) => stray.push(error))

const trap = (): never => { throw new Error('trap') }
const unreadable = Object.assign(() => {}, { toString: trap })
const json: TextCodec = { opcode: 'text', decode: JSON.parse, encode: (one) => JSON.stringify(one) }

/** A route that echoes each message. */
const startEcho = (t: Teardown, codec: object, receive: object = typed()) => startUntyped(t, {
  websocketOptions: { codec: { ...json, ...codec } },
  schema: { websocket: { receive, send: typed() } },
  websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
})

async function closeOf (t: Teardown, server: TestServer): Promise<unknown> {
  return await endAfter(t, server.url('/'), '{"a":1}')
}

const failed = { code: 1011, reason: '' }

void t.test('a codec that returns a promise closes with 1011, and is logged', async (t) => {
  const object = Type.Object({ a: Type.Integer() })
  for (const promise of [
    async () => '{}',
    async () => { throw new Error('async') },
    () => ({ then: (_: unknown, reject: (e: Error) => void) => reject(new Error('thenable')) })
  ]) {
    for (const [name, code, receive] of [
      ['decode', 'ASYNC', typed()], ['decode', 'ASYNC', object], ['decode', 'ASYNC', Type.Any()],
      ['encode', 'UNSENDABLE', typed()]
    ] as const) {
      const server = await startEcho(t, { [name]: promise }, receive)
      t.strictSame(await closeOf(t, server), failed)
      const message = `\`${name}\` of the codec returned a promise: it must be synchronous`
      const [{ callback, err } = {}] = server.logs as Array<Partial<LogLine>>
      t.strictSame([callback, err?.code], ['handleIn', `FST_WEBSOCK_${code}`])
      t.ok(err?.message.endsWith(message), message)
      t.equal(server.logs.length, 1)
    }
  }
})

void t.test('a codec may throw a value that cannot be inspected', async (t) => {
  const thrown = [
    unreadable, new Proxy({}, { get: trap, getPrototypeOf: trap }), undefined,
    Object.defineProperty(new Error('x'), 'message', { get: trap })
  ]
  for (const what of thrown) {
    const encode = await startEcho(t, { encode () { throw what } })
    t.strictSame(await closeOf(t, encode), failed)
    t.match(encode.logs, [{ level: 50, callback: 'handleIn' }])
    const decode = await startEcho(t, { decode () { throw what } })
    t.strictSame(await closeOf(t, decode), { code: 1007, reason: 'message cannot be decoded' })
  }
})

void t.test('pingFrame accepts text, buffers and views of up to 125 bytes', async (t) => {
  const bytes = Uint8Array.from({ length: 8 }, (_, n) => n)
  const shared = new SharedArrayBuffer(8)
  new Uint8Array(shared).set(bytes)
  const { buffer } = bytes
  const all = Buffer.from(bytes)
  const pings: Array<[data: Parameters<typeof pingFrame>[0], sent: Buffer]> = [
    ['text', Buffer.from('text')], ['', Buffer.alloc(0)], [bytes, all], [Buffer.from(bytes), all],
    [buffer, all], [shared, all], [new Uint8Array(shared), all], [new Float64Array(buffer), all],
    [new DataView(buffer, 2, 3), all.subarray(2, 5)],
    [new Uint16Array(buffer, 2, 2), all.subarray(2, 6)], [new ArrayBuffer(125), Buffer.alloc(125)]
  ]
  const server = await startRoute(t, {
    handleIn ({ data }, _state, ws) {
      const n = Number(data)
      return ws.push([pingFrame(pings[n]?.[0]), `sent ${n}`])
    }
  })
  const client = await connect(t, server.url('/'))
  const seen: Buffer[] = []
  client.socket.on('ping', (data: Buffer) => seen.push(data))
  for (const n of pings.keys()) t.equal(await client.ask(`${n}`), `sent ${n}`)
  t.strictSame(seen, pings.map(([, sent]) => sent))
})

void t.test('a ping that is too long or of another type closes with 1011', async (t) => {
  const tooLong = [new ArrayBuffer(126), new DataView(new ArrayBuffer(200)), 'é'.repeat(63)]
  const invalid = [...tooLong, 5, null, {}, [1], Object.create(Uint8Array.prototype)]
  const server = await startRoute(t, {
    handleIn: ({ data }, _state, ws) => ws.push(pingFrame(invalid[Number(data)]))
  })
  for (const n of invalid.keys()) {
    t.strictSame(await endAfter(t, server.url('/'), `${n}`), failed, `invalid ping ${n}`)
    const message = n < tooLong.length ? /at most 125 bytes/ : /takes a string, a buffer/
    t.match(server.logs.at(-1), { err: { code: 'FST_WEBSOCK_UNSENDABLE', message } })
  }
})

void t.test('the error of an invalid message is created lazily', async (t) => {
  const problems: InvalidMessage[] = []
  const { stackTraceLimit } = Error
  const server = await startUntyped(t, {
    schema: { websocket: { receive: Type.Object({ a: Type.Integer() }), send: Type.String() } },
    websocketHandler: {
      handleIn () {},
      handleInvalid (problem, _state, ws) {
        problems.push(problem)
        return ws.push(problem.kind)
      }
    }
  })
  const client = await connect(t, server.url('/'))
  for (const message of ['', Buffer.alloc(0), '{"__proto__":1}', '{"a":"x"}']) client.send(message)
  for (const kind of ['undecodable', 'opcode', 'undecodable', 'mismatch']) {
    t.equal(await client.next(), JSON.stringify(kind))
  }
  t.equal(Error.stackTraceLimit, stackTraceLimit)
  for (const problem of problems) {
    // Its stack begins here, so it was created here.
    const { error } = problem
    t.match(error.stack, 'foreign-code.test', problem.kind)
    t.equal(problem.error, error, 'it is created once')
    if (problem.kind !== 'undecodable') continue
    const { cause } = error as { cause?: unknown }
    t.type(cause, SyntaxError)
    t.notMatch((cause as Error).stack, /^ +at /m, 'the SyntaxError has no stack trace')
  }
})

void t.test('no failure above has caused an unhandled rejection or exception', async (t) => {
  await later(() => {})
  t.strictSame(stray, [])
})
