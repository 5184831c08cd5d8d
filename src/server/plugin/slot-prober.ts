import type { Connection } from '../connection/connection.ts'
import { canProbe, probe } from '../connection/heartbeat.ts'

/** The connections of one limit that are pinged together, and the time until the next ones. */
const MAX_PINGED = 100
const PAUSE_MS = 1_000

/**
 * Pings the connections that stand in the way of a refused one. A client that has lost its network
 * comes back before its old connection is known to be dead.
 */
export class Obstacles {
  readonly #connections: () => Iterable<Connection>
  /** What has refused clients: a key, or undefined for the limit of all connections. */
  readonly #limits = new Set<string | undefined>()
  #timer: NodeJS.Timeout | undefined

  constructor (connections: () => Iterable<Connection>) {
    this.#connections = connections
  }

  /** A client was refused: there are too many connections with this key, or in all. */
  refused (key: string | undefined): void {
    this.#limits.add(key)
    if (this.#timer === undefined) this.#ping()
  }

  #ping (): void {
    this.#timer = undefined
    if (this.#limits.size === 0) return
    const silent = new Map(Array.from(this.#limits, (key) => [key, [] as Connection[]]))
    this.#limits.clear()
    const all = silent.get(undefined)
    for (const connection of this.#connections()) {
      const { ending, liveness, options: { key } } = connection
      if (ending || liveness.isProbed || !canProbe(connection)) continue
      const group = key === undefined ? undefined : silent.get(key)
      if (all !== undefined) insert(all, connection)
      if (group !== undefined) insert(group, connection)
    }
    for (const connection of [...silent.values()].flat()) probe(connection, connection.appIo.loop)
    this.#timer = setTimeout(() => this.#ping(), PAUSE_MS).unref()
  }
}

/** Keeps the connections that have been silent for longest, in order. */
function insert (group: Connection[], connection: Connection): void {
  const at = group.findLastIndex((other) => heardAt(other) <= heardAt(connection)) + 1
  if (at >= MAX_PINGED) return
  group.splice(at, 0, connection)
  if (group.length > MAX_PINGED) group.pop()
}

function heardAt ({ liveness, openedAt }: Connection): number {
  return Math.max(liveness.heardAt, openedAt)
}
