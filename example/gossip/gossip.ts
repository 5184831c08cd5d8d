import type { FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'
import { achievements } from './achievements.ts'
import { channels } from './channels.ts'
import { games } from './games.ts'
import { guard, handleInvalid } from './guard.ts'
import { DEMO_GAMES, KnownGames, type KnownGame } from './known-games.ts'
import { handleInfo, lifecycle } from './lifecycle.ts'
import { Network } from './network.ts'
import { MAX_FRAME_BYTES } from './payloads.ts'
import { players } from './players.ts'
import { InfoSchema, RequestSchema, ToGameSchema } from './protocol.ts'
import { restart } from './restart.ts'
import { Session } from './session.ts'
import { tells } from './tells.ts'
import { topics } from './topics.ts'
import { watch } from './watch.ts'

export interface GossipOptions {
  readonly games: readonly KnownGame[]
  /** The heartbeat interval. Default: 15,000. */
  readonly heartbeatMs?: number
  /** The token for POST /gossip/restart. */
  readonly adminToken?: string | undefined
  /**
   * How long a game stays online after its last activity, and how long after its last connection
   * `games/disconnect` is sent. Default: 60,000.
   */
  readonly onlineForMs?: number
  /** A monotonic clock in milliseconds, which tests can replace. */
  readonly now?: () => number
}

/** One day, well within the 24 days that Node's timers allow. */
const MAX_HEARTBEAT_MS = 86_400_000

/** The cross-game chat protocol of gossip.haus and grapevine.haus. See README.md. */
export const gossip: FastifyPluginAsyncTypebox<GossipOptions> = async (app, options) => {
  const { heartbeatMs = 15_000, onlineForMs = 60_000, now = () => performance.now() } = options
  if (!(heartbeatMs >= 1 && heartbeatMs <= MAX_HEARTBEAT_MS)) {
    throw new Error(
      `GOSSIP_HEARTBEAT_MS is a number of milliseconds, 1 to ${MAX_HEARTBEAT_MS}, ` +
      `got ${heartbeatMs}`
    )
  }
  const known = new KnownGames(options.games)
  const network = new Network({ websock: app.websock, games: known, onlineForMs, now })

  app.get('/socket', {
    schema: {
      summary: 'Gossip: a network of games',
      description:
        'The protocol of gossip.haus and grapevine.haus. A game sends `authenticate` first. ' +
        'It can then report its players, chat on channels and send private messages (tells), ' +
        'and must answer each `heartbeat`.\n\n' +
        'A response repeats the `ref` of its request.',
      tags: ['gossip'],
      websocket: { receive: RequestSchema, send: ToGameSchema, info: InfoSchema }
    },
    websocketOptions: {
      maxMessageBytes: MAX_FRAME_BYTES,
      // The protocol has its own heartbeat.
      heartbeatIntervalMs: 0
    },
    websocketHandler: {
      init (_args, ws) {
        ws.subscribe(topics.allSockets)
        ws.postInterval({ event: 'tick' }, heartbeatMs)
        return ws.ok(new Session(network, ws.ref))
      },
      guard,
      on: {
        event: { ...lifecycle, ...channels, ...players, ...tells, ...games, ...achievements }
      },
      handleInvalid,
      handleInfo,
      // Keeps the game connected after a broker outage. The protocol cannot replay messages.
      handleGap () {},
      terminate: (_reason, session) => session && network.leave(session)
    }
  })

  // The demo page connects as one of these games.
  app.get('/gossip/demo-games', async () => options.games === DEMO_GAMES ? DEMO_GAMES : [])
  await app.register(restart, { adminToken: options.adminToken })
  await app.register(watch, { network })
}
