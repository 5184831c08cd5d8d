import { setImmediate as nextTurn } from 'node:timers/promises'
import type { LocalDatabase } from './database.ts'
import { findTopic, HIGHEST, readLive } from './queries.ts'
import { numberOf } from './schema.ts'

/** The entries of one topic that are delivered in one turn of the event loop. */
const MAX_ENTRIES_PER_TURN = 100
/** The topics whose newest ids are read in one transaction. */
const MAX_TOPICS_PER_READ = 1_000

/** Follows the subscribed topics in the database, and publishes new entries to this process. */
export class LiveDelivery {
  readonly #database: LocalDatabase
  readonly #receive: (topic: string, payload: Uint8Array) => void
  /**
   * By subscribed topic: the number of the last delivered entry. 0 if the topic did not exist, and
   * undefined if the number is unknown.
   */
  readonly #cursors = new Map<string, number | undefined>()
  /** Subscribed topics whose cursor has yet to be read. */
  readonly #newTopics: string[] = []
  readonly #changedTopics = new Set<string>()
  #isDelivering = false

  constructor (database: LocalDatabase, receive: (topic: string, payload: Uint8Array) => void) {
    this.#database = database
    this.#receive = receive
  }

  /** Delivers what is appended from now on. Does not wait for a locked file. */
  subscribe (topic: string): void {
    this.#cursors.set(topic, undefined)
    this.#newTopics.push(topic)
    if (this.#newTopics.length === 1) queueMicrotask(() => { void this.#readCursors() })
  }

  /** Batched, because a process subscribes to all its topics at once. */
  async #readCursors (): Promise<void> {
    const topics = this.#newTopics.splice(0, MAX_TOPICS_PER_READ)
    if (this.#newTopics.length > 0) queueMicrotask(() => { void this.#readCursors() })
    let newestIds: Array<[topic: string, id: string]>
    try {
      newestIds = await this.#database.transact('read', (sql) =>
        topics.map((topic) => [topic, findTopic(sql, topic)?.newest ?? '']))
    } catch {
      // The cursors stay unknown, so the next change makes the library read the log itself.
      return
    }
    for (const [topic, id] of newestIds) {
      const isUnknown = this.#cursors.has(topic) && this.#cursors.get(topic) === undefined
      if (isUnknown) this.#cursors.set(topic, numberOf(id))
    }
  }

  unsubscribe (topic: string): void {
    this.#cursors.delete(topic)
  }

  unsubscribeAll (): void {
    this.#cursors.clear()
  }

  /** Schedules a read of the topic's new entries. */
  onChange (topic: string): void {
    if (!this.#cursors.has(topic)) return
    this.#changedTopics.add(topic)
    void this.deliver()
  }

  /** Checks all topics, because a peer may have died between a commit and its notification. */
  catchUp (): void {
    for (const topic of this.#cursors.keys()) this.onChange(topic)
  }

  /** The file was reopened and may be another one, in which the cursors mean nothing. */
  invalidateCursors (): void {
    for (const [topic, number = 0] of this.#cursors) {
      if (number === 0) continue
      this.#cursors.set(topic, undefined)
      this.onChange(topic)
    }
  }

  /** Delivers the changed topics. Never rejects: the next call retries what could not be read. */
  async deliver (): Promise<void> {
    if (this.#isDelivering) return
    this.#isDelivering = true
    // Notifications that arrive together need only one read.
    await Promise.resolve()
    for (const topic of this.#changedTopics) {
      this.#changedTopics.delete(topic)
      try {
        await this.#deliverTopic(topic)
      } catch {
        // The sweep runs into the same problem, and reports it.
        this.#changedTopics.add(topic)
        break
      }
      if (this.#changedTopics.size > 0) await nextTurn()
    }
    this.#isDelivering = false
  }

  async #deliverTopic (topic: string): Promise<void> {
    const cursor = this.#cursors.get(topic)
    const { newest, entries, hasMore } = await this.#database.transact('read', (sql) =>
      readLive(sql, topic, cursor ?? HIGHEST, MAX_ENTRIES_PER_TURN))
    if (!this.#cursors.has(topic)) return
    const [first] = entries
    // Numbers are consecutive, unless the log was reset or entries were deleted in the meantime.
    const continues = cursor === 0 || first?.number === (cursor ?? NaN) + 1
    if (first === undefined || !continues) {
      this.#cursors.set(topic, numberOf(newest))
      // No entry follows `0-0`, so the library reads the log itself.
      if (numberOf(newest) !== cursor) this.#receive(topic, Buffer.from(`0-0 ${newest} `))
      return
    }
    if (hasMore) this.#changedTopics.add(topic)
    for (const { number, previous, id, payload } of entries) {
      if (this.#cursors.has(topic)) this.#cursors.set(topic, number)
      this.#receive(topic, Buffer.concat([Buffer.from(`${previous} ${id} `), payload]))
    }
  }
}
