import type { Push, Stop } from 'fastify-websock'
import type { KnownGame } from './known-games.ts'
import type { LeakyBucket } from './leaky-bucket.ts'
import { MAX_FRAME_BYTES } from './payloads.ts'
import type { RequestEvent, ToGame } from './protocol.ts'
import type { Session, Ws } from './session.ts'

/** The protocol's error for an invalid payload. Also used when a player list is too large. */
export const TRY_AGAIN = 'an error occurred, try again'

/** How long a loop may block the event loop before it yields to other connections. */
const MS_PER_TURN = 2

interface RequestHeader { readonly event: RequestEvent, readonly ref?: unknown }

/** Sends a success response. */
export function confirm (request: RequestHeader, session: Session, ws: Ws): Push<Session> {
  return respond({ event: request.event, status: 'success' }, request, session, ws)
}

/** Sends a failure response. */
export function fail (
  error: string, request: RequestHeader, session: Session, ws: Ws
): Push<Session> {
  return respond({ event: request.event, status: 'failure', error }, request, session, ws)
}

/** A request only gets a response if it has a `ref`, of any value, or if `debug` is on. */
function respond (
  message: ToGame, request: RequestHeader, { network, debugUntilMs }: Session, ws: Ws
): Push<Session> {
  if ('ref' in request) return ws.push({ ...message, ref: request.ref })
  return ws.push(network.now() < debugUntilMs ? [message] : [])
}

/** Counts a request. Returns the rejection if it exceeds the rate limit. */
export function checkRateLimit (
  limit: LeakyBucket,
  request: RequestHeader,
  session: Session,
  ws: Ws
): Push<Session> | Stop<Session> | undefined {
  switch (limit.take(session.network.now())) {
    case 'fits': return undefined
    case 'full': return fail('rate limit exceeded', request, session, ws)
    case 'abuse': return closeWithError(ws, 'disconnected due to rate limit abuse')
  }
}

/** Sends a final error, and closes with 4000. */
export function closeWithError (ws: Ws, error: string): Stop<Session> {
  const message = { event: 'authenticate', status: 'failure', error } as const
  return ws.stop('normal', [4000, 'goodbye'], message)
}

/**
 * Sends one response for each other visible game. There may be thousands, so it yields to other
 * connections, and waits for a slow client.
 */
export async function respondForEachGame (
  { network, game }: Session,
  ws: Ws,
  responseFor: (other: KnownGame) => ToGame | undefined
): Promise<void> {
  let turnEndsAt = 0
  for (const other of network.games) {
    if (performance.now() >= turnEndsAt) {
      await network.nextTurn()
      turnEndsAt = performance.now() + MS_PER_TURN
    }
    const message = other === game || other.display === false ? undefined : responseFor(other)
    if (message === undefined) continue
    if (ws.bufferedBytes > MAX_FRAME_BYTES && !await ws.drained()) return
    if (!ws.send(message)) return
  }
}
