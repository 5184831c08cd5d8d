import type {
  AddedMessage, EngineLog, LogEntry, LogPage, NumberedMessage, Retention
} from '../../server/engine.ts'
import { Batcher } from './batcher.ts'
import type { Query } from './connection.ts'
import { topicKeyOf } from './frames.ts'

/** The arguments of the SQL function `append`. */
interface AppendCall {
  readonly topic: string
  readonly sender: string | undefined
  readonly retention: Retention
  readonly messages: readonly object[]
}

/** The arguments of the SQL function `read`. */
interface ReadCall {
  readonly topic: string
  readonly after: string | undefined
  readonly limit: number
  readonly retention: Retention | undefined
}

interface ReadRow {
  /** The index of the call in its batch. */
  readonly call: string
  readonly newest: string
  /** Null in the only row of a page without entries. */
  readonly id: string | null
  readonly previous: string
  readonly age: string
  readonly payload: string
}

/** Batches are limited, because all other nodes wait while one holds the writer lock. */
const MAX_APPENDS = 200
const MAX_READS = 32
/** Storing a row takes about as long as storing this many bytes of payload. */
const ROW_COST_BYTES = 1_000
/** The ids of this many messages fit into a socket's buffer, even if the node does not read. */
const MAX_BUFFERED_IDS = 200

/** The message history in PostgreSQL. It batches calls of the functions in `sql/history.ts`. */
export class PostgresLog implements EngineLog {
  readonly #query: Query
  readonly #schema: string
  readonly #appends = new Batcher(MAX_APPENDS, (calls: AppendCall[]) => this.#appendAll(calls))
  readonly #reads = new Batcher(MAX_READS, (calls: ReadCall[]) => this.#readAll(calls))

  constructor (query: Query, quotedSchema: string) {
    this.#query = query
    this.#schema = quotedSchema
  }

  async append (topic: string, payload: Uint8Array, retention: Retention): Promise<string> {
    const [added] = await this.#append(topic, undefined, [{ number: 0, payload }], retention)
    return (added as AddedMessage).id
  }

  appendOnce (
    topic: string, sender: string, messages: readonly NumberedMessage[], retention: Retention
  ): Promise<AddedMessage[]> {
    return this.#append(topic, sender, messages, retention)
  }

  read (
    topic: string, after: string | undefined, limit: number, retention?: Retention
  ): Promise<LogPage> {
    return this.#reads.add({ topic: topicKeyOf(topic), after, limit, retention })
  }

  async lost (topic: string, id: string): Promise<void> {
    const sql = `SELECT ${this.#schema}.reset_if_lost($1, $2, keeps_entries => false)`
    await this.#query(sql, topicKeyOf(topic), id)
  }

  async relink (topic: string, id: string): Promise<void> {
    const sql = `SELECT ${this.#schema}.reset_if_lost($1, $2, keeps_entries => true)`
    await this.#query(sql, topicKeyOf(topic), id)
  }

  async clear (topic: string): Promise<void> {
    await this.#query(`SELECT ${this.#schema}.clear($1)`, topicKeyOf(topic))
  }

  #append (
    topic: string,
    sender: string | undefined,
    messages: readonly NumberedMessage[],
    retention: Retention
  ): Promise<AddedMessage[]> {
    const encoded = messages.map(({ number, mark, payload }) =>
      ({ number, mark, payload: toBase64(payload) }))
    const bytes = messages.reduce((sum, { payload }) => sum + payload.length + ROW_COST_BYTES, 0)
    const call = { topic: topicKeyOf(topic), sender, retention, messages: encoded }
    return this.#appends.add(call, bytes)
  }

  async #appendAll (calls: AppendCall[]): Promise<AddedMessage[][]> {
    const append = `
      SELECT jsonb_agg(${this.#schema}.append(topic, sender, max_messages, max_ms, messages))::text
        AS added
      FROM ROWS FROM (
        unnest($1::uuid[]), unnest($2::text[]), unnest($3::int[]), unnest($4::bigint[]),
        jsonb_array_elements($5)
      ) AS calls (topic, sender, max_messages, max_ms, messages)`
    const values = [
      calls.map(({ topic }) => topic),
      calls.map(({ sender }) => sender),
      calls.map(({ retention }) => retention.messages),
      calls.map(({ retention }) => retention.ms),
      JSON.stringify(calls.map(({ messages }) => messages))
    ]
    const count = calls.reduce((sum, { messages }) => sum + messages.length, 0)
    let rows: Array<{ added: string }>
    if (count <= MAX_BUFFERED_IDS) {
      rows = await this.#query(append, ...values)
    } else {
      // A large result is fetched after the commit, which releases the writer lock.
      await this.#query(`SELECT set_config('websock.added', (${append}), false) IS NULL`, ...values)
      rows = await this.#query("SELECT current_setting('websock.added') AS added")
    }
    const [{ added }] = rows as [{ added: string }]
    return JSON.parse(added) as AddedMessage[][]
  }

  /**
   * A read that creates or changes a topic takes the writer lock, and holds it until its result is
   * sent, which takes long if the node is slow. Such a statement therefore returns only the empty
   * pages, and is repeated for the others. It is recognized by its transaction id.
   */
  async #readAll (calls: ReadCall[]): Promise<LogPage[]> {
    const pages = await this.#readPages(calls)
    if (pages.size === calls.length) return [...pages.values()]
    // The retention has been applied, and could only make the next read take the lock again.
    return this.#readAll(calls.map((call) => ({ ...call, retention: undefined })))
  }

  /** Resolves with the pages that the statement returns, by the index of their call. */
  async #readPages (calls: ReadCall[]): Promise<Map<string, LogPage>> {
    // Because of the sort, all calls have run before the first row is filtered.
    const rows = await this.#query<ReadRow>(`
      WITH pages AS MATERIALIZED (
        SELECT calls.ordinal - 1 AS call, page.*
        FROM unnest($1::uuid[], $2::text[], $3::int[], $4::int[], $5::bigint[]) WITH ORDINALITY
            AS calls (topic, after_id, max_entries, max_messages, max_ms, ordinal),
          ${this.#schema}.read(topic, after_id, max_entries, max_messages, max_ms) WITH ORDINALITY
            AS page
        ORDER BY call, page.ordinality
      )
      SELECT call, newest_id AS newest, id, previous_id AS previous, age_ms AS age,
        encode(payload, 'base64') AS payload
      FROM pages WHERE id IS NULL OR pg_current_xact_id_if_assigned() IS NULL`,
    calls.map(({ topic }) => topic),
    calls.map(({ after }) => after),
    calls.map(({ limit }) => limit),
    calls.map(({ retention }) => retention?.messages),
    calls.map(({ retention }) => retention?.ms))

    const pages = new Map<string, { newest: string, entries: LogEntry[] }>()
    for (const { call, newest, id, previous, age, payload } of rows) {
      const page = pages.get(call) ?? { newest, entries: [] }
      pages.set(call, page)
      if (id === null) continue
      const bytes = Buffer.from(payload, 'base64')
      page.entries.push({ id, previous, payload: bytes, ageMs: Number(age) })
    }
    return pages
  }
}

function toBase64 (bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64')
}
