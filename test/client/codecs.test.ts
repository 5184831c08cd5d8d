import { runInNewContext } from 'node:vm'
import { decode, encode } from '@msgpack/msgpack'
import t, { type Test } from 'tap'
import { typed, type MixedCodec, type TextCodec } from '../../src/index.ts'
import { connect, startScripted, until } from '../helpers/client/connect.ts'
import { simulate, Simulation } from '../helpers/client/simulation.ts'
import { addUntyped, startServer, type UntypedRoute } from '../helpers/server.ts'
import { until as untilTrue } from '../helpers/until.ts'

/** Newline-delimited JSON. An array is sent as several messages in one frame. */
const lines: TextCodec = {
  opcode: 'text',
  decode: JSON.parse,
  decodeAll: (text) => text.trim().split('\n').map((line): unknown => JSON.parse(line)),
  encode: (message) => [message].flat().map((each) => `${JSON.stringify(each)}\n`).join('')
}

/** MessagePack as an ArrayBuffer. A string is sent as a text frame. */
const packed: MixedCodec = {
  decode: (data) => typeof data === 'string' ? { event: data } : decode(data),
  encode: (each) => typeof each === 'string' ? each : encode(each).slice().buffer as never
}

/** Each route accepts one subprotocol, responds with its name, and then pushes `extra`. */
function startRoutes (t: Test) {
  const route = (name: string, codec: TextCodec | MixedCodec, extra: unknown): UntypedRoute => ({
    websocketOptions: { codec: { [name]: codec }, checkOrigin: false },
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      handleIn: ({ ref, event }, _state, ws) =>
        event === 'restart' ? ws.stop('restart') : ws.push([{ ref, event: name }, extra])
    }
  })
  return startServer(t, (app) => addUntyped(app, {
    '/packed': route('packed', packed, 'text frame'),
    '/lines': route('lines', lines, [{ event: 'first' }, { event: 'second' }])
  }))
}

void t.test('uses the codec of the subprotocol that each connection negotiates', async (t) => {
  const server = await startRoutes(t)
  let path = '/packed'
  const client = connect(t, () => server.url(path), { codec: { lines, packed }, onError: t.error })
  t.equal((await client.request({ event: 'queued before the handshake' })).event, 'packed')

  path = '/lines'
  client.send({ event: 'restart' })
  await until(client, 'waiting')
  t.equal((await client.request({ event: 'queued while waiting' })).event, 'lines')
})

for (const [behaviour, path, expected] of [
  ['decodes text and binary frames with a mixed codec', '/packed', ['packed', 'text frame']],
  ['delivers each message of a frame with decodeAll', '/lines', ['lines', 'first', 'second']]
] as const) {
  void t.test(behaviour, async (t) => {
    const server = await startRoutes(t)
    const events: string[] = []
    const client = connect(t, server.url(path), {
      codec: { lines, packed }, onMessage: ({ event }) => events.push(event)
    })
    client.send({ event: 'hello' })
    await untilTrue(() => events.length === expected.length)
    t.strictSame(events, expected)
  })
}

void t.test('throws for a message that JSON cannot represent, and sends nothing', async (t) => {
  const sim = new Simulation(t)
  const circular: Record<string, unknown> = {}
  circular['self'] = circular
  const bytes = new Uint8Array(2)
  const invalid = [
    circular, undefined, bytes, bytes.buffer, Buffer.of(1, 2), new Blob(['x']),
    new Map([[1, 2]]), Promise.resolve({})
  ]
  for (const status of ['connecting', 'open']) {
    t.equal(sim.status, status)
    for (const message of invalid) t.throws(() => sim.client.send(message), TypeError)
    await t.rejects(sim.client.request(circular), TypeError)
    await sim.settle()
  }
  t.strictSame(sim.socket.sent, [])
})

void t.test('throws for a date of another realm that the codec would lose', async (t) => {
  const received: unknown[] = []
  const codec = { opcode: 'binary', encode: (message: unknown) => encode(message), decode } as const
  const { url } = await startServer(t, (app) => app.get('/', {
    websocketOptions: { codec },
    schema: { websocket: { receive: typed() } },
    websocketHandler: { handleIn (message) { received.push(message) } }
  }))
  const client = connect(t, url('/'), { codec })
  const foreign = runInNewContext('new Date(1)')
  // MessagePack ignores `toJSON`, so this message must not count as proof that it carries the date.
  client.send(Object.create({ toJSON: () => ({ at: foreign }) }))
  t.throws(() => client.send({ at: [foreign] } as never), {
    name: 'TypeError',
    message: 'The codec cannot hold the Date of another realm at at/0: convert it first'
  })
  client.send({ at: [new Date(foreign)] } as never)
  await untilTrue(() => received.length === 2)
  t.strictSame(received, [{}, { at: [new Date(1)] }])
})

void t.test('sends a date of another realm if the codec carries it', async (t) => {
  const json: TextCodec = { opcode: 'text', encode: JSON.stringify, decode: JSON.parse }
  for (const options of [{}, { codec: json }]) {
    const sim = await simulate(t, options)
    const row = { at: runInNewContext('new Date(1)') }
    sim.client.send({ row: { toJSON: () => row } })
    sim.client.send({ row })
    const expected = { row: { at: '1970-01-01T00:00:00.001Z' } }
    t.strictSame(sim.socket.sent, [expected, expected])
  }
})

void t.test('sends a Buffer inside a message in its toJSON form', async (t) => {
  const sim = await simulate(t)
  sim.client.send({ bytes: Buffer.of(1, 2) })
  t.strictSame(sim.socket.sent, [{ bytes: { type: 'Buffer', data: [1, 2] } }])
})

void t.test('throws when the codec returns nothing', async (t) => {
  const { client } = await simulate(t, { codec: { ...lines, encode: () => undefined as never } })
  t.throws(() => client.send({}), /must return text or bytes/)
})

void t.test('reports a frame of the wrong type, with the cause', async (t) => {
  const server = await startScripted(t, ({ socket }) => socket.send(Buffer.from('{}')))
  const error = await new Promise((resolve) => connect(t, server.url, { onError: resolve }))
  t.match(error, { code: 'undecodable', message: /set the codec option/ })
  t.match((error as Error).cause, { message: /binary frame, but the codec expects text/ })
})

void t.test('passes undefined to the WebSocket class when there are no subprotocols', async (t) => {
  const args = await new Promise((resolve) => {
    class Recording {
      constructor (...args: unknown[]) { resolve(args) }
      close (): void {}
    }
    connect(t, 'ws://example.invalid', { WebSocket: Recording as never, handover: false })
  })
  t.strictSame(args, ['ws://example.invalid', undefined])
})
