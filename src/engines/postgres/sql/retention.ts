import { MIN_DEDUP_MS, MIN_MARKS } from '../../shared/dedup-limits.ts'
import { MAX_PAYLOAD_BYTES } from '../limits.ts'

/** An unused topic's newest id is remembered for this long, or for its `keep.ms` if longer. */
export const TOPIC_RETENTION_MS = 24 * 60 * 60_000
/** The minimum time between two sweeps of one topic. */
const TOPIC_SWEEP_MS = 60_000
/** These two limit how long a sweep holds the writer lock. */
const MAX_SWEEP_MS = 20
const MAX_SWEPT_MARKS = 5_000
/** How much of a topic is deleted at a time. It is more than a batch adds, so deletion keeps up. */
const MAX_DELETED_ENTRIES = 2_000
const MAX_DELETED_BYTES = 16 * MAX_PAYLOAD_BYTES

/** The functions that load and save the state of a topic, and delete what has expired. */
export const RETENTION_FUNCTIONS = `
CREATE OR REPLACE FUNCTION @schema@.now_ms() RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN floor(date_part('epoch', clock_timestamp()) * 1000);
END $$;

-- Takes the writer lock and returns a topic's row, which is created if it is missing. The caller
-- changes the row and passes it to save_topic().
CREATE OR REPLACE FUNCTION @schema@.open_topic(topic_key uuid) RETURNS @schema@.topics
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  state @schema@.topics;
  initial_number bigint;
BEGIN
  PERFORM FROM @schema@.engine FOR UPDATE;
  SELECT * INTO state FROM @schema@.topics WHERE topic = topic_key;
  -- Never decreases, even if the clock does, so that entries expire in order.
  state.used_at := greatest(@schema@.now_ms(), state.used_at);
  IF state.topic IS NULL THEN
    -- Numbers start at the time in microseconds, above those of a history that was deleted.
    initial_number := state.used_at * 1000;
    INSERT INTO @schema@.topics (topic, newest_id, newest_number, oldest_number, used_at, sweep_at)
    VALUES (
      topic_key, initial_number || '-' || left(gen_random_uuid()::text, 8), initial_number,
      initial_number + 1, state.used_at, state.used_at + ${TOPIC_SWEEP_MS}
    )
    RETURNING * INTO state;
  END IF;
  RETURN state;
END $$;

-- Stores a topic's row, and deletes a limited amount of the entries that exceed its retention.
-- read() hides the others until a later call or sweep() has deleted them.
CREATE OR REPLACE FUNCTION @schema@.save_topic(state @schema@.topics) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  expired_at bigint := @schema@.now_ms() - state.keep_ms;
  first_postponed bigint := state.oldest_number + ${MAX_DELETED_ENTRIES};
  first_kept bigint := greatest(state.oldest_number, state.newest_number - state.keep_messages + 1);
BEGIN
  first_kept := coalesce(
    (
      SELECT number FROM @schema@.entries
      WHERE topic = state.topic AND number >= least(first_kept, first_postponed)
        AND (added_at > expired_at OR number >= first_postponed)
      ORDER BY number LIMIT 1
    ),
    state.newest_number + 1
  );
  -- Fewer entries cannot exceed the limit in bytes.
  IF first_kept - state.oldest_number > ${MAX_DELETED_BYTES / MAX_PAYLOAD_BYTES} THEN
    SELECT coalesce(min(number), first_kept) INTO first_kept
    FROM (
      SELECT number, sum(length(payload)) OVER (ORDER BY number) AS total_bytes
      FROM @schema@.entries
      WHERE topic = state.topic AND number >= state.oldest_number AND number < first_kept
    ) AS excess
    WHERE total_bytes > ${MAX_DELETED_BYTES};
  END IF;
  -- The lower bound skips deleted rows that VACUUM has not removed yet.
  DELETE FROM @schema@.entries
  WHERE topic = state.topic AND number >= state.oldest_number AND number < first_kept;

  UPDATE @schema@.topics SET
    newest_id = state.newest_id,
    newest_number = state.newest_number,
    oldest_number = first_kept,
    newest_mark_number = state.newest_mark_number,
    keep_messages = state.keep_messages,
    keep_ms = state.keep_ms,
    used_at = state.used_at,
    sweep_at = least(sweep_at, state.used_at + ${TOPIC_SWEEP_MS})
  WHERE topic = state.topic;
END $$;

-- Deletes a limited number of a topic's expired marks. Returns when the oldest remaining one
-- expires, which is in the past if there are more to delete, or NULL if none remains.
CREATE OR REPLACE FUNCTION @schema@.sweep_marks(state @schema@.topics) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  started_at bigint := @schema@.now_ms();
  last_superseded bigint := state.newest_mark_number - greatest(state.keep_messages, ${MIN_MARKS});
  oldest record;
  last_expired bigint;
  next_expiry bigint;
BEGIN
  FOR oldest IN
    SELECT number, added_at + CASE
      WHEN number <= last_superseded THEN ${MIN_DEDUP_MS}
      ELSE greatest(state.keep_ms, ${MIN_DEDUP_MS})
    END AS expires_at, row_number() OVER (ORDER BY number) AS ordinal
    FROM @schema@.marks WHERE topic = state.topic ORDER BY number
  LOOP
    IF oldest.expires_at > started_at OR oldest.ordinal > ${MAX_SWEPT_MARKS} THEN
      next_expiry := oldest.expires_at;
      EXIT;
    END IF;
    last_expired := oldest.number;
  END LOOP;
  DELETE FROM @schema@.marks WHERE topic = state.topic AND number <= last_expired;
  RETURN next_expiry;
END $$;

-- Deletes what has expired of one topic, and schedules its next sweep.
CREATE OR REPLACE FUNCTION @schema@.sweep_topic(state @schema@.topics) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  started_at bigint := @schema@.now_ms();
  sender_ms bigint := greatest(state.keep_ms, ${MIN_DEDUP_MS});
  topic_expiry bigint := state.used_at + greatest(state.keep_ms, ${TOPIC_RETENTION_MS});
  next_expiry bigint := @schema@.sweep_marks(state);
  oldest record;
BEGIN
  IF next_expiry <= started_at THEN
    -- The topic remains due, so sweep() continues with its other marks.
    RETURN;
  END IF;
  PERFORM @schema@.save_topic(state);
  SELECT number, added_at + state.keep_ms AS expires_at INTO oldest FROM @schema@.entries
  WHERE topic = state.topic
    AND number >= (SELECT oldest_number FROM @schema@.topics WHERE topic = state.topic)
  ORDER BY number LIMIT 1;
  IF oldest.expires_at <= started_at OR oldest.number <= state.newest_number - state.keep_messages
  THEN
    -- Likewise for its other entries.
    RETURN;
  END IF;
  DELETE FROM @schema@.senders WHERE topic = state.topic AND used_at + sender_ms <= started_at;
  IF topic_expiry <= started_at THEN
    DELETE FROM @schema@.topics WHERE topic = state.topic;
    RETURN;
  END IF;

  next_expiry := least(
    next_expiry,
    topic_expiry,
    (SELECT min(used_at) + sender_ms FROM @schema@.senders WHERE topic = state.topic),
    oldest.expires_at
  );
  UPDATE @schema@.topics SET sweep_at = greatest(next_expiry, started_at + ${TOPIC_SWEEP_MS})
  WHERE topic = state.topic;
END $$;

-- Sweeps the topics that are due, for a limited time. Returns true if it should be called again.
CREATE OR REPLACE FUNCTION @schema@.sweep() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  started_at bigint := @schema@.now_ms();
  state @schema@.topics;
BEGIN
  IF NOT EXISTS (SELECT FROM @schema@.topics WHERE sweep_at <= started_at) THEN
    RETURN false;
  END IF;
  PERFORM FROM @schema@.engine FOR UPDATE;
  LOOP
    SELECT * INTO state FROM @schema@.topics WHERE sweep_at <= started_at ORDER BY sweep_at LIMIT 1;
    IF NOT FOUND THEN
      RETURN false;
    END IF;
    PERFORM @schema@.sweep_topic(state);
    IF @schema@.now_ms() > started_at + ${MAX_SWEEP_MS} THEN
      RETURN true;
    END IF;
  END LOOP;
END $$;
`
