import {
  FST_WEBSOCK_INVALID_MESSAGE, FST_WEBSOCK_INVALID_OPTION, FST_WEBSOCK_INVALID_WRITE,
  FST_WEBSOCK_OVERTAKEN, FST_WEBSOCK_REF_REUSED
} from '../../server/errors.ts'
import { FUNCTION, integer, resolveOptions } from '../../server/options/check.ts'
import { READ_SENT_INPUT, type WithSentInput } from '../../server/procedures/sent-input.ts'
import type { Call } from '../../server/procedures/types.ts'
import { bindSql, queryWithPg, type Sql, type Statement } from './driver.ts'
import { InputHasher, type InputDigest } from './input-digest.ts'
import { decodeOutcome, encodeOutcome } from './outcome.ts'
import {
  advanceTarget, claimCall, deleteOldRows, hasTimeIndexes, isInTransaction, storeOutcome,
  type CallKey
} from './tables.ts'

/** Options of {@link createWriteOnce}. `Db` is a transaction of your driver. */
export interface WriteOnceOptions<AppCall, Db> {
  /**
   * A random string of at least 32 characters, which is the same on all nodes and is not in the
   * database. It keys the stored digest of each input, so the tables reveal no password in one.
   * A key is derived from it, so it can be a secret that the app already has.
   *
   * If it changes, retries are still recognized. Only the inputs of earlier writes can no longer
   * be compared, so a call that reuses one of their refs counts as a retry.
   */
  readonly secret: string
  /**
   * Returns the id of the caller: a string or an integer. Each user has their own refs, so it must
   * be unique among all who share the tables, including other tenants.
   */
  readonly user: (call: AppCall) => string | number
  /**
   * Runs `work` in a new transaction, commits it, and returns the result of `work`. If `work`
   * throws, it must roll back and rethrow.
   *
   * It may repeat a transaction that has rolled back. Above `READ COMMITTED`, do that after a
   * serialization failure (40001), which a retry gets if it has waited for its first attempt.
   */
  readonly transaction: (work: (db: Db) => Promise<string>, call: AppCall) => PromiseLike<string>
  /**
   * Runs a tagged template on `db`, and returns the rows or an object with `rows`. The default
   * works with a client of `pg`. Each parameter is a string, and each row has one column of text,
   * which is named `value`.
   *
   * @example
   * query: (tx, ...statement) => sql(...statement).execute(tx) // Kysely
   */
  readonly query?: (db: Db, ...statement: Statement) => PromiseLike<unknown>
  /**
   * How long a write is remembered after its last attempt, in milliseconds: one hour to 10 years.
   * A later retry is a new write. Among apps that share the tables, the lowest value applies.
   *
   * @default 2_592_000_000 (30 days)
   */
  readonly keepMs?: number
}

/**
 * Runs `write` in a transaction, unless an earlier attempt of this mutation has committed. If one
 * is still running, it waits for that. A failed attempt is not remembered.
 *
 * Every attempt gets a copy of the committed result, which must be plain data and may contain
 * dates. A call can use `writeOnce` only once.
 *
 * @param target Names the value that the write replaces, and is `null` if it replaces none. The
 * call is rejected if a later one of the same client has written the same target.
 * @param write Must run all its queries on `db`, and must not commit or roll back.
 * @throws FST_WEBSOCK_OVERTAKEN, FST_WEBSOCK_REF_REUSED, FST_WEBSOCK_MISSING_TABLE,
 * FST_WEBSOCK_INVALID_WRITE
 */
export type WriteOnce<AppCall, Db> = <Result>(
  call: Omit<AppCall, 'error'>, target: string | null, write: (db: Db) => PromiseLike<Result>
) => Promise<Result>

/** What is known about a call before its transaction begins. */
interface Attempt {
  readonly call: Call
  readonly key: CallKey
  readonly target: string | null
  /** Undefined if no other call can have its ref. */
  readonly digest: InputDigest | undefined
}

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const MIN_SECRET_LENGTH = 32
const WRITES_PER_PRUNE = 100
/** Ten times as many as the writes add, so that a backlog shrinks. */
const ROWS_PER_PRUNE = 10 * WRITES_PER_PRUNE

const OPTIONS = {
  user: [FUNCTION],
  transaction: [FUNCTION],
  query: [FUNCTION],
  keepMs: [integer(HOUR_MS, 3650 * DAY_MS), 30 * DAY_MS],
  // Its length is checked separately, because this rule's error would show the value.
  secret: [{ expected: 'a string', validate: () => true }]
} as const

/** All instances share it, because they may share their tables. */
const callsThatHaveWritten = new WeakSet<object>()

/**
 * Creates `writeOnce`, which applies a retried mutation once, and rejects one that a later write
 * has overtaken. It needs the tables of `writeOnceSchema`, and works with any engine or none.
 *
 * @throws FST_WEBSOCK_INVALID_OPTION, FST_WEBSOCK_UNKNOWN_OPTION
 * @example
 * export const writeOnce = createWriteOnce<Call<State>, PoolClient>({
 *   secret: config.secret,
 *   user: (call) => call.state.user,
 *   transaction: (work, call) => call.server.pg.transact(work)
 * })
 */
export function createWriteOnce<AppCall extends Omit<Call, 'error'>, Db> (
  options: WriteOnceOptions<AppCall, Db>
): WriteOnce<AppCall, Db> {
  const writer = new Writer(options as WriteOnceOptions<unknown, Db>)
  return (call, target, write) => writer.write(call as unknown as Call, target, write)
}

class Writer<Db> {
  readonly #options: Required<Omit<WriteOnceOptions<Call, Db>, 'secret'>>
  readonly #hasher: InputHasher
  readonly #warnings = new Set<string>()
  #writes = 0

  constructor (options: WriteOnceOptions<Call, Db>) {
    const { keepMs } = resolveOptions(options, OPTIONS, 'of createWriteOnce')
    const { secret, user, transaction, query = queryWithPg } = options
    checkOption('user', user !== undefined, 'a function', user)
    checkOption('transaction', transaction !== undefined, 'a function', transaction)
    const isSecret = typeof secret === 'string' && secret.length >= MIN_SECRET_LENGTH
    checkOption('secret', isSecret, `a string of at least ${MIN_SECRET_LENGTH} characters`, secret)
    this.#options = { user, transaction, query, keepMs }
    this.#hasher = new InputHasher(secret)
  }

  async write<Result> (
    call: Call, target: string | null, write: (db: Db) => PromiseLike<Result>
  ): Promise<Result> {
    const attempt = this.#prepare(call, target)
    const outcome =
      await this.#transact(call, (sql, db) => this.#run(attempt, sql, () => write(db)))
    if (this.#writes++ % WRITES_PER_PRUNE === 0) {
      // A cleanup needs no timer, cannot fail the call, and ends before the app closes its pool.
      call.defer(() => this.#transact(call, (sql) => this.#prune(call, sql)))
    }
    return decodeOutcome(outcome).result as Result
  }

  #prepare (call: Call & Partial<WithSentInput>, target: string | null): Attempt {
    const isMutation = call?.[READ_SENT_INPUT] !== undefined && call.kind === 'mutation'
    checkUse(isMutation, 'its first argument must be the `call` of a mutation, and not a copy')
    checkUse(target === null || typeof target === 'string', 'the target must be a string or null')
    const user = this.#options.user(call)
    // Otherwise all callers without an id would share their refs and results.
    const isId = (typeof user === 'string' && user !== '') || Number.isSafeInteger(user)
    checkUse(isId, '`user` must return a non-empty string or an integer')
    // A second write would look like a retry of the first, even if that one has thrown.
    checkUse(!callsThatHaveWritten.has(call), 'a call can use it once: put all its writes into one')
    callsThatHaveWritten.add(call)
    if (call.ref.includes('\0')) {
      throw new FST_WEBSOCK_INVALID_MESSAGE('a ref with a NUL character, which cannot be stored')
    }

    const key = { owner: String(user), path: call.path, ref: call.ref }
    const sent = (call as WithSentInput)[READ_SENT_INPUT]()
    return { call, key, target, digest: sent && this.#hasher.digest(key, sent.input) }
  }

  async #transact (call: Call, work: (sql: Sql, db: Db) => Promise<string>): Promise<string> {
    const { transaction, query } = this.#options
    const result = await transaction((db) => work(bindSql(query, db), db), call)
    checkUse(typeof result === 'string', '`transaction` must return the result of `work`')
    return result
  }

  /** Returns the outcome of the attempt that commits. */
  async #run (attempt: Attempt, sql: Sql, write: () => PromiseLike<unknown>): Promise<string> {
    const { call: { sequence }, key, target, digest } = attempt
    // Wrong options must fail before anything is saved. One success shows that they are right.
    if (this.#writes === 0) {
      const remedy = '`transaction` must begin a transaction, and `query` must run in it'
      checkUse(await isInTransaction(sql), remedy)
    }

    const { transactionId, outcome: earlier } = await claimCall(sql, key)
    if (earlier !== undefined) {
      this.#checkRetry(attempt, earlier)
      return earlier
    }
    if (target !== null && sequence !== undefined) {
      if (!await advanceTarget(sql, key.owner, target, sequence)) throw new FST_WEBSOCK_OVERTAKEN()
    }

    const outcome = encodeOutcome({ result: await write(), digest })
    const isStored = await storeOutcome(sql, key, outcome, transactionId)
    checkUse(isStored, 'the write must not commit or roll back its transaction')
    return outcome
  }

  /** Throws unless the call repeats the one that has stored this outcome. */
  #checkRetry ({ call, digest }: Attempt, outcome: string): void {
    checkUse(outcome !== 'null', 'an earlier attempt has committed in the middle of its write')
    const first = decodeOutcome(outcome).digest
    if (first === undefined || digest === undefined) return
    if (first.keyId !== digest.keyId) {
      this.#warnOnce(call, 'writeOnce cannot compare the input of a retry: the first attempt ' +
        'had another `secret`. Give all nodes the same one')
    } else if (first.mac !== digest.mac) {
      throw new FST_WEBSOCK_REF_REUSED()
    }
  }

  async #prune (call: Call, sql: Sql): Promise<string> {
    if (!await hasTimeIndexes(sql)) {
      this.#warnOnce(call, 'writeOnce scans its tables for old rows: an index is missing. ' +
        'Run the SQL of `writeOnceSchema()` in a migration')
    }
    await deleteOldRows(sql, this.#options.keepMs, ROWS_PER_PRUNE)
    return 'pruned'
  }

  #warnOnce (call: Call, message: string): void {
    if (this.#warnings.has(message)) return
    this.#warnings.add(message)
    call.log.warn(message)
  }
}

/** Shows only the type of the value, which may be a secret. */
function checkOption (name: string, isValid: boolean, expected: string, value: unknown): void {
  if (isValid) return
  const got = typeof value === 'string' ? `${value.length} characters` : typeof value
  throw new FST_WEBSOCK_INVALID_OPTION(`\`${name}\` of createWriteOnce`, expected, got)
}

function checkUse (isValid: boolean, remedy: string): void {
  if (!isValid) throw new FST_WEBSOCK_INVALID_WRITE(remedy)
}
