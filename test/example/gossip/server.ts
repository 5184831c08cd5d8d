import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { mock } from 'node:test'
import type { AddressInfo } from 'node:net'
import Fastify from 'fastify'
import { createFolder } from '../../helpers/brokers.ts'
import { loadBuilt, loadExample } from '../../helpers/built.ts'
import { connect, type Client } from '../../helpers/client.ts'
import type { Teardown } from '../../helpers/server.ts'

export interface Game {
  name: string
  short_name: string
  client_id: string
  client_secret: string
  [more: string]: unknown
}

export type GossipServer = Awaited<ReturnType<typeof startGossip>>

export interface GossipOptions {
  heartbeatMs?: number
  onlineForMs?: number
  adminToken?: string
  games?: readonly Game[]
  timersByHand?: boolean
  /** Options of the plugin, such as an engine. */
  websock?: any
}

export function makeGame (shortName: string, more: object = {}): Game {
  return {
    name: `The game ${shortName}`,
    short_name: shortName,
    client_id: randomUUID(),
    client_secret: randomUUID(),
    ...more
  }
}

/** Starts a server with the built game network of the example. The test advances its clock. */
export async function startGossip (
  t: Teardown,
  {
    games = ['Ann', 'Bob', 'Cid'].map((name) => makeGame(name)),
    websock = {},
    timersByHand = false,
    ...options
  }: GossipOptions = {}
) {
  // The example imports the package `fastify-websock`, like a user's code.
  const { gossip } = loadExample('gossip/gossip')
  const app: any = Fastify()
  t.teardown(() => app.close())
  let now = 1_000_000
  await app.register(loadBuilt('fastify-websock'), websock)
  await app.register(gossip, { games, now: () => now, ...options })
  await app.listen({ port: 0, host: '127.0.0.1' })
  const { port } = app.server.address() as AddressInfo
  if (timersByHand) {
    mock.timers.enable({ apis: ['setTimeout', 'setInterval'] })
    t.teardown(() => mock.timers.reset())
  }
  return {
    url: `ws://127.0.0.1:${port}/socket`,
    http: (path: string) => `http://127.0.0.1:${port}${path}`,
    ws: (path: string) => `ws://127.0.0.1:${port}${path}`,
    app,
    games: new Map(games.map((game) => [game.short_name, game])),
    /** Advances the server's clock. With `timersByHand`, all timers of this process too. */
    pass (ms: number) {
      now += ms
      if (timersByHand) mock.timers.tick(ms)
    },
    get sockets (): number { return app.websock.connections.size }
  }
}

export function authentication (game: Game, payload: object = {}): object {
  const credentials = { client_id: game.client_id, client_secret: game.client_secret }
  return { event: 'authenticate', payload: { ...credentials, supports: ['channels'], ...payload } }
}

/** Returns a function that waits for a game's status on the page. Undefined means offline. */
export async function watchGames (t: Teardown, { ws }: Pick<GossipServer, 'ws'>) {
  const client = await connect(t, ws('/ws/gossip'))
  const known = new Map<string, any>()
  return async (game: string, is: (known: any) => boolean): Promise<void> => {
    while (!is(known.get(game))) {
      const { event, games = [] } = await client.nextJson<any>()
      for (const one of games) {
        if (event === 'online') known.set(one.game, one)
        else known.delete(one)
      }
    }
  }
}

export function writeGames (t: Teardown, games: readonly Game[]): string {
  const folder = createFolder(t)
  writeFileSync(join(folder, 'games.json'), JSON.stringify(games))
  return join(folder, 'games.json')
}

/** Connects, authenticates, and consumes the messages up to the first heartbeat. */
export async function joinAs (
  t: Teardown,
  url: string,
  game: Game,
  payload: object = {}
): Promise<Client> {
  const client = await connect(t, url)
  client.send(authentication(game, payload))
  const answer: any = await client.nextJson()
  if (answer.status !== 'success') throw new Error(JSON.stringify(answer))
  while ((await client.nextJson<any>()).event !== 'heartbeat');
  return client
}

/** The response to a message that is not JSON. */
export const UNKNOWN = '{"status":"unknown"}'

/** Asserts that no message is pending: the next one must be the response to a probe sent now. */
export async function expectNoMessage (client: Client): Promise<void> {
  client.send('{')
  const next = await client.next()
  if (next !== UNKNOWN) throw new Error(`the client got ${String(next)}`)
}
