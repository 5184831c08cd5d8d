import { once } from 'node:events'

/** The most time for finding the masters of a cluster, or the master of sentinels. */
const FIND_TIMEOUT_MS = 10_000

/**
 * The state of a connection. `away`: no socket. `connected`: a socket, but the handshake is not
 * answered yet.
 */
export type ConnectionState = 'away' | 'connected' | 'ready'

export interface ConnectionEvents {
  /** `state` may have changed. `reason`: the error that caused it, if any. */
  change (reason?: unknown): void
  receive (channel: string, payload: Uint8Array): void
  /** The connection is open, but may have lost publications or a subscription. */
  broken (reason: unknown): void
}

/** The name is in lower case. */
export type RedisCommand = readonly [name: string, ...args: ReadonlyArray<string | Buffer>]

/**
 * One connection of the engine to one server. When it is lost, it drops unsent commands and all
 * subscriptions.
 */
export interface RedisConnection {
  /** Not defined after `close`. */
  readonly state: ConnectionState
  /** Strings in replies are buffers. */
  send (...command: RedisCommand): Promise<unknown>
  subscribe (channel: string): Promise<unknown>
  unsubscribe (channel: string): Promise<unknown>
  close (): void
}

export interface RedisServer {
  /** Host and port, in a cluster only. */
  readonly address?: string
  connect (events: ConnectionEvents): RedisConnection
  /** Tells whether the server owns this slot. Used in a cluster only. */
  has (slot: number): boolean
  /** Returns another server of the cluster, which had no slots yet when the masters were found. */
  at? (address: string): RedisServer
}

/** Splits `host:port`. */
export function socketOf (address: string): { readonly host: string, readonly port: number } {
  const colon = address.lastIndexOf(':')
  return { host: address.slice(0, colon), port: Number(address.slice(colon + 1)) }
}

/** The servers behind a user's client. */
export interface RedisServers {
  /**
   * `one`: lost connections reconnect by themselves, as the client's options say. For the other
   * kinds the engine calls `find` again.
   */
  readonly kind: 'one' | 'sentinel' | 'cluster'
  /** Finds the server, or the masters of a cluster. Rejects when they cannot be found now. */
  find (): Promise<readonly RedisServer[]>
  /** Returns the address of the server that a reply of a cluster names, if that is another one. */
  resolve? (address: string): string
}

export const SLOT_HAS_MOVED = 'A slot of the Redis cluster has moved'

/** Tells an error reply of the server from an error of the client, such as a command timeout. */
export function isErrorReply (error: unknown): error is Error {
  return error instanceof Error && /^[A-Z]+ /.test(error.message)
}

/** A client of a cluster or of sentinels. */
export interface Finder {
  connect (): Promise<unknown>
  on (event: 'error', listener: () => void): unknown
}

/** Connects a client, runs a task, and destroys the client. */
export async function whileConnected<T> (
  finder: Finder, destroy: () => unknown, task: () => Promise<T>
): Promise<T> {
  let reason: unknown
  finder.on('error', ((error: unknown) => { reason = error }) as () => void)
  // `connect` may never settle when the servers have gone meanwhile.
  const late = once(AbortSignal.timeout(FIND_TIMEOUT_MS), 'abort').then(() => {
    throw new Error(`The servers of Redis were not found within ${FIND_TIMEOUT_MS} ms`)
  })
  try {
    return await Promise.race([finder.connect().then(task), late])
  } catch (error) {
    throw reason ?? error
  } finally {
    // That of a sentinel of `redis` returns a promise; that of a cluster that is not open throws.
    Promise.resolve().then(destroy).catch(() => {})
  }
}

/**
 * Gives options the values that the user's client has at each moment: its password may change
 * while the engine runs.
 */
export function followOptions (
  options: object | undefined,
  template: object | undefined,
  names: readonly string[]
): void {
  if (options === undefined || template === undefined) return
  for (const name of names) {
    if (!(name in template)) continue
    const get = (): unknown => (template as Record<string, unknown>)[name]
    Object.defineProperty(options, name, { get, enumerable: true, configurable: true })
  }
}
