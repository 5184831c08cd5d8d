import { setTimeout as pause } from 'node:timers/promises'
import { Barrier, isBarrierRequest } from './barrier.ts'
import { bytesOf, DirectoryEntry, type StoredReport, type OnlineGame } from './directory-entry.ts'
import type { NetworkOptions } from './network.ts'
import { MAX_FRAME_BYTES } from './payloads.ts'
import { topics } from './topics.ts'
import { isReport, type LocalStatus, type Report } from './report.ts'

/** The maximum size of all player lists together, as JSON. */
const MAX_PLAYERS_BYTES = 16 * 1024 * 1024
/** Throttles the reports that are republished for a new node, so that the broker keeps up. */
const BYTES_PER_MS = 16 * 1024

/**
 * A replicated list of the games that are online on any node.
 *
 * A node publishes a report whenever one of its games is active. Every node keeps all reports,
 * including its own, for 60 s. Presence tracks the nodes: when one joins, the others republish
 * their reports, and when one leaves, they delete its reports.
 */
export class Directory {
  readonly #network: NetworkOptions
  readonly #onGone: (game: string) => void
  readonly #node = crypto.randomUUID()
  readonly #barrier: Barrier
  readonly #entries = new Map<string, DirectoryEntry>()
  #playersBytes = 0
  #gaps = 0

  /** `onGone` is called on each node when a game has had no socket on any node for 60 s. */
  constructor (network: NetworkOptions, onGone: (game: string) => void) {
    this.#network = network
    this.#onGone = onGone
    const { websock } = network
    this.#barrier = new Barrier(websock, this.#node)
    websock.subscribe(topics.directory, {
      // Validated, because the message comes from another node.
      handleInfo: (info) => {
        if (isReport.Check(info)) this.#apply(info)
        else if (isBarrierRequest.Check(info)) this.#barrier.acknowledge(info)
      },
      handlePresence: ({ joins, leaves }) => {
        const joined = new Set(joins.map(({ key }) => key))
        for (const { key } of leaves) if (!joined.has(key)) this.#forgetNode(key)
        if (joined.size > (joined.has(this.#node) ? 1 : 0)) void this.#republish()
      },
      // Reports may have been lost. A changed meta looks like a join, so the others republish.
      handleGap: () => websock.track(topics.directory, this.#node, ++this.#gaps)
    })
    void websock.subscriptionReady(topics.directory).then((isReady) => {
      if (isReady) websock.track(topics.directory, this.#node, this.#gaps)
    })
  }

  find (game: string): OnlineGame | undefined {
    return this.#entries.get(game)?.online
  }

  /**
   * Reports that a game is active, optionally with a new player list. Returns false and does
   * nothing if that list is too large.
   */
  touch (status: LocalStatus, players?: readonly string[]): boolean {
    const entry = this.#entries.get(status.game)
    if (players !== undefined && !this.#fits(players, entry)) return false
    this.#publish({
      ...status,
      node: this.#node,
      ageMs: 0,
      players: [...players ?? entry?.players ?? []],
      // Based on the clock, so that it still increases after the entry has been deleted.
      edition: players ? Math.max(Date.now(), (entry?.edition ?? 0) + 1) : entry?.edition ?? 0
    })
    return true
  }

  /** Resolves when all nodes have this node's reports. */
  replicated (): Promise<void> {
    return this.#barrier.wait()
  }

  /** Reports a closed connection. This does not count as activity. */
  leave (status: LocalStatus): void {
    const own = this.#entries.get(status.game)?.reports.get(this.#node)
    if (own === undefined) return
    // After its last connection, a game keeps its flags and channels until it goes offline.
    const changes = status.sockets > 0 ? status : { sockets: 0 }
    this.#publish({ ...this.#reportOf(own), ...changes })
  }

  #publish (report: Report): void {
    this.#network.websock.publish(topics.directory, report)
  }

  #reportOf ({ isOnline, seenAt, expiry, ...report }: StoredReport): Report {
    return { ...report, ageMs: Math.max(0, this.#network.now() - seenAt) }
  }

  #apply (report: Report): void {
    const { games, onlineForMs, now } = this.#network
    if (games.find(report.game) === undefined) return
    const entry = this.#entries.get(report.game) ?? new DirectoryEntry()
    this.#entries.set(report.game, entry)
    clearTimeout(entry.reports.get(report.node)?.expiry)
    const leftMs = onlineForMs - report.ageMs
    const stored: StoredReport = {
      ...report,
      isOnline: leftMs > 0,
      seenAt: now() - report.ageMs,
      expiry: setTimeout(() => this.#expire(stored, entry), Math.max(leftMs, 1)).unref()
    }
    entry.reports.set(report.node, stored)
    if (report.edition > entry.edition && this.#fits(report.players, entry)) {
      this.#playersBytes += entry.setPlayers(report.players, report.edition)
    }
    this.#update(report.game, entry)
  }

  /** An inactive game goes offline, but its report stays while it has connections. */
  #expire (report: StoredReport, entry: DirectoryEntry): void {
    report.isOnline = false
    if (report.sockets === 0) entry.reports.delete(report.node)
    this.#update(report.game, entry)
  }

  #forgetNode (node: string): void {
    for (const [game, entry] of this.#entries) {
      clearTimeout(entry.reports.get(node)?.expiry)
      if (entry.reports.delete(node)) this.#update(game, entry)
    }
  }

  #update (game: string, entry: DirectoryEntry): void {
    const hadSockets = entry.sockets > 0
    this.#playersBytes += entry.update()
    if (entry.sockets > 0) clearTimeout(entry.goneTimer)
    else if (hadSockets) {
      entry.goneTimer = setTimeout(() => {
        if (entry.reports.size === 0) this.#entries.delete(game)
        this.#onGone(game)
      }, this.#network.onlineForMs).unref()
    }
  }

  #fits (players: readonly string[], entry: DirectoryEntry | undefined): boolean {
    const playersBytes = entry?.playersBytes ?? bytesOf([])
    const bytes = bytesOf(players)
    const sum = this.#playersBytes - playersBytes + bytes
    return bytes <= playersBytes || (bytes <= MAX_FRAME_BYTES && sum <= MAX_PLAYERS_BYTES)
  }

  /** Publishes all reports of this node again. */
  async #republish (): Promise<void> {
    let bytes = 0
    for (const { reports, playersBytes } of this.#entries.values()) {
      const own = reports.get(this.#node)
      if (own === undefined) continue
      this.#publish(this.#reportOf(own))
      bytes += playersBytes + 1024
      if (bytes < 4 * BYTES_PER_MS) continue
      await pause(bytes / BYTES_PER_MS, undefined, { ref: false })
      bytes = 0
    }
  }
}
