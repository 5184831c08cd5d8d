import type { Retention } from '../../server/engine.ts'
import { MAX_MARKS, MIN_DEDUP_MS, MIN_MARKS } from '../shared/dedup-limits.ts'
import { MAX_DELETED, numberOf, type EntryRow, type Sql, type TopicRow } from './schema.ts'
import type { SqliteResult } from './sqlite.ts'

/** How long the newest id of an unused topic is kept, so that its clients still recover. */
export const TOPIC_TTL_MS = 24 * 60 * 60_000
/** No entry is deleted before this age, so that all processes can deliver it live. */
const DELIVERY_MS = 5_000
/** One eviction stops after this many bytes. */
const EVICTION_BYTES = 1024 * 1024

/** How long marks and sender numbers are remembered. */
export function dedupMsOf (retentionMs: number): number {
  return Math.max(retentionMs, MIN_DEDUP_MS)
}

/** Saves a changed topic, and brings its next sweep forward if entries expire before that. */
export function saveTopic (sql: Sql, topic: TopicRow, now: number): void {
  const { key, newest, oldest, marks, ms } = topic
  sql.updateTopic.run(newest, oldest, marks, ms, now, key)
  // A busy topic is nearly always due, and needs no query.
  if (topic.dueAt <= now + DELIVERY_MS) return
  const dueAt = nextDueAt(sql, { ...topic, usedAt: now }, now)
  if (dueAt < topic.dueAt) sql.setDueAt.run(dueAt, key)
}

/** Returns the topic with a retention applied, where that is smaller than the stored one. */
export function withRetention (topic: TopicRow, { messages, ms }: Retention): TopicRow {
  const oldest = Math.max(topic.oldest, numberOf(topic.newest) - messages + 1)
  return { ...topic, oldest, ms: Math.min(topic.ms, ms) }
}

/**
 * Deletes up to `maxRows` expired rows of a topic from each table, and returns how many it deleted.
 * Without `maxMessages`, marks are deleted by age only.
 */
export function trimTopic (
  sql: Sql, topic: TopicRow, now: number, maxRows: number, maxMessages = Infinity
): number {
  const { key, oldest, marks, ms } = topic
  const forgetBefore = now - dedupMsOf(ms)
  const lastSurplusMark = Math.max(marks - Math.max(maxMessages, MIN_MARKS), 0)
  return countChanges(sql.trimEntries.run(key, key, maxRows, now - DELIVERY_MS, oldest, now - ms)) +
    countChanges(sql.trimMarks.run(
      key, key, maxRows, forgetBefore, now - MIN_DEDUP_MS, lastSurplusMark, marks - MAX_MARKS
    )) +
    countChanges(sql.trimSenders.run(key, forgetBefore))
}

/** Deletes expired rows of the topics that are due. Returns true if there may be more. */
export function sweep (sql: Sql): boolean {
  const now = Date.now()
  let work = 0
  while (work < MAX_DELETED) {
    const topic = sql.findDueTopic.get(now) as TopicRow | undefined
    if (topic === undefined) return false
    const deleted = trimTopic(sql, topic, now, MAX_DELETED)
    work += deleted + 1
    // The topic stays due until nothing is left to delete.
    if (deleted > 0) continue
    const dueAt = nextDueAt(sql, topic, now)
    if (dueAt > now) sql.setDueAt.run(dueAt, topic.key)
    else sql.deleteTopic.run(topic.key)
  }
  return true
}

/** Returns when the topic next has something to delete, or a past time if its row can go. */
function nextDueAt (sql: Sql, { key, oldest, ms, usedAt }: TopicRow, now: number): number {
  const entry = sql.oldestEntry.get(key) as Pick<EntryRow, 'number' | 'at'> | undefined
  if (entry !== undefined) {
    const lifetimeMs = entry.number < oldest ? DELIVERY_MS : Math.max(ms, DELIVERY_MS)
    return Math.max(entry.at + lifetimeMs, now + 1)
  }
  // Marks outlive their entries, for example after `clear`.
  if (isYes(sql.hasMarks.get(key))) return now + dedupMsOf(ms)
  return usedAt + TOPIC_TTL_MS
}

/**
 * Makes room in a file that has reached its size limit: deletes the oldest messages of all topics,
 * or empty topics if those are what fills it. Returns false if nothing is left to delete.
 */
export function evictOldest (sql: Sql): boolean {
  const evictTopics = (): boolean => countChanges(sql.evictEmptyTopics.run()) > 0
  if (isYes(sql.hasMoreTopicsThanEntries.get()) && evictTopics()) return true
  let evictedUntil = Date.now()
  let bytes = 0
  let count = 0
  while (count < MAX_DELETED && bytes < EVICTION_BYTES) {
    const evicted = sql.evictOldestEntry.get() as { at: number, bytes: number } | undefined
    if (evicted === undefined) break
    evictedUntil = evicted.at
    bytes += evicted.bytes
    count++
  }
  const markCount = countChanges(sql.evictMarks.run(evictedUntil))
  return count > 0 || markCount > 0 || evictTopics()
}

function countChanges (result: unknown): number {
  return Number((result as SqliteResult).changes)
}

function isYes (row: unknown): boolean {
  return (row as { answer: number }).answer === 1
}
