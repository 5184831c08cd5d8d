import type { Prepared } from './sqlite.ts'

/*
 * SQLite file format 1, which ../STORAGE.md describes. Processes of several
 * releases share the file during a rolling deploy, so only additive changes are possible.
 *
 * The entries of a topic are numbered consecutively. The first number is the time in microseconds
 * at which its chain started, so that numbers also increase across a reset. An entry's id is
 * `<number>-<random text>`. `place` orders the rows of all topics by age, for eviction.
 */

export const VERSION = 1

export const SCHEMA = `
  CREATE TABLE topics (
    key INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE,
    newest TEXT NOT NULL, oldest INTEGER NOT NULL, marks INTEGER NOT NULL,
    ms INTEGER NOT NULL, usedAt INTEGER NOT NULL, dueAt INTEGER NOT NULL
  );
  CREATE INDEX topicsByDue ON topics (dueAt);
  CREATE TABLE entries (
    place INTEGER PRIMARY KEY, topic INTEGER NOT NULL REFERENCES topics ON DELETE CASCADE,
    number INTEGER NOT NULL, id TEXT NOT NULL, previous TEXT NOT NULL,
    at INTEGER NOT NULL, payload BLOB NOT NULL
  );
  CREATE UNIQUE INDEX entriesByNumber ON entries (topic, number);
  CREATE TABLE marks (
    place INTEGER PRIMARY KEY, topic INTEGER NOT NULL REFERENCES topics ON DELETE CASCADE,
    number INTEGER NOT NULL, mark TEXT NOT NULL, id TEXT NOT NULL, at INTEGER NOT NULL
  );
  CREATE UNIQUE INDEX marksByNumber ON marks (topic, number);
  CREATE UNIQUE INDEX marksByMark ON marks (topic, mark);
  CREATE TABLE senders (
    topic INTEGER NOT NULL REFERENCES topics ON DELETE CASCADE, name TEXT NOT NULL,
    number INTEGER NOT NULL, ids TEXT NOT NULL, at INTEGER NOT NULL, PRIMARY KEY (topic, name)
  ) WITHOUT ROWID
`

/** The maximum number of rows that one cleanup transaction deletes from a table. */
export const MAX_DELETED = 1_000

const SELECT_ENTRIES = `SELECT number, id, previous, at, payload FROM entries
  WHERE topic = ? AND at > ? AND number BETWEEN ? AND ?`

/** Drivers may bind a number as REAL, whose text form is not that of an integer. */
const NEW_NUMBER = 'number + CAST(? AS INTEGER)'

export const STATEMENTS = {
  findTopic: 'SELECT * FROM topics WHERE name = ?',
  createTopic: `INSERT INTO topics (name, newest, oldest, marks, ms, usedAt, dueAt)
    VALUES (?, ?, 0, 0, 0, ?, ?) RETURNING *`,
  updateTopic: `UPDATE topics SET newest = ?, oldest = ?, marks = ?, ms = ?, usedAt = ?
    WHERE key = ?`,
  findDueTopic: 'SELECT * FROM topics WHERE dueAt <= ? ORDER BY dueAt LIMIT 1',
  setDueAt: 'UPDATE topics SET dueAt = ? WHERE key = ?',
  deleteTopic: 'DELETE FROM topics WHERE key = ?',

  insertEntry: `INSERT INTO entries (topic, number, id, previous, at, payload)
    VALUES (?, ?, ?, ?, ?, ?)`,
  // No LIMIT: SQLite compiles a statement again whenever a limit is bound to it.
  entriesAscending: `${SELECT_ENTRIES} ORDER BY number`,
  entriesDescending: `${SELECT_ENTRIES} ORDER BY number DESC`,
  oldestEntry: 'SELECT number, at FROM entries WHERE topic = ? ORDER BY number LIMIT 1',
  renumberEntries: `UPDATE entries SET number = ${NEW_NUMBER},
    id = (${NEW_NUMBER}) || '-' || ?, previous = (${NEW_NUMBER} - 1) || '-' || ? WHERE topic = ?`,
  deleteEntries: 'DELETE FROM entries WHERE topic = ?',
  // The trims look at a limited number of the oldest rows, because numbers increase with time.
  trimEntries: `DELETE FROM entries
    WHERE topic = ? AND number < (SELECT min(number) FROM entries WHERE topic = ?) + ?
    AND at <= ? AND (number < ? OR at <= ?)`,

  insertMark: 'INSERT OR REPLACE INTO marks (topic, number, mark, id, at) VALUES (?, ?, ?, ?, ?)',
  findMark: 'SELECT id FROM marks WHERE topic = ? AND mark = ? AND at > ?',
  hasMarks: 'SELECT EXISTS (SELECT 1 FROM marks WHERE topic = ?) AS answer',
  trimMarks: `DELETE FROM marks
    WHERE topic = ? AND number < (SELECT min(number) FROM marks WHERE topic = ?) + ?
    AND (at <= ? OR (at <= ? AND number <= ?) OR number <= ?)`,

  saveSender: `INSERT OR REPLACE INTO senders (topic, name, number, ids, at)
    VALUES (?, ?, ?, ?, ?)`,
  findSender: 'SELECT number, ids FROM senders WHERE topic = ? AND name = ? AND at > ?',
  trimSenders: 'DELETE FROM senders WHERE topic = ? AND at <= ?',

  evictOldestEntry: `DELETE FROM entries WHERE place = (SELECT min(place) FROM entries)
    RETURNING at, length(payload) AS bytes`,
  evictMarks: `DELETE FROM marks
    WHERE at <= ? AND place < (SELECT min(place) FROM marks) + ${MAX_DELETED}`,
  hasMoreTopicsThanEntries: `SELECT
    (SELECT count(*) FROM topics) > (SELECT count(*) FROM entries) AS answer`,
  evictEmptyTopics: `DELETE FROM topics WHERE key IN (SELECT key FROM topics
    WHERE NOT EXISTS (SELECT 1 FROM entries WHERE topic = key) ORDER BY key LIMIT ${MAX_DELETED})`
} as const

/** The prepared statements, as a transaction receives them. */
export type Sql = Prepared<typeof STATEMENTS>

/** A row of `topics`. Times are Unix times in milliseconds. */
export interface TopicRow {
  readonly key: number
  /** The id of the newest entry, or the initial id of the chain. */
  readonly newest: string
  /** Entries with a lower number are above `keep.messages`: not replayed, and deleted soon. */
  readonly oldest: number
  /** The number of the newest mark. */
  readonly marks: number
  /** `keep.ms` of the last append, or a smaller one that a read has applied since. */
  readonly ms: number
  /** When `newest` was last read or written. The row is kept for a day after that. */
  readonly usedAt: number
  /** When the sweep looks at the topic next. Updated rarely, because it is indexed. */
  readonly dueAt: number
}

/** A row of `entries`. */
export interface EntryRow {
  readonly number: number
  readonly id: string
  readonly previous: string
  /** When it was appended, as a Unix time in milliseconds. */
  readonly at: number
  readonly payload: Uint8Array
}

/** Returns the number in an id, or 0 for an id of another log. */
export function numberOf (id: string): number {
  return Number.parseInt(id, 10) || 0
}
