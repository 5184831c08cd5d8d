import type { EventEmitter } from 'node:events'
import type { Duplex } from 'node:stream'

/** A `Pool` of `pg` 8. The engine uses its settings, but none of its connections. */
export interface PostgresPool {
  /** The settings with which the pool was created. */
  readonly options: object
}

/** A pool has the constructor of its clients, although the types of `pg` do not declare it. */
export interface PoolWithClient extends PostgresPool {
  readonly Client: new (options: object) => PgClient
}

/** The members of a `pg` client that the engine uses. */
interface PgClient extends EventEmitter {
  /** Undefined in a client of `pg-native`. */
  readonly connection?: { readonly stream: Duplex }
  /** Whether results are requested in the binary format. */
  binary: boolean
  connect (): Promise<unknown>
  query (query: object): Promise<{ rows: unknown[] }>
  end (): Promise<void>
}

/** Runs a statement with parameters. Each value in a row is a string or null. */
export type Query = <Row>(text: string, ...values: unknown[]) => Promise<Row[]>

/** The application may have replaced the type parsers of `pg` for the whole process. */
const PARSE_AS_TEXT = { getTypeParser: () => String }

/** Returns the argument if it is a pool, or the pool inside the decorator of @fastify/postgres. */
export function findPool (argument: unknown): PoolWithClient | undefined {
  // The decorator has a `Client` too, but no settings, so it would connect to the default database.
  const inner = (argument as { pool?: unknown } | null | undefined)?.pool
  return [inner, argument].find(isPool)
}

function isPool (pool: unknown): pool is PoolWithClient {
  return typeof (pool as Partial<PoolWithClient> | null | undefined)?.Client === 'function'
}

/** A connection that the engine owns. It runs one statement at a time, in call order. */
export class PostgresConnection {
  readonly #client: PgClient
  readonly #transport: NonNullable<PgClient['connection']>
  /** Settles when the last queued statement has finished. */
  #queue: Promise<unknown> = Promise.resolve()

  /** Throws if the pool's settings are invalid, for example a certificate file is missing. */
  constructor (pool: PoolWithClient, onError: (reason: unknown) => void) {
    // The options must not be copied, because the password is not enumerable.
    this.#client = new pool.Client(pool.options).on('error', onError)
    // Rows are parsed as text, and a query cannot override this setting of the pool.
    this.#client.binary = false
    if (this.#client.connection === undefined) {
      throw new Error('postgresEngine does not support pg-native: give it a `new pg.Pool()`')
    }
    this.#transport = this.#client.connection
  }

  async connect (): Promise<void> {
    await this.#client.connect()
  }

  readonly query: Query = async <Row>(text: string, ...values: unknown[]) => {
    const result = this.#queue.then(() =>
      this.#client.query({ text, values, types: PARSE_AS_TEXT }))
    // The caller receives the error.
    this.#queue = result.catch(() => {})
    return (await result).rows as Row[]
  }

  onNotification (listener: (channel: string, payload: string) => void): void {
    this.#client.on('notification', ({ channel, payload }) => listener(channel, payload))
  }

  /** Reports all received bytes. Call it after `connect`, which replaces the socket for TLS. */
  onData (listener: () => void): void {
    this.#transport.stream.on('data', listener)
  }

  close (): void {
    this.#client.removeAllListeners('notification')
    // `end` notifies the server, but then waits for it, and the server may be unresponsive. Its
    // failure means that the connection is closed already.
    this.#client.end().catch(() => {})
    this.#transport.stream.destroy()
  }
}
