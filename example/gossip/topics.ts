import { topic } from 'fastify-websock'
import type { BarrierRequest } from './barrier.ts'
import type { Notification } from './protocol.ts'
import type { Talk } from './watch.ts'
import type { Report } from './report.ts'

/** The topics, with the types of their infos. The names are the same on all nodes. */
export const topics = {
  /** All connections, authenticated or not. */
  allSockets: topic<{ Info: Notification<'restart'> }>('gossip all sockets'),
  /** The connections with the flag `players`. */
  players: topic<{ Info: Notification<'players/sign-in' | 'players/sign-out'> }>('gossip players'),
  /** The connections with the flag `games`. */
  games: topic<{ Info: Notification<'games/connect'> }>('gossip games'),
  /** The subscribers of a channel. */
  channel: (name: string) =>
    topic<{ Info: Notification<'channels/broadcast'> }>(`gossip channel ${name}`),
  /** The connections of a game with the flag `tells`. */
  tells: (game: string) => topic<{ Info: Notification<'tells/receive'> }>(`gossip tells ${game}`),
  /** The directory reports. Each node has a presence entry here. */
  directory: topic<{ Info: Report | BarrierRequest }>('gossip directory'),
  /** The acknowledgements for one node's barrier. */
  answers: (node: string) => topic<{ Info: number }>(`gossip answers ${node}`),
  /** The open demo pages. */
  pages: topic<{ Info: Talk }>('gossip pages')
}
