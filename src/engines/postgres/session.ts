import { withTimeout } from '../../server/scheduling/with-timeout.ts'
import { BrokerProbe } from '../shared/broker-probe.ts'
import { Batcher } from './batcher.ts'
import { PostgresConnection, type PoolWithClient, type Query } from './connection.ts'
import { explainError, isRejection, mayBeFullQueue } from './explain-error.ts'
import { FrameDecoder } from './frames.ts'
import { identifyPrimary, type Primary } from './primary.ts'
import { quoteIdentifier } from './schema.ts'
import { applySettings, checkNotifications, prepareSchema } from './setup.ts'

export interface SessionOptions {
  readonly pool: PoolWithClient
  readonly schema: string
  /** Called once, when the session is ready for use. */
  readonly onOpen: (session: Session, primary: Primary) => void
  /** Called for the publications of all topics. */
  readonly onFrame: (topicKey: string, payload: Uint8Array) => void
  /** Everything published before `sentAt` has arrived. In ms of `performance.now()`. */
  readonly onDeliveryConfirmed: (sentAt: number) => void
  readonly onWarning: (reason: unknown) => void
  /** Called once, when the session has failed and closed itself. */
  readonly onFailure: (reason: unknown) => void
}

const OPEN_TIMEOUT_MS = 10_000

/**
 * The engine's two connections, from one attempt to connect until either of them fails. A session
 * is never reopened.
 */
export class Session {
  readonly #options: SessionOptions
  readonly #schema: string
  /** Listens and publishes, so that live messages and presence never wait for the writer lock. */
  readonly #pubsub: PostgresConnection
  /** Reads and writes the tables. */
  readonly #storage: PostgresConnection
  readonly #publications: Batcher<Buffer, unknown>
  readonly #closing = new AbortController()
  #isLoginRejected = false

  /** Throws if `pg` rejects the pool's settings. */
  constructor (options: SessionOptions) {
    this.#options = options
    this.#schema = quoteIdentifier(options.schema)
    this.#pubsub = new PostgresConnection(options.pool, (reason) => this.#fail(reason))
    this.#storage = new PostgresConnection(options.pool, (reason) => this.#fail(reason))
    this.#publications = new Batcher(Infinity, (frames) =>
      this.#query(this.#pubsub, `SELECT ${this.#schema}.notify($1)`, [Buffer.concat(frames)]))
  }

  /** Aborts when the session closes. */
  get signal (): AbortSignal { return this.#closing.signal }

  /** Whether the server has rejected the login, for example because of a wrong password. */
  get isLoginRejected (): boolean { return this.#isLoginRejected }

  /** Connects and prepares the database. Never rejects: it calls `onOpen` or `onFailure`. */
  async open (): Promise<void> {
    try {
      const message = `PostgreSQL has not accepted the connection within ${OPEN_TIMEOUT_MS} ms`
      const primary = await withTimeout(OPEN_TIMEOUT_MS, this.#handshake(), message)
      if (!this.signal.aborted) this.#options.onOpen(this, primary)
    } catch (error) {
      this.#fail(error)
    }
  }

  readonly query: Query = (text, ...values) => this.#query(this.#storage, text, values)

  async publish (frame: Buffer): Promise<void> {
    await this.#publications.add(frame, frame.length)
  }

  /** Idempotent. */
  close (): void {
    if (this.signal.aborted) return
    this.#closing.abort()
    this.#pubsub.close()
    this.#storage.close()
  }

  async #query <Row>(
    connection: PostgresConnection, text: string, values: readonly unknown[]
  ): Promise<Row[]> {
    try {
      return await connection.query<Row>(text, ...values)
    } catch (error) {
      if (mayBeFullQueue(error)) {
        // PostgreSQL frees the queue only after a successful NOTIFY, or in this function. Without
        // it, a queue that was full once would stay full.
        const { onWarning } = this.#options
        await connection.query('SELECT pg_notification_queue_usage()').catch(onWarning)
      }
      throw explainError(error, this.#schema)
    }
  }

  #fail (reason: unknown): void {
    if (this.signal.aborted) return
    this.close()
    this.#options.onFailure(explainError(reason, this.#schema))
  }

  async #handshake (): Promise<Primary> {
    const connections = [this.#pubsub, this.#storage]
    try {
      await Promise.all(connections.map((connection) => connection.connect()))
    } catch (error) {
      this.#isLoginRejected = isRejection(error)
      throw error
    }
    await checkNotifications(this.#pubsub, this.query)
    await Promise.all(connections.map(({ query }) => applySettings(query)))
    await prepareSchema(this.#storage.query, this.#options.schema, this.#options.onWarning)
    await this.#listen()
    const installation = await this.#identifyInstallation(this.#storage)
    const primary = await identifyPrimary(this.#storage.query)
    this.signal.throwIfAborted()
    for (const connection of connections) this.#startHeartbeat(connection, installation)
    return primary
  }

  async #listen (): Promise<void> {
    const [{ name }] = await this.#storage.query(
      `SELECT ${this.#schema}.open_channel() AS name`
    ) as [{ name: string }]
    const decoder = new FrameDecoder(this.#options.onFrame)
    this.#pubsub.onNotification((channel, payload) => {
      if (channel === name) decoder.push(payload)
    })
    await this.#pubsub.query(`LISTEN ${quoteIdentifier(name)}`)
  }

  /** Returns a value that changes when the schema is reinstalled or restored from a dump. */
  async #identifyInstallation (connection: PostgresConnection): Promise<string | undefined> {
    const [row] = await connection.query<{ id: string, read_only: string }>(`
      SELECT concat(tableoid, channel, (${this.#schema}.schema_version()).format) AS id,
        current_setting('transaction_read_only') AS read_only
      FROM ${this.#schema}.engine`)
    if (row?.read_only === 'on') {
      throw new Error('the database is read-only: postgresEngine needs a writable primary')
    }
    return row?.id
  }

  #startHeartbeat (connection: PostgresConnection, installation: string | undefined): void {
    const probe = new BrokerProbe({
      probe: async () => {
        try {
          if (await this.#identifyInstallation(connection) === installation) return true
          this.#fail(new Error(`the schema ${this.#schema} was replaced`))
        } catch (error) {
          this.#fail(error)
        }
        return false
      },
      onAnswer: (sentAt) => {
        if (connection === this.#pubsub) this.#options.onDeliveryConfirmed(sentAt)
      },
      onTimeout: () => this.#fail(new Error('PostgreSQL does not respond'))
    })
    connection.onData(() => probe.recordActivity())
    this.signal.addEventListener('abort', () => probe.stop())
    probe.start()
  }
}
