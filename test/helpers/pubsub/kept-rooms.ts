import { Type } from '@fastify/type-provider-typebox'
import { createClient } from 'redis'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { topic, typed, type KeptOptions, type WebsockOptions } from '../../../src/index.ts'
import { startRedis } from '../brokers.ts'
import { connectAdmin } from '../brokers/redis-clients.ts'
import { connect, type Client } from '../client.ts'
import { startProxy } from '../proxy.ts'
import { startServer, type App, type Teardown, type TestServer } from '../server.ts'
import { until } from '../until.ts'

export interface Said { event: 'said', n: number, text?: string | undefined }
export interface Joined { event: 'joined', recovered: boolean, position: string }
export interface RoomMessage { n: number, position: string }

export const keep = { messages: 10, ms: 60_000 }
export const room = (id: string) => topic<{ Message: Said }>(`room ${id}`, {
  keep: id === 'many' ? { ...keep, messages: 1_000 } : keep
})
export const send = typed<Said | Joined | { event: 'pong' }>()

/**
 * Starts a server where a client of `/rooms/:room` follows that room and broadcasts numbers to it.
 */
export async function startRooms (
  t: Teardown, websock: WebsockOptions = {}, routes: (app: App) => void = () => {}
) {
  const server = await startServer(t, (app) => {
    app.get('/rooms/:room', {
      schema: {
        params: Type.Object({ room: Type.String() }),
        querystring: typed<{ since?: string, last?: string }>(),
        websocket: { receive: typed<{ n: number }>(), send }
      },
      websocketHandler: {
        async init ({ params, query: { since, last = 0 } }, ws) {
          const followed = await ws.follow(room(params.room), since, { last: Number(last) })
          return ws.push({ event: 'joined', ...followed }, params.room)
        },
        handleIn: ({ n }, id, ws) => n === 0
          ? ws.push({ event: 'pong' })
          : app.websock.broadcast(room(id), { event: 'said', n })
      }
    })
    routes(app)
  }, { websock })
  const emit = async (id: string, ...numbers: number[]) => Promise.all(numbers.map(async (n) =>
    await server.app.websock.broadcast(room(id), { event: 'said', n }) ?? 'not confirmed'))
  const broadcastOnce = (n: number, id?: KeptOptions['id'], text?: string) =>
    server.app.websock.broadcast(room('a'), { event: 'said', n, text }, { id })
  return { ...server, emit, broadcastOnce }
}

type Rooms = Awaited<ReturnType<typeof startRooms>>

export async function startRedisRooms (
  t: Teardown, port: number, websock: WebsockOptions = {}, routes?: (app: App) => void
): Promise<Rooms> {
  const client = createClient({ url: `redis://127.0.0.1:${port}` }).on('error', () => {})
  const node = await startRooms(t, { engine: redisEngine(client), ...websock }, routes)
  await node.app.websock.engineReady()
  return node
}

/** Starts two nodes that share a Redis server. The first connects through a proxy. */
export async function startPair (t: Teardown, routes?: (app: App) => void) {
  const redis = await startRedis(t)
  const proxy = await startProxy(t, redis.port)
  const one = await startRedisRooms(t, proxy.port, {}, routes)
  const two = await startRedisRooms(t, redis.port, {}, routes)
  const goDown = async (): Promise<void> => {
    proxy.disconnect()
    await until(() => !one.app.websock.ready(), 'the loss of the broker')
  }
  return { redis, proxy, one, two, admin: await connectAdmin(t, redis.port), goDown }
}

export async function join (
  t: Teardown, server: TestServer, path: string
): Promise<Client & { joined: Joined }> {
  const client = await connect(t, server.url(path))
  return Object.assign(client, { joined: await client.nextJson<Joined>() })
}

export async function readNumbers (client: Client, count: number): Promise<number[]> {
  const numbers: number[] = []
  while (numbers.length < count) numbers.push((await client.nextJson<RoomMessage>()).n)
  return numbers
}

export async function cut (client: Client): Promise<void> {
  client.socket.terminate()
  await client.closed
}
