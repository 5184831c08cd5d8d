import type { CallbackResult, WebsocketContext } from 'fastify-websock'
import type { KnownGame } from './known-games.ts'
import { LeakyBucket } from './leaky-bucket.ts'
import type { Network } from './network.ts'
import type { Notification, Request, RequestEvent, Tick, ToGame } from './protocol.ts'

export type Ws = WebsocketContext<ToGame, Notification | Tick, Session>
export type Result = CallbackResult<Session>

/** The handlers for a group of events, to be spread into the route's `on` table. */
export type Handlers<E extends RequestEvent> = {
  readonly [K in E]: (request: Request<K>, session: Session, ws: Ws) => Result
}

/** The placeholder game of a connection that has not authenticated yet. */
const NO_GAME: KnownGame = { name: '', short_name: '', client_id: '', client_secret: '' }

/** The state of a connection. */
export class Session {
  readonly network: Network
  readonly ref: Ws['ref']
  readonly limits = {
    frames: new LeakyBucket(100, 20),
    send: new LeakyBucket(10, 2),
    subscribe: new LeakyBucket(5, 1),
    unsubscribe: new LeakyBucket(5, 1)
  }

  /** The number of consecutive heartbeats that the client has not answered. */
  missedHeartbeats = 0
  // Authentication sets the fields below.
  game = NO_GAME
  supports: ReadonlySet<string> = new Set()
  readonly channels = new Set<string>()
  userAgent = ''
  /** Until this time, requests without a `ref` get a response too. */
  debugUntilMs = 0

  constructor (network: Network, ref: Ws['ref']) {
    this.network = network
    this.ref = ref
  }

  get isAuthenticated (): boolean { return this.game !== NO_GAME }
}
