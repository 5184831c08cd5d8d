import Fastify from 'fastify'
import t from 'tap'
import { connect, createApi, joinRoom } from '../../src/client/index.ts'
import websock, { createProcedure, typed } from '../../src/index.ts'
import { injectWebSocket } from '../../src/testing/index.ts'
import type { Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const procedure = createProcedure()
const bytes = {
  opcode: 'binary' as const,
  encode: (value: unknown) => Buffer.from(JSON.stringify(value)),
  decode: (data: Uint8Array) => JSON.parse(Buffer.from(data).toString())
}

async function start (t: Teardown) {
  const ends: any[] = []
  const requests: unknown[] = []
  const app = Fastify()
  await app.register(websock)
  app.addHook('onRequest', async ({ host, url, headers }, reply) => {
    requests.push([host, url])
    if (headers.cookie === undefined) await reply.code(401).send()
  })
  const procedures = {
    echo: procedure.query({ input: typed(), handler: (input) => input }),
    watch: procedure.join({ message: typed(), handler: (_input, call) => call.subscribe('news') }),
    leave: procedure.mutation({ handler (_input, { ws }) { ws?.close(4001, 'bye') } })
  }
  const websocketHandler = { procedures, terminate (reason: unknown) { ends.push(reason) } }
  app.get('/ws', { websocketHandler })
  app.get('/bytes', { websocketOptions: { codec: { bytes } }, websocketHandler })
  t.teardown(() => app.close())

  function open (url: string, options = {}, headers: any = { cookie: 'session=ann' }) {
    const WebSocket = injectWebSocket(app, { headers })
    const client = connect<any>(url, { WebSocket, firstWaitMs: 1, ...options })
    t.teardown(() => client.close())
    const states: unknown[] = []
    client.subscribe(() => states.push(client.getSnapshot()))
    return { client, states, api: createApi(client) as any }
  }
  return { app, open, ends, requests }
}

void t.test('the real client calls an app that does not listen', async (t) => {
  const { app, open, requests } = await start(t)
  const input = { at: new Date(0), text: 'é'.repeat(100_000) }
  t.strictSame(await open('wss://example.com/ws?a=1').api.echo(input), input)
  t.equal(await open('/ws').api.echo(1), 1)
  t.strictSame(requests, [['example.com', '/ws?a=1'], ['localhost', '/ws']])
  t.notOk(app.server.listening)
})

void t.test('negotiates a subprotocol, and carries binary frames', async (t) => {
  const { api } = (await start(t)).open('/bytes', { codec: { bytes } })
  t.strictSame(await api.echo([1]), [1])
})

void t.test('the client reconnects and rejoins', async (t) => {
  const { app, open } = await start(t)
  const events: unknown[] = []
  joinRoom(open('/ws').api.watch, undefined, {
    onJoin: () => events.push('joined'),
    onMessage: (message: unknown) => events.push(message)
  })
  await until(() => events.length === 1)
  for (const connection of app.websock.connections) connection.ref.close(1011)
  await until(() => events.length === 2)
  app.websock.broadcast('news', 'hello')
  await until(() => events.length === 3)
  t.strictSame(events, ['joined', 'joined', 'hello'])
})

void t.test('each side gets the close code of the other', async (t) => {
  const { open, ends } = await start(t)
  const first = open('/ws')
  await first.api.echo(1)
  first.client.close(4000, 'done')
  await until(() => ends.length === 1)
  t.has(ends[0], { code: 4000, reason: 'done' })

  const second = open('/ws')
  await t.rejects(second.api.leave())
  t.has(second.states.at(-1), { status: 'closed', code: 4001, reason: 'bye' })
})

void t.test('a rejected upgrade is a failed attempt', async (t) => {
  const { open, requests } = await start(t)
  const { states } = open('/ws', {}, {})
  await until(() => requests.length > 1)
  t.has(states[1], { status: 'waiting', code: 1006, reason: 'failed' })
})

void t.test('a client that closes while it connects leaves no connection', async (t) => {
  const { app, open, requests } = await start(t)
  const { client } = open('/ws')
  app.addHook('onRequest', async () => client.close())
  await until(() => requests.length === 1 && client.getSnapshot().status === 'closed')
  await open('/ws').api.echo(1)
  await until(() => app.websock.connections.size === 1)
  t.equal(requests.length, 2)
})

void t.test('a call rejects with the error of an app that cannot start', async (t) => {
  const cause = new Error('no database')
  const app = Fastify()
  await app.register(websock)
  void app.register(() => Promise.reject(cause))
  const client = connect<any>('/ws', { WebSocket: injectWebSocket(app), firstWaitMs: 1 })
  t.teardown(() => client.close())
  const error = await (createApi(client) as any).echo(1).catch((error: unknown) => error)
  t.equal(error.code, 'closed')
  t.equal(error.cause, cause)
})
