import { isDeepStrictEqual } from 'node:util'
import type { Report } from './report.ts'

/** A game that has been active in the last 60 s. */
export interface OnlineGame {
  readonly supports: readonly string[]
  readonly channels: readonly string[]
  readonly players: readonly string[]
  readonly userAgent: string
}

/** A report with its expiry. */
export interface StoredReport extends Report {
  isOnline: boolean
  readonly seenAt: number
  readonly expiry: NodeJS.Timeout
}

/** The state of one game, merged from the reports of all nodes. */
export class DirectoryEntry {
  /** The reports by node. */
  readonly reports = new Map<string, StoredReport>()
  players: readonly string[] = []
  playersBytes = bytesOf([])
  edition = 0
  sockets = 0
  /** Undefined while offline. Replaced on change, so it can be compared by identity. */
  online: OnlineGame | undefined
  /** Fires when the game has had no connection for 60 s. */
  goneTimer: NodeJS.Timeout | undefined

  /** Replaces the player list. Returns the growth in bytes. */
  setPlayers (players: readonly string[], edition: number): number {
    const before = this.playersBytes
    this.players = players
    this.edition = edition
    this.playersBytes = bytesOf(players)
    return this.playersBytes - before
  }

  /** Must be called after a change of `reports`. Returns the growth of the player list in bytes. */
  update (): number {
    const reports = [...this.reports.values()]
    this.sockets = reports.reduce((sum, { sockets }) => sum + sockets, 0)
    const online = merge(reports.filter(({ isOnline }) => isOnline), this.players)
    if (!isDeepStrictEqual(online, this.online)) this.online = online
    return online === undefined ? this.setPlayers([], this.edition) : 0
  }
}

/** Merges the reports of the nodes where the game is connected, or all if there are none. */
function merge (
  reports: readonly StoredReport[],
  players: readonly string[]
): OnlineGame | undefined {
  if (reports.length === 0) return undefined
  const withSockets = reports.filter(({ sockets }) => sockets > 0)
  const counted = withSockets.length > 0 ? withSockets : reports
  const newest = counted.reduce((a, b) => (b.edition > a.edition ? b : a))
  return {
    supports: [...new Set(counted.flatMap(({ supports }) => supports))],
    channels: [...new Set(counted.flatMap(({ channels }) => channels))],
    userAgent: newest.userAgent,
    players
  }
}

export function bytesOf (players: readonly string[]): number {
  return Buffer.byteLength(JSON.stringify(players))
}
