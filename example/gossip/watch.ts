import { Type, type FastifyPluginAsyncTypebox, type Static } from '@fastify/type-provider-typebox'
import type { OnlineGame } from './directory-entry.ts'
import type { KnownGame } from './known-games.ts'
import type { Network } from './network.ts'
import { Names, Talk as OnChannel } from './payloads.ts'
import { topics } from './topics.ts'

const REFRESH_INTERVAL_MS = 1000

const TalkSchema = Type.Object(
  {
    event: Type.Literal('talk'),
    ...OnChannel.properties,
    at: Type.Integer(),
    id: Type.Optional(Type.String({ description: 'The `ref` of its request, if a page sent it' })),
    hadMarkup: Type.Optional(Type.Boolean({ description: 'Tags were removed from the message' }))
  },
  { title: 'A message on a channel' }
)
export type Talk = Static<typeof TalkSchema>
const Game = Type.Object({
  game: Type.String(),
  display_name: Type.String(),
  user_agent: Type.String(),
  channels: Names,
  players: Names
})
const ToPageSchema = Type.Union([
  TalkSchema,
  Type.Object(
    { event: Type.Literal('online'), games: Type.Array(Game) },
    { title: 'New and changed games' }
  ),
  Type.Object({ event: Type.Literal('offline'), games: Names }, { title: 'Games that left' }),
  Type.Object({ event: Type.Literal('gap') }, { title: 'Messages may have been missed' })
])
type ToPage = Static<typeof ToPageSchema>

const InfoSchema = Type.Union([TalkSchema, Type.Object({ event: Type.Literal('refresh') })])

/** The endpoint of the page at /gossip: the online games, and the chat on all channels. */
export const watch: FastifyPluginAsyncTypebox<{ network: Network }> = async (app, { network }) => {
  app.get('/ws/gossip', {
    schema: {
      summary: 'Events of the game network, for the page at /gossip',
      tags: ['gossip'],
      websocket: { receive: Type.Never(), send: ToPageSchema, info: InfoSchema }
    },
    websocketHandler: {
      init (_args, ws) {
        ws.subscribe(topics.pages)
        ws.postInterval({ event: 'refresh' }, REFRESH_INTERVAL_MS)
        const shown: Shown = new Map()
        return ws.push(diff(shown, network, network.games), shown)
      },
      // Never called: every message fails the schema, and closes the connection with 1008.
      handleIn () {},
      // Keeps the page connected after a loss between nodes. The next refresh updates its games.
      handleGap: (_gap, _shown, ws) => ws.push({ event: 'gap' }),
      handleInfo (info, shown, ws) {
        if (info.event === 'refresh') return ws.push(diff(shown, network, network.games))
        // A new game must appear before its first chat message.
        const game = network.games.find(info.game)
        return ws.push([...diff(shown, network, game === undefined ? [] : [game]), info])
      }
    }
  })
}

/** The games that a page shows. */
type Shown = Map<string, OnlineGame>

/** Returns the messages that bring the page up to date for these games, and updates `shown`. */
function diff (shown: Shown, network: Network, games: Iterable<KnownGame>): ToPage[] {
  const changed: Array<Static<typeof Game>> = []
  const gone: string[] = []
  for (const { short_name: game, name, display, display_players: showsPlayers } of games) {
    const online = display === false ? undefined : network.find(game)
    if (online === shown.get(game)) continue
    if (online === undefined) {
      shown.delete(game)
      gone.push(game)
      continue
    }
    shown.set(game, online)
    changed.push({
      game,
      display_name: name,
      user_agent: online.userAgent,
      channels: [...online.channels],
      players: showsPlayers === false ? [] : [...online.players]
    })
  }
  return [
    ...(changed.length > 0 ? [{ event: 'online' as const, games: changed }] : []),
    ...(gone.length > 0 ? [{ event: 'offline' as const, games: gone }] : [])
  ]
}
