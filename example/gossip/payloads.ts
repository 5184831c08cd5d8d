import { Type, type TSchema, type TSchemaOptions } from '@fastify/type-provider-typebox'

/** Keeps every published message within the payload limit of the engines. */
export const MAX_FRAME_BYTES = 256 * 1024
/** The maximum number of channels per connection. Each needs a subscription at the broker. */
export const MAX_CHANNELS = 256

const Text = Type.String()
const OptionalText = Type.Optional(Text)
const Any = Type.Optional(Type.Unknown())
const Nullable = <T extends TSchema>(schema: T, more: TSchemaOptions = {}) =>
  Type.Union([schema, Type.Null()], more)
const Name = Type.String({ maxLength: 256 })
export const Names = Type.Array(Text)

// Payloads from games. `title` and `examples` are for the AsyncAPI document.

export const Credentials = Type.Object(
  {
    client_id: Any,
    client_secret: Any,
    supports: Type.Optional(Type.Array(Type.Unknown())),
    channels: Type.Optional(Type.Array(Nullable(Text), { maxItems: MAX_CHANNELS })),
    players: Type.Optional(Type.Array(Name)),
    user_agent: Type.Optional(Nullable(Text)),
    version: Type.Optional(Nullable(Text)),
    debug: Type.Optional(Nullable(Type.Boolean()))
  },
  {
    title: 'Join the network: the first message',
    examples: [{
      // The credentials of the first demo game (known-games.ts).
      client_id: '10000000-0000-4000-8000-000000000000',
      client_secret: '10000000-0000-4000-8000-000000000001',
      supports: ['channels', 'players', 'tells', 'games'],
      channels: ['gossip'],
      user_agent: 'the console 1.0',
      version: '2.3.0'
    }]
  }
)
export const Heartbeat = Type.Optional(Nullable(
  Type.Object({ players: Type.Optional(Type.Array(Name)) }),
  { title: 'Answer a heartbeat with the players online now', examples: [{ players: ['Al'] }] }
))

const channel = Type.Optional(Nullable(Text))
export const Subscription = Type.Object(
  { channel },
  { title: 'Subscribe to a channel, or unsubscribe', examples: [{ channel: 'gossip' }] }
)
export const ChannelMessage = Type.Object(
  { channel, name: OptionalText, message: OptionalText },
  { title: 'Send a channel message', examples: [{ channel: 'gossip', name: 'Al', message: 'Hi' }] }
)
export const Player = Type.Object(
  { name: Name },
  { title: 'A player signs in or out', examples: [{ name: 'Al' }] }
)
export const ByGame = Type.Optional(Nullable(
  Type.Object({ game: OptionalText }),
  { title: 'Query one game, or all online games', examples: [{}] }
))

const tell = { from_name: Text, to_name: Text, message: Text }
export const Tell = Type.Object(
  {
    ...tell,
    to_game: Text,
    sent_at: Type.String({ pattern: '^\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d([.,]\\d+)?Z$' })
  },
  {
    additionalProperties: false,
    title: 'Send a private message to a player of another game',
    examples: [{
      from_name: 'Al',
      to_game: 'Brume',
      to_name: 'Bo',
      sent_at: '2026-01-31T12:00:00Z',
      message: 'Hello, Bo!'
    }]
  }
)
/** The fields accept any JSON, because the handler reports invalid ones itself. */
export const Attributes = Type.Optional(Nullable(
  Type.Object({
    key: Any,
    title: Any,
    description: Any,
    display: Any,
    points: Any,
    partial_progress: Any,
    total_progress: Any
  }),
  { title: 'Create, change or delete an achievement', examples: [{ title: 'First blood' }] }
))
export const Anything = Type.Optional(Type.Unknown({ title: 'List all achievements' }))

// Payloads to games.

export const Welcome = Type.Object({ unicode: Text, version: Text })
export const Restart = Type.Object({ downtime: Type.Integer() })
export const Talk = Type.Object({ channel: Text, game: Text, name: Text, message: Text })
export const PlayerOfGame = Type.Object({ game: Text, name: Text })
export const PlayersOfGame = Type.Object({ game: Text, players: Names })
export const ReceivedTell = Type.Object({ ...tell, from_game: Text, sent_at: Text })
export const OfGame = Type.Object({ game: Text })
export const Link = Type.Union([
  Type.Object({ type: Type.Literal('web'), url: Text }),
  Type.Object({
    type: Type.Union([Type.Literal('telnet'), Type.Literal('secure telnet')]),
    host: Text,
    port: Type.Integer({ minimum: 1, maximum: 65535 })
  })
])
export const GameStatus = Type.Object({
  game: Text,
  display_name: Text,
  supports: Names,
  channels: Names,
  player_online_count: Type.Integer(),
  description: OptionalText,
  homepage_url: OptionalText,
  user_agent: OptionalText,
  connections: Type.Optional(Type.Array(Link))
})
export const Achievement = Type.Object({
  key: Text,
  title: Text,
  description: Nullable(Text),
  display: Type.Boolean(),
  points: Type.Integer(),
  partial_progress: Type.Boolean(),
  total_progress: Nullable(Type.Integer())
})
const achievements = Type.Array(Achievement)
export const Achievements = Type.Object({ total: Type.Integer(), achievements })
export const Rejected = Type.Object({ errors: Type.Record(Text, Names) })
export const Changed = Type.Union([Achievement, Rejected])
export const Deleted = Type.Union([Type.Object({ key: Text }), Rejected])
