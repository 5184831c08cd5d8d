import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { PassThrough } from 'node:stream'
import httpProxy from '@fastify/http-proxy'
import { initTRPC } from '@trpc/server'
import { fastifyTRPCPlugin } from '@trpc/server/adapters/fastify'
import { applyWSSHandler } from '@trpc/server/adapters/ws'
import mercurius from 'mercurius'
import { Server as SocketIoServer } from 'socket.io'
import { io } from 'socket.io-client'
import t from 'tap'
import { WebSocketServer } from 'ws'
import websock from '../../src/index.ts'
import { connect, connectAndSend } from '../helpers/client.ts'
import {
  buildApp, echo, listen, type App, type Teardown, type TestServer
} from '../helpers/server.ts'

type Server = Omit<TestServer, 'logs'>

/** The response to a request, and a promise that resolves when its connection has closed. */
interface Use { readonly answer: unknown, readonly closed: Promise<unknown> }

interface Neighbour {
  readonly add: (app: App, t: Teardown) => unknown
  /** Opens a connection and sends a request. */
  readonly use: (t: Teardown, server: Server) => Promise<Use>
  /** Set for a plugin that depends on @fastify/websocket, and so must be registered after ours. */
  readonly onlyAfter?: true
}

const trpc = initTRPC.create()
const router = trpc.router({ hello: trpc.procedure.query(() => 'hi') })

/** A bare ws server on the path `/other` of the app. It is closed with the app. */
function startBare (app: App): WebSocketServer {
  const server = new WebSocketServer({ server: app.server, path: '/other' })
  app.addHook('preClose', (done) => { closeAll(server); done() })
  return server
}

function echoOn (server: WebSocketServer): void {
  server.on('connection', (socket) =>
    socket.on('message', (data: Buffer) => socket.send(data.toString())))
}

const ask = (path: string) => async (t: Teardown, { url }: Server): Promise<Use> => {
  const client = await connectAndSend(t, url(path), 'hi')
  return { answer: await client.next(), closed: client.closed }
}

async function askTrpc (t: Teardown, { url }: Server): Promise<Use> {
  const client = await connect(t, url('/other'))
  client.send({ id: 1, method: 'query', params: { path: 'hello' } })
  const { result } = await client.nextJson<{ result: { data: unknown } }>()
  return { answer: result.data, closed: client.closed }
}

const neighbours: Readonly<Record<string, Neighbour>> = {
  'a ws server with a path': { add: (app) => echoOn(startBare(app)), use: ask('/other') },
  '@fastify/http-proxy': {
    async add (app, t) {
      const server = new WebSocketServer({ port: 0, host: '127.0.0.1' })
      t.teardown(() => { closeAll(server) })
      echoOn(server)
      await once(server, 'listening')
      const upstream = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
      await app.register(httpProxy, { upstream, prefix: '/other', websocket: true })
    },
    use: ask('/other')
  },
  'socket.io': {
    add (app) {
      const sockets = new SocketIoServer(app.server)
      sockets.on('connection', (socket) =>
        socket.on('ask', (data: string, answer: (text: string) => void) => answer(data)))
      app.addHook('preClose', (done) => { sockets.local.disconnectSockets(true); done() })
    },
    async use (t, server) {
      const client = io(server.http(''), { transports: ['websocket'], reconnection: false })
      t.teardown(() => client.close())
      const closed = new Promise((resolve) => { client.on('disconnect', resolve) })
      return { answer: await client.timeout(20_000).emitWithAck('ask', 'hi') as unknown, closed }
    }
  },
  'mercurius with subscriptions': {
    onlyAfter: true,
    add: (app) =>
      app.register(mercurius, {
        schema: 'type Query { hello: String } type Subscription { ticks: String }',
        resolvers: {
          Query: { hello: () => 'hello' },
          Subscription: { ticks: { subscribe: () => PassThrough.from([{ ticks: 'hi' }]) } }
        },
        subscription: true
      }),
    async use (t, { url }) {
      const client = await connect(t, url('/graphql'), { protocols: ['graphql-transport-ws'] })
      client.send({ type: 'connection_init' })
      await client.next()
      client.send({ id: '1', type: 'subscribe', payload: { query: 'subscription { ticks }' } })
      const { payload } = await client.nextJson<{ payload: { data: { ticks: string } } }>()
      return { answer: payload.data.ticks, closed: client.closed }
    }
  },
  'tRPC with useWSS': {
    onlyAfter: true,
    add: (app) =>
      app.register(fastifyTRPCPlugin, { prefix: '/other', useWSS: true, trpcOptions: { router } }),
    use: askTrpc
  },
  'tRPC with applyWSSHandler': {
    add: (app) => applyWSSHandler({ wss: startBare(app), router }),
    use: askTrpc
  }
}

for (const [name, { add, use, onlyAfter }] of Object.entries(neighbours)) {
  for (const isBefore of onlyAfter ? [false] : [true, false]) {
    const order = isBefore ? 'before' : 'after'
    void t.test(`shares a server with ${name}, registered ${order} this plugin`, async (t) => {
      const { app, logs } = buildApp(t)
      if (isBefore) await add(app, t)
      await app.register(websock)
      if (!isBefore) await add(app, t)
      app.get('/ws', { websocketHandler: echo })
      const server = await listen(app)
      const [mine, other] = [await ask('/ws')(t, server), await use(t, server)]
      t.strictSame([mine.answer, other.answer], ['hi', 'hi'])
      await app.close()
      t.match(await mine.closed, { code: 1012 })
      await other.closed
      t.strictSame(logs.filter(({ level }) => level > 40), [], 'no error is logged')
    })
  }
}

void t.test('registering mercurius first fails, because it adds @fastify/websocket', async (t) => {
  const { app } = buildApp(t)
  await neighbours['mercurius with subscriptions']?.add(app, t)
  const registered = async (): Promise<void> => { await app.register(websock) }
  await t.rejects(registered, { code: 'FST_WEBSOCK_FOREIGN_PLUGIN' })
})

function closeAll (server: WebSocketServer): void {
  server.close()
  for (const client of server.clients) client.terminate()
}
