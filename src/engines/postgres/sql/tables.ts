import { MAX_MESSAGE_BYTES } from '../limits.ts'

/** The tables of format 1. Changing them requires a new format version: see README.md. */
export const TABLES = `
-- A topic is identified by the first 16 bytes of the SHA-256 of its name, because text cannot
-- contain NUL and an index cannot hold long names. Times are Unix time in milliseconds.

-- Has one row, which is the writer lock: every function that changes the history locks it first.
-- The application's transactions never do.
CREATE TABLE @schema@.engine (
  is_only_row boolean PRIMARY KEY DEFAULT true CHECK (is_only_row),
  -- Any role may LISTEN and NOTIFY on any channel, so the name is random and secret.
  channel text NOT NULL
);

CREATE TABLE @schema@.topics (
  topic uuid PRIMARY KEY,
  -- An entry id is "<number>-<random>". The random part tells apart two entries that got the same
  -- number before and after a failover.
  newest_id text NOT NULL,
  newest_number bigint NOT NULL,
  -- All entries below this number have been deleted.
  oldest_number bigint NOT NULL,
  newest_mark_number bigint NOT NULL DEFAULT 0,
  keep_messages int NOT NULL DEFAULT 0,
  keep_ms bigint NOT NULL DEFAULT 0,
  used_at bigint NOT NULL,
  sweep_at bigint NOT NULL
) WITH (fillfactor = 50);
CREATE INDEX ON @schema@.topics (sweep_at);

-- The message history. The numbers of a topic's entries are consecutive.
CREATE TABLE @schema@.entries (
  topic uuid,
  number bigint,
  added_at bigint NOT NULL,
  id text NOT NULL,
  previous_id text NOT NULL,
  payload bytea NOT NULL,
  PRIMARY KEY (topic, number)
);

-- A mark is the hash of an idempotency id. It outlives its entry.
CREATE TABLE @schema@.marks (
  topic uuid,
  number bigint NOT NULL,
  added_at bigint NOT NULL,
  mark text,
  entry_id text NOT NULL,
  PRIMARY KEY (mark, topic),
  UNIQUE (topic, number)
);

-- The last append of each node to a topic, by which its retries are recognized.
CREATE TABLE @schema@.senders (
  topic uuid,
  sender text,
  highest_number bigint NOT NULL,
  used_at bigint NOT NULL,
  -- The entry ids of that append, by the sender's sequence number.
  entry_ids jsonb NOT NULL,
  PRIMARY KEY (topic, sender)
) WITH (fillfactor = 50);

-- The transactional outbox. The constraints admit only rows that relay() can store, so no row can
-- block those behind it. VACUUM must not truncate the table, which would lock out the application.
CREATE TABLE @schema@.pending (
  number bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  topic uuid NOT NULL,
  keep_messages int NOT NULL CHECK (keep_messages BETWEEN 1 AND 65536),
  keep_ms bigint NOT NULL CHECK (keep_ms BETWEEN 1 AND 604800000),
  mark text CHECK (octet_length(mark) = 22),
  payload bytea NOT NULL CHECK (length(payload) <= ${MAX_MESSAGE_BYTES})
) WITH (vacuum_truncate = false);
`
