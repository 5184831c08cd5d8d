import {
  Type,
  type Static,
  type TLiteral,
  type TObject,
  type TOptional,
  type TSchema,
  type TSchemaOptions,
  type TUnknown
} from '@fastify/type-provider-typebox'
import * as payload from './payloads.ts'

/**
 * Every event of the protocol, with the schemas of its payloads: the `request` from a game, the
 * `response` to it, and the `notification` that the server sends on its own. The comments name the
 * files that handle the events.
 */
export const PROTOCOL = {
  // lifecycle.ts; restart.ts publishes `restart`
  authenticate: { request: payload.Credentials, response: payload.Welcome },
  heartbeat: { request: payload.Heartbeat },
  restart: { notification: payload.Restart },
  // channels.ts
  'channels/subscribe': { request: payload.Subscription },
  'channels/unsubscribe': { request: payload.Subscription },
  'channels/send': { request: payload.ChannelMessage },
  'channels/broadcast': { notification: payload.Talk },
  // players.ts
  'players/sign-in': { request: payload.Player, notification: payload.PlayerOfGame },
  'players/sign-out': { request: payload.Player, notification: payload.PlayerOfGame },
  'players/status': { request: payload.ByGame, response: payload.PlayersOfGame },
  // tells.ts
  'tells/send': { request: payload.Tell },
  'tells/receive': { notification: payload.ReceivedTell },
  // games.ts; lifecycle.ts publishes `games/connect`, and network.ts `games/disconnect`
  'games/connect': { notification: payload.OfGame },
  'games/disconnect': { notification: payload.OfGame },
  'games/status': { request: payload.ByGame, response: payload.GameStatus },
  // achievements.ts
  'achievements/sync': { request: payload.Anything, response: payload.Achievements },
  'achievements/create': { request: payload.Attributes, response: payload.Changed },
  'achievements/update': { request: payload.Attributes, response: payload.Changed },
  'achievements/delete': { request: payload.Attributes, response: payload.Deleted }
}

type Protocol = typeof PROTOCOL
type EventWith<Part extends string> = {
  [E in keyof Protocol]: Protocol[E] extends Record<Part, TSchema> ? E : never
}[keyof Protocol]
type Envelope<E extends string, P extends TSchema> =
  Static<TObject<{ event: TLiteral<E>, ref: TOptional<TUnknown>, payload: P }>>

export type RequestEvent = EventWith<'request'>
/** A message from a game. */
export type Request<E extends RequestEvent = RequestEvent> = {
  [K in E]: Envelope<K, Protocol[K]['request']>
}[E]

type NotificationEvent = EventWith<'notification'>
/**
 * A notification, published as an info to every subscribed connection on all nodes. Connections of
 * the game named in `notTo` do not forward it to their client.
 */
export type Notification<E extends NotificationEvent = NotificationEvent> = {
  [K in E]: { event: K, payload: Static<Protocol[K]['notification']>, notTo?: string }
}[E]
/** The info of the heartbeat interval. */
export interface Tick { readonly event: 'tick' }

type SentPayload<P> = P extends { response: infer A extends TSchema }
  ? Static<A>
  : P extends { notification: infer N extends TSchema } ? Static<N> : never
/** A message to a game. The response to an unknown message has neither `event` nor `ref`. */
export type ToGame =
  | { status: 'unknown' | 'failure', error?: string }
  | {
    [K in keyof Protocol]: {
      event: K
      ref?: unknown
      status?: 'success' | 'failure'
      error?: string
      payload?: SentPayload<Protocol[K]>
    }
  }[keyof Protocol]

// The schemas for the types above.

interface Row { request?: TSchema, response?: TSchema, notification?: TSchema }
const rows: Array<[string, Row]> = Object.entries(PROTOCOL)
const Ref = Type.Optional(Type.Unknown({ description: 'Any JSON. The response echoes it.' }))
const Status = Type.Union([
  Type.Literal('success'),
  Type.Literal('failure'),
  Type.Literal('unknown')
])
const Text = Type.Optional(Type.String())

export const RequestSchema = Type.Unsafe<Request>(Type.Union(rows.flatMap(([event, row]) => {
  if (row.request === undefined) return []
  const { title = event, examples = [] }: TSchemaOptions = { ...row.request }
  return Type.Object(
    { event: Type.Literal(event), ref: Ref, payload: row.request },
    { title, examples: (examples as unknown[]).map((payload) => ({ event, ref: 1, payload })) }
  )
})))

export const InfoSchema = Type.Unsafe<Notification | Tick>(Type.Union([
  Type.Object({ event: Type.Literal('tick') }),
  ...rows.flatMap(([event, { notification: payload }]) =>
    payload ? Type.Object({ event: Type.Literal(event), payload, notTo: Text }) : [])
]))

export const ToGameSchema = Type.Unsafe<ToGame>(Type.Union([
  ...rows.map(([event, { response, notification, request }]) => Type.Object({
    event: Type.Literal(event),
    ref: Ref,
    status: Type.Optional(Status),
    error: Text,
    payload: Type.Optional(response ?? notification ?? Type.Never())
  }, { title: request ? 'A response' : 'A notification' })),
  Type.Object({ status: Status, error: Text }, { title: 'The response to an unknown message' })
]))

export function isRequest (message: unknown): message is { event: RequestEvent, ref?: unknown } {
  const { event } = (message ?? {}) as { event?: unknown }
  return typeof event === 'string' && Object.hasOwn(PROTOCOL, event) &&
    'request' in PROTOCOL[event as keyof Protocol]
}
