// Authentication, heartbeats, and the delivery of notifications to a connection.
import { closeWithError, TRY_AGAIN } from './responses.ts'
import { isChannel } from './channels.ts'
import { subscribeAll } from './subscribe-all.ts'
import type { KnownGame } from './known-games.ts'
import type { Notification, Tick, ToGame } from './protocol.ts'
import type { Handlers, Result, Session, Ws } from './session.ts'
import { topics } from './topics.ts'

const PROTOCOL_VERSION = '2.3.0'
const FLAGS: readonly unknown[] = ['channels', 'players', 'tells', 'games', 'achievements']
const DEBUG_MS = 300_000
const MAX_MISSED_HEARTBEATS = 3
/** Limited, because every directory report carries the user agent to all nodes. */
const MAX_USER_AGENT_LENGTH = 256

const HEARTBEAT: ToGame = { event: 'heartbeat' }

export const lifecycle: Handlers<'authenticate' | 'heartbeat'> = {
  async authenticate ({ payload: { players, channels = [], ...payload } }, session, ws) {
    const { network } = session
    const game = network.games.authenticate(payload.client_id, payload.client_secret)
    if (game === undefined) return closeWithError(ws, 'invalid credentials')
    const error = validateSupports(payload.supports)
    if (error !== undefined) return closeWithError(ws, error)

    session.supports = flagsOf(game, payload.supports as string[])
    session.userAgent = (payload.user_agent ?? '').slice(0, MAX_USER_AGENT_LENGTH)
    session.debugUntilMs = payload.debug === true ? network.now() + DEBUG_MS : 0
    for (const name of channels) if (isChannel(name)) session.channels.add(name)
    // Announce the game only when it can receive messages. If the broker is unavailable,
    // authentication succeeds anyway, and the subscriptions take effect later.
    await subscribeAll(ws, topicsOf(session, game.short_name))
    if (ws.signal.aborted) return
    const wasOffline = network.find(game.short_name) === undefined
    if (!network.enter(session, game, players)) return closeWithError(ws, TRY_AGAIN)
    await network.replicated()
    if (wasOffline) {
      const payload = { game: game.short_name }
      ws.publish(topics.games, { event: 'games/connect', payload, notTo: game.short_name })
    }
    session.missedHeartbeats++
    const welcome = { unicode: '✔️', version: PROTOCOL_VERSION }
    return ws.push([
      { event: 'authenticate', status: 'success', payload: welcome },
      ...channels.filter((name) => !isChannel(name)).map((name) => ({
        event: 'channels/subscribe' as const,
        status: 'failure' as const,
        error: `Could not subscribe to '${name ?? ''}'`
      })),
      HEARTBEAT
    ])
  },

  heartbeat ({ payload }, session) {
    const { network } = session
    session.missedHeartbeats = 0
    // A heartbeat has no response, so a list that is too large is ignored and the old one stays.
    const isAccepted = network.touch(session, payload?.players ?? [])
    if (!isAccepted) network.touch(session)
  }
}

/** Sends a heartbeat on each tick, and forwards notifications from topics to the client. */
export function handleInfo (info: Notification | Tick, session: Session, ws: Ws): Result {
  if (info.event === 'tick') return sendHeartbeat(session, ws)
  const { notTo, ...notification } = info
  if (notTo !== undefined && notTo === session.game.short_name) return
  const ref = crypto.randomUUID()
  if (notification.event !== 'restart') return ws.push({ ...notification, ref })
  // Up to 5 s of jitter keeps the games from reconnecting all at the same time.
  const downtime = notification.payload.downtime + Math.floor(Math.random() * 11) - 5
  return ws.push({ ...notification, ref, payload: { downtime } })
}

function sendHeartbeat (session: Session, ws: Ws): Result {
  if (session.missedHeartbeats >= MAX_MISSED_HEARTBEATS) return ws.stop('normal', [4001, 'goodbye'])
  session.missedHeartbeats++
  if (session.isAuthenticated) return ws.push(HEARTBEAT)
}

function validateSupports (supports: readonly unknown[] = []): string | undefined {
  if (supports.length === 0) return 'missing supports'
  if (!supports.includes('channels')) return 'must support channels'
  if (supports.some((flag) => !FLAGS.includes(flag))) return 'includes unknown supports'
}

/** A game with hidden players cannot receive tells. */
function flagsOf (
  { display_players: shown = true }: KnownGame,
  supports: readonly string[]
): ReadonlySet<string> {
  return new Set(supports.filter((flag) => shown || flag !== 'tells'))
}

function topicsOf ({ supports, channels }: Session, game: string) {
  return [
    ...Array.from(channels, topics.channel),
    ...(supports.has('players') ? [topics.players] : []),
    ...(supports.has('tells') ? [topics.tells(game)] : []),
    ...(supports.has('games') ? [topics.games] : [])
  ]
}
