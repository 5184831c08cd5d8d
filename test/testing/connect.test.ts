import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import type { FastifyReply } from 'fastify'
import t, { type Test } from 'tap'
import websock, { pingFrame, withTypeProvider } from '../../src/index.ts'
import { connect } from '../../src/testing/index.ts'
import { createFolder } from '../helpers/brokers.ts'
import { skipOnWindows } from '../helpers/browser.ts'
import { expireTimers } from '../helpers/expire-timers.ts'
import { buildApp, echo } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()

const route = defineWebsocketRoute({
  schema: {
    querystring: Type.Object({ nick: Type.String({ minLength: 1 }) }),
    websocket: {
      receive: Type.Union([
        Type.Object({ event: Type.Literal('say'), text: Type.String() }),
        Type.Object({ event: Type.Literal('leave') })
      ]),
      send: Type.Union([
        Type.Object({ event: Type.Literal('hello'), nick: Type.String() }),
        Type.Object({ event: Type.Literal('said'), text: Type.String() }),
        Type.Object({ event: Type.Literal('pong'), bytes: Type.Integer() })
      ])
    }
  },
  websocketOptions: { subprotocols: ['v2', 'v1'] },
  websocketHandler: {
    init: ({ query }, ws) => ws.push(
      [{ event: 'hello', nick: query.nick }, { event: 'said', text: 'at once' }],
      { nick: query.nick }
    ),
    on: {
      event: {
        say: ({ text }, _state, ws) => ws.push({ event: 'said', text }),
        leave: (_message, _state, ws) => ws.stop('normal', [4000, 'bye'])
      }
    },
    handleControl: ({ opcode, data }, _state, ws) =>
      opcode === 'ping' ? ws.push({ event: 'pong', bytes: data.length }) : undefined
  }
})

const HEAD = Buffer.from([
  'HTTP/1.1 101 Switching Protocols', 'Upgrade: websocket', 'Connection: Upgrade', '', ''
].join('\r\n'))

async function build (t: Test, more = {}) {
  const { app } = buildApp(t)
  await app.register(websock)
  app.get('/', { ...route, ...more })
  return app
}

void t.test('starts an app that is not listening, once for concurrent calls', async (t) => {
  const app = await build(t)
  const clients = await Promise.all([connect(app, '/?nick=ann'), connect(app, '/?nick=bob')])
  t.match(app.server.address(), { address: '127.0.0.1' })
  t.strictSame(clients.map(({ refused }) => refused), [undefined, undefined])
})

void t.test('rejects for an app that has been closed', async (t) => {
  const app = await build(t)
  await connect(app, '/?nick=ann')
  await app.close()
  await t.rejects(connect(app, '/'), { code: 'FST_ERR_REOPENED_CLOSE_SERVER' })
})

void t.test('exposes the headers and the subprotocol of the handshake', async (t) => {
  const onRequest = async (_request: unknown, reply: FastifyReply): Promise<void> => {
    reply.header('set-cookie', 'a=1')
  }
  const app = await build(t, { onRequest })
  await using client = await connect(app, '/?nick=ann', { subprotocols: ['v1'] })
  await using other = await connect(app, '/?nick=bob')
  t.strictSame([client.subprotocol, other.subprotocol], ['v1', null])
  t.strictSame(client.headers['set-cookie'], ['a=1'])
})

void t.test('sends and receives the typed messages of a route', async (t) => {
  await using client = await connect<typeof route>(await build(t), '/?nick=ann')
  const hello: { event: 'hello', nick: string } = await client.next('hello')
  t.strictSame(hello, { event: 'hello', nick: 'ann' })
  t.strictSame(await client.next(), { event: 'said', text: 'at once' })
  client.send({ event: 'say', text: 'hi' })
  // @ts-expect-error -- not a message of the route
  client.send({ event: 'say', txt: 'hi' })
  t.match(await client.nextWhere((message) => message.event === 'said'), { text: 'hi' })
  t.match(await client.closed, { code: 1008 })
  t.equal(client.received.length, 3)
})

void t.test('close resolves with the code and reason', async (t) => {
  await using client = await connect<typeof route>(await build(t), '/?nick=ann')
  t.strictSame(await client.close(4001, 'enough'), { code: 4001, reason: 'enough' })
})

void t.test('next returns the matching message and leaves the others in order', async (t) => {
  const app = await build(t)
  await using client = await connect<typeof route>(app, '/?nick=ann')
  for (const text of ['1', '2', '3']) client.send({ event: 'say', text })
  const third = await client.nextWhere((one) => one.event === 'said' && one.text === '3')
  t.match(third, { text: '3' })
  t.match(await client.next(), { event: 'hello' })
  t.match(await client.next('said'), { text: 'at once' })
  t.match(await client.next(), { text: '1' })
  t.match(await client.next(), { text: '2' })
  await client.silence(20)
})

void t.test('a wait that times out rejects with the transcript and the stack', async (t) => {
  const app = await build(t)
  const timeOut = expireTimers(t, 50_000)
  const client = await connect<typeof route>(app, '/?nick=ann', { timeoutMs: 50_000 })
  t.teardown(() => client.socket.destroy())
  const errorOf = async (wait: PromiseLike<unknown>): Promise<Error> => {
    const [error] = await Promise.all([wait.then(null, (error: unknown) => error), timeOut()])
    return error as Error
  }
  await until(() => client.transcript.includes('hello'))
  const failure = await errorOf(client.next('pong'))
  t.match(failure.message,
    /^Unexpected: no message with the event pong within 50000 ms\. So far:\n/)
  t.match(failure.message, /\n +\d+ ms {2}open\n.*ms {2}← {"event":"hello","nick":"ann"}\n/)
  t.match(failure.stack, /connect\.test\.ts/)
  t.match(await errorOf(client.nextWhere(() => false)), { code: 'FST_WEBSOCK_UNEXPECTED' })
  await t.rejects(client.silence(10), /a message within the silence of 10 ms/)
  const late = await errorOf(client.closed)
  t.match(late.message, /the connection did not end within 50000 ms/)
  t.match(late.stack, /connect\.test\.ts/)
})

void t.test('waits and sends fail as soon as the connection has closed', async (t) => {
  await using client = await connect<typeof route>(await build(t), '/?nick=ann')
  await client.next()
  await client.next()
  const silent = client.silence(20_000)
  client.send({ event: 'leave' })
  await t.rejects(silent, /the end within the silence/)
  const transcript = /no message before the end[^]*→ {"event":"leave"}[^]*closed 4000 bye/
  await t.rejects(client.next(), transcript)
  t.strictSame(await client.closed, { code: 4000, reason: 'bye' })
  t.throws(() => client.send({ event: 'leave' }), /nothing can be sent: the connection has ended/)
  t.strictSame(await client.close(), { code: 4000, reason: 'bye' })
})

void t.test('a rejected upgrade resolves, with the HTTP response', async (t) => {
  const app = await build(t)
  await using client = await connect<typeof route>(app, '/?nick=')
  t.match(client.refused, { statusCode: 400, headers: { 'content-type': /json/ } })
  t.match(client.refused?.json(), { message: /nick/ })
  const headers = { origin: 'http://evil.example' }
  t.match((await connect(app, '/nowhere')).refused, { statusCode: 404 })
  t.match((await connect(app, '/?nick=a', { headers })).refused, { statusCode: 403 })
})

void t.test('waits and sends fail after a rejected upgrade', async (t) => {
  await using client = await connect<typeof route>(await build(t), '/?nick=')
  await t.rejects(client.next(), /the upgrade was refused\. So far:\n +\d+ ms {2}refused: 400 {/)
  await t.rejects(client.silence(1), /refused/)
  await t.rejects(client.closed, /refused/)
  t.throws(() => client.send({ event: 'leave' }), /refused/)
})

async function buildWithRawRoutes (t: Test) {
  const app = await build(t)
  app.get('/raw', { websocketHandler: echo })
  app.get('/ping', {
    websocketHandler: {
      init: (_args, ws) => ws.push(pingFrame('you')),
      handleControl: ({ data }, _state, ws) => ws.push(data)
    }
  })
  return app
}

void t.test('sends a ping', async (t) => {
  await using client = await connect<typeof route>(await build(t), '/?nick=ann')
  client.ping('12345')
  t.strictSame(await client.next('pong'), { event: 'pong', bytes: 5 })
})

void t.test('sendRaw sends invalid input', async (t) => {
  await using client = await connect<typeof route>(await build(t), '/?nick=ann')
  client.sendRaw('{')
  t.strictSame(await client.closed, { code: 1007, reason: 'message cannot be decoded' })
})

void t.test('the raw codec carries text and bytes of every length class', async (t) => {
  await using raw = await connect(await buildWithRawRoutes(t), '/raw', { codec: 'raw' })
  for (const length of [0, 125, 126, 65_535, 65_536, 300_000]) {
    raw.sendRaw('é'.repeat(length / 2))
    t.equal(await raw.next(), 'é'.repeat(length / 2))
    raw.sendRaw(Buffer.alloc(length, 7))
    t.strictSame(await raw.next(), Buffer.alloc(length, 7))
  }
  raw.send('text')
  t.equal(await raw.next(), 'text')
})

void t.test("answers the server's pings", async (t) => {
  await using pinged = await connect(await buildWithRawRoutes(t), '/ping', { codec: 'raw' })
  t.equal(String(await pinged.next()), 'you')
})

void t.test('drops the connection for a frame with the wrong opcode', async (t) => {
  await using wrong = await connect(await buildWithRawRoutes(t), '/ping')
  t.match(await wrong.closed, { code: 1006 })
  t.match(wrong.transcript, /not understood: a binary frame, but the codec reads text \(option/)
})

void t.test('by default, text that is not JSON arrives as a string', async (t) => {
  await using text = await connect(await buildWithRawRoutes(t), '/raw')
  for (const data of ['hello', '{"event":', '{"event":"said"}']) text.sendRaw(data)
  t.equal(await text.next(), 'hello')
  t.equal(await text.next(), '{"event":')
  t.strictSame(await text.next('said'), { event: 'said' })
})

void t.test('rejects text that an explicit codec cannot decode', async (t) => {
  const codec = { opcode: 'text', encode: JSON.stringify, decode: JSON.parse } as const
  await using noJson = await connect(await buildWithRawRoutes(t), '/raw', { codec })
  noJson.sendRaw('hello')
  await t.rejects(noJson.next(), /not understood: .*hello.* \(option `codec`\)\n/)
})

void t.test('rejects when the upgrade gets no response', { timeout: 20_000 }, async (t) => {
  const app = await build(t, { onRequest: () => {} })
  t.match(await connect(app, '/', { timeoutMs: 50 }).catch((error: Error) => error), {
    code: 'FST_WEBSOCK_UNEXPECTED',
    message: 'Unexpected: no answer to the upgrade of / within 50 ms',
    stack: /connect\.test\.ts/
  })
})

void t.test('reassembles fragments and rejects invalid frames', async (t) => {
  const answers = [
    [[0x01, 1, 0x22, 0x00, 1, 0x61, 0x80, 1, 0x22], '"a"'],
    [[0xc1, 0], /reserved bit/],
    [[0x81, 0x80, 0, 0, 0, 0], /masked/],
    [[0x83, 0], /opcode 3/],
    [[0x80, 0], /fragment of no message/],
    [[0x01, 0, 0x81, 0], /fragment of no message/],
    [[0x88, 1, 0], /one byte/],
    [[0x09, 0], /fragment/],
    [[0x89, 126, 0, 126, ...Array<number>(126).fill(0)], /too long/]
  ] as const
  for (const [bytes, outcome] of answers) {
    const server = createServer((socket: Socket) => {
      socket.on('error', () => {})
      // The head and the bytes are in one packet.
      socket.once('data', () => { socket.write(Buffer.concat([HEAD, Buffer.from(bytes)])) })
    }).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const app = { server, ready: async () => {}, listen: async () => '' }
    const client = await connect(app as never, '/')
    t.teardown(() => {
      client.socket.destroy()
      server.close()
    })
    if (typeof outcome === 'string') t.equal(JSON.stringify(await client.next()), outcome)
    else {
      t.match(await client.closed, { code: 1006 })
      t.match(client.transcript, outcome)
    }
  }
})

const PATIENT = { timeoutMs: 20_000 }

for (const transport of ['TCP', 'a Unix socket']) {
  const skip = transport !== 'TCP' && skipOnWindows('A Unix socket')
  void t.test(`over ${transport}, connect inspects no earlier socket`, { skip }, async (t) => {
    const path = join(createFolder(t), 'app.sock')
    const { app } = buildApp(t)
    const sockets: Socket[] = []
    app.server.on('connection', (socket) => sockets.push(socket))
    await app.register(websock)
    app.get('/', { websocketHandler: { handleIn () { throw new Error('a bug') } } })
    await app.listen(transport === 'TCP' ? { host: '127.0.0.1', port: 0 } : { path })
    for (let i = 0; i < 20; i++) await connect(app, '/', PATIENT)

    let reads = 0
    for (const socket of sockets) {
      const { remotePort } = socket
      Object.defineProperty(socket, 'remotePort', {
        get () {
          reads++
          return remotePort
        }
      })
    }
    const client = await connect(app, '/', PATIENT)
    t.equal(reads, 0)

    client.send('throw')
    const failure: any = await client.next().catch((failure) => failure)
    t.equal(failure.cause.message, 'a bug')
  })
}
