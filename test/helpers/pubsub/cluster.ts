import { Type } from '@fastify/type-provider-typebox'
import type { Engine, GapInfo, PresenceDiff } from '../../../src/index.ts'
import { connect, type Client } from '../client.ts'
import { startServer, type App, type Teardown } from '../server.ts'
import { until } from '../until.ts'

export type TestNode = Awaited<ReturnType<typeof startNode>>

/**
 * Starts a server whose clients join rooms at `/rooms/:room`. A client first receives `ready
 * ADDRESS`, and later `info X`, `gap`, and the presence changes `+KEY=META` and `-KEY`. It can send
 * `track KEY META`, `untrack KEY` and `leave`.
 */
export async function startNode (
  t: Teardown, engine: Engine | undefined, routes: (app: App) => void = () => {}
) {
  const server = await startServer(t, (app) => {
    app.get('/rooms/:room', {
      schema: { params: Type.Object({ room: Type.String() }) },
      websocketHandler: {
        init: ({ params: { room } }, ws) => {
          ws.subscribe(room)
          return ws.push(`ready ${ws.ref.address}`, room)
        },
        handleIn: ({ data }, room, ws) => {
          const [verb, key = '', meta = 'null'] = String(data).split(' ')
          if (verb === 'track') ws.track(room, key, JSON.parse(meta))
          if (verb === 'leave') ws.unsubscribe(room)
          return ws.push(`did ${String(data)}`)
        },
        handleInfo: (info, _room, ws) => ws.push(
          info instanceof Uint8Array
            ? info
            : `info ${typeof info === 'string' ? info : JSON.stringify(info)}`
        ),
        handleGap: (_gap: GapInfo, _room, ws) => ws.push('gap'),
        handlePresence: ({ joins, leaves }: PresenceDiff, _room, ws) => ws.push([
          ...leaves.map(({ key }) => `-${key}`).sort(),
          ...joins.map(({ key, meta }) => `+${key}=${JSON.stringify(meta)}`).sort()
        ])
      }
    })
    routes(app)
  }, { ...engine !== undefined && { websock: { engine } }, level: 'info' })
  return {
    ...server,
    join: async (room: string): Promise<Client> => {
      const client = await connect(t, server.url(`/rooms/${encodeURIComponent(room)}`))
      addresses.set(client, String(await client.next()).replace('ready ', ''))
      return client
    }
  }
}

const addresses = new WeakMap<Client, string>()

export function addressOf (client: Client): string {
  return addresses.get(client) ?? ''
}

export async function ready (...nodes: TestNode[]): Promise<void> {
  for (const { app } of nodes) await until(() => app.websock.ready(), 'ready')
}

export async function startTwo (
  t: Teardown, createEngine: () => Engine | Promise<Engine>
): Promise<[TestNode, TestNode]> {
  const two: [TestNode, TestNode] =
    [await startNode(t, await createEngine()), await startNode(t, await createEngine())]
  await ready(...two)
  return two
}

/** Wraps an engine of a MemoryNetwork, and records the calls of subscribe and unsubscribe. */
export function watch (engine: Engine): Engine & { calls: string[] } {
  const calls: string[] = []
  return {
    ...engine,
    calls,
    subscribe: async (topic) => { calls.push(`+${topic}`); await engine.subscribe(topic) },
    unsubscribe: async (topic) => { calls.push(`-${topic}`); await engine.unsubscribe(topic) }
  }
}

/** Wraps an engine so that its broker rejects each topic for which `refuses` returns true. */
export function refuseTopics (engine: Engine, refuses: (topic: string) => boolean): Engine {
  return {
    ...engine,
    subscribe: async (topic) => {
      if (refuses(topic)) throw new Error('refused')
      await engine.subscribe(topic)
    }
  }
}
