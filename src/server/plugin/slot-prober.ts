import type { Connection } from '../connection/connection.ts'
import { canProbe, probe } from '../connection/heartbeat.ts'

/** The most connections that one round pings for each limit. */
const MAX_PINGED = 100
/** The minimum time between two rounds, however many clients are rejected. */
const ROUND_INTERVAL_MS = 1_000

/**
 * Pings the connections that occupy a full connection limit, so that dead ones free their slots.
 * A client that has lost its network reconnects before the heartbeat has detected that its old
 * connection is dead, and would otherwise be locked out by that connection.
 */
export class SlotProber {
  readonly #connections: () => Iterable<Connection>
  /** The limits reached since the last round: a key, or undefined for `maxConnections`. */
  readonly #reachedLimits = new Set<string | undefined>()
  #timer: NodeJS.Timeout | undefined

  constructor (connections: () => Iterable<Connection>) {
    this.#connections = connections
  }

  /** Called when a client is rejected by the limit of this key, or without one by the total. */
  onRejected (key: string | undefined): void {
    this.#reachedLimits.add(key)
    if (this.#timer === undefined) this.#ping()
  }

  #ping (): void {
    this.#timer = undefined
    if (this.#reachedLimits.size === 0) return
    const silent = new Map(Array.from(this.#reachedLimits, (key) => [key, [] as Connection[]]))
    this.#reachedLimits.clear()
    const all = silent.get(undefined)
    for (const connection of this.#connections()) {
      const { liveness, options: { key } } = connection
      if (!connection.maySend('ping') || liveness.isProbed || !canProbe(connection)) continue
      const group = key === undefined ? undefined : silent.get(key)
      if (all !== undefined) insert(all, connection)
      if (group !== undefined) insert(group, connection)
    }
    for (const connection of [...silent.values()].flat()) probe(connection, connection.io.loop)
    this.#timer = setTimeout(() => this.#ping(), ROUND_INTERVAL_MS).unref()
  }
}

/** Inserts into a sorted group, keeping only the connections that have been silent longest. */
function insert (group: Connection[], connection: Connection): void {
  const since = silentSince(connection)
  const at = group.findLastIndex((other) => silentSince(other) <= since) + 1
  if (at >= MAX_PINGED) return
  group.splice(at, 0, connection)
  if (group.length > MAX_PINGED) group.pop()
}

function silentSince ({ liveness, openedAt }: Connection): number {
  return Math.max(liveness.lastSeenAt, openedAt)
}
