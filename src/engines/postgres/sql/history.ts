import { BATCH_BYTES } from '../limits.ts'
import { TOPIC_RETENTION_MS } from './retention.ts'

/** The functions behind `EngineLog`, whose comments specify their behaviour. */
export const HISTORY_FUNCTIONS = `
-- Returns the number in an entry id. An id may come from a client, so no text makes this fail.
CREATE OR REPLACE FUNCTION @schema@.number_of(entry_id text) RETURNS bigint
LANGUAGE sql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
  SELECT coalesce(substring(entry_id FROM '^[0-9]{1,18}')::bigint, 0);
$$;

-- Stores and publishes messages, except those with a known mark. Returns a row for each message.
CREATE OR REPLACE FUNCTION @schema@.store(
  state @schema@.topics, new_marks text[], payloads bytea[]
) RETURNS TABLE (id text, is_new boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  id_suffix text := '-' || left(gen_random_uuid()::text, 8);
  message record;
  publications bytea[] := '{}';
BEGIN
  FOR message IN SELECT * FROM unnest(new_marks, payloads) AS given (mark, payload) LOOP
    id := NULL;
    IF message.mark IS NOT NULL THEN
      -- Only the primary key supports this comparison. Given "topic = ...", the planner may choose
      -- the other index, and scan all marks of a topic that its statistics do not know to be busy.
      SELECT entry_id INTO id FROM @schema@.marks
      WHERE mark = message.mark
        AND (mark, topic) BETWEEN (message.mark, state.topic) AND (message.mark, state.topic);
    END IF;
    is_new := id IS NULL;
    IF is_new THEN
      state.newest_number := state.newest_number + 1;
      id := state.newest_number || id_suffix;
      INSERT INTO @schema@.entries (topic, number, added_at, id, previous_id, payload)
      VALUES (
        state.topic, state.newest_number, state.used_at, id, state.newest_id, message.payload
      );
      publications := array_append(
        publications, convert_to(state.newest_id || ' ' || id || ' ', 'UTF8') || message.payload
      );
      state.newest_id := id;
    END IF;
    IF is_new AND message.mark IS NOT NULL THEN
      state.newest_mark_number := state.newest_mark_number + 1;
      INSERT INTO @schema@.marks (topic, number, added_at, mark, entry_id)
      VALUES (state.topic, state.newest_mark_number, state.used_at, message.mark, id);
    END IF;
    RETURN NEXT;
  END LOOP;
  PERFORM @schema@.save_topic(state);
  PERFORM @schema@.publish(state.topic, publications);
END $$;

-- Appends the messages of a node: a JSON array of { number, mark, payload } with ascending numbers
-- and payloads in base64. Returns an array of { id, isNew }. Without a sender, numbers are ignored.
CREATE OR REPLACE FUNCTION @schema@.append(
  topic_key uuid, sender_name text, max_messages int, max_ms bigint, messages jsonb
) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  state @schema@.topics := @schema@.open_topic(topic_key);
  last_append @schema@.senders;
  batch record;
  results jsonb;
BEGIN
  state.keep_messages := max_messages;
  state.keep_ms := max_ms;
  SELECT * INTO last_append FROM @schema@.senders WHERE topic = topic_key AND sender = sender_name;

  -- Numbers ascend, so the messages that are retries come before all others.
  SELECT
    array_agg(number) AS numbers,
    max(number) AS highest_number,
    jsonb_agg(jsonb_build_object(
      'id', coalesce(last_append.entry_ids ->> number::text, ''), 'isNew', false
    )) FILTER (WHERE is_retry) AS retries,
    array_agg(mark) FILTER (WHERE NOT is_retry) AS marks,
    array_agg(decode(payload, 'base64')) FILTER (WHERE NOT is_retry) AS payloads
  INTO batch
  FROM jsonb_to_recordset(messages) AS (number bigint, mark text, payload text),
    coalesce(number <= last_append.highest_number, false) AS is_retry;

  SELECT coalesce(batch.retries, '[]') ||
    coalesce(jsonb_agg(jsonb_build_object('id', id, 'isNew', is_new)), '[]')
  INTO results
  FROM @schema@.store(state, batch.marks, batch.payloads);

  IF sender_name IS NOT NULL AND batch.payloads IS NOT NULL THEN
    INSERT INTO @schema@.senders (topic, sender, highest_number, used_at, entry_ids)
    SELECT topic_key, sender_name, batch.highest_number, state.used_at,
      jsonb_object_agg(number, results -> (ordinal::int - 1) -> 'id')
    FROM unnest(batch.numbers) WITH ORDINALITY AS given (number, ordinal)
    ON CONFLICT (topic, sender) DO UPDATE SET
      highest_number = excluded.highest_number,
      used_at = excluded.used_at,
      entry_ids = excluded.entry_ids;
  END IF;
  RETURN results;
END $$;

-- Returns the entries after an id, or the newest ones if it is NULL. If there are none, it returns
-- one row with only newest_id. The last two parameters are the reader's retention, or NULL.
CREATE OR REPLACE FUNCTION @schema@.read(
  topic_key uuid, after_id text, max_entries int, max_messages int, max_ms bigint
) RETURNS TABLE (newest_id text, id text, previous_id text, age_ms bigint, payload bytea)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  read_at bigint := @schema@.now_ms();
  after_number bigint := @schema@.number_of(after_id);
  state @schema@.topics;
BEGIN
  -- Most reads need no lock. The others create the topic, keep it alive, or reduce its retention.
  SELECT * INTO state FROM @schema@.topics WHERE topic = topic_key;
  IF NOT FOUND OR state.used_at < read_at - ${TOPIC_RETENTION_MS / 2}
    OR max_messages < state.keep_messages OR max_ms < state.keep_ms
  THEN
    state := @schema@.open_topic(topic_key);
    state.keep_messages := least(state.keep_messages, max_messages);
    state.keep_ms := least(state.keep_ms, max_ms);
    PERFORM @schema@.save_topic(state);
  END IF;

  -- One query, so that the newest id and the entries are from the same snapshot.
  RETURN QUERY
  SELECT topics.newest_id, page.id, page.previous_id, greatest(read_at - page.added_at, 0),
    page.payload
  FROM @schema@.topics LEFT JOIN LATERAL (
    SELECT entries.*,
      sum(length(entries.payload)) OVER (ORDER BY number) - length(entries.payload) AS bytes_before
    FROM @schema@.entries
    WHERE entries.topic = topic_key
      AND number >= greatest(topics.oldest_number, topics.newest_number - topics.keep_messages + 1)
      AND number > coalesce(after_number, topics.newest_number - max_entries)
      AND added_at > read_at - topics.keep_ms
    ORDER BY number LIMIT max_entries
  ) AS page ON after_id IS NULL OR page.bytes_before < ${BATCH_BYTES}
  WHERE topics.topic = topic_key
  ORDER BY page.number;
END $$;

-- Starts a new chain of ids above min_number, moves the topic's entries into it, and notifies the
-- nodes. No earlier position can be recovered from afterwards.
CREATE OR REPLACE FUNCTION @schema@.reset(state @schema@.topics, min_number bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  id_suffix text := '-' || left(gen_random_uuid()::text, 8);
  initial_number bigint := greatest(state.used_at * 1000, state.newest_number, min_number) + 1;
  shift bigint := initial_number + 1 - state.oldest_number;
BEGIN
  UPDATE @schema@.entries SET
    number = number + shift,
    id = (number + shift) || id_suffix,
    previous_id = (number + shift - 1) || id_suffix
  WHERE topic = state.topic;
  state.oldest_number := state.oldest_number + shift;
  state.newest_number := state.newest_number + shift;
  state.newest_id := state.newest_number || id_suffix;
  PERFORM @schema@.save_topic(state);
  PERFORM @schema@.publish(
    state.topic, ARRAY[convert_to('0-0 ' || state.newest_id || ' ', 'UTF8')]
  );
END $$;

-- Resets a topic if its chain skips an id that it has issued, as after a failover or a restore.
CREATE OR REPLACE FUNCTION @schema@.reset_if_lost(
  topic_key uuid, issued_id text, keeps_entries boolean
) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  issued_number bigint := @schema@.number_of(issued_id);
  state @schema@.topics := @schema@.open_topic(topic_key);
  -- The id that the chain has at that number, or its newest id if it ends before.
  actual_id text := coalesce(
    (
      SELECT previous_id FROM @schema@.entries
      WHERE topic = topic_key AND number = issued_number + 1
    ),
    state.newest_id
  );
BEGIN
  -- An id below the chain's start has expired, or was issued before the last reset.
  IF issued_id = actual_id OR issued_number < state.oldest_number - 1 THEN
    RETURN;
  END IF;
  IF NOT keeps_entries THEN
    DELETE FROM @schema@.entries WHERE topic = topic_key;
  END IF;
  PERFORM @schema@.reset(state, issued_number);
END $$;

-- Deletes the messages of a topic, including committed ones that have not been relayed yet. Their
-- marks are kept, so that a retry cannot restore them.
CREATE OR REPLACE FUNCTION @schema@.clear(topic_key uuid) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  state @schema@.topics := @schema@.open_topic(topic_key);
  deleted record;
BEGIN
  FOR deleted IN
    DELETE FROM @schema@.pending WHERE topic = topic_key RETURNING mark, keep_messages, keep_ms
  LOOP
    CONTINUE WHEN deleted.mark IS NULL;
    state.keep_messages := greatest(state.keep_messages, deleted.keep_messages);
    state.keep_ms := greatest(state.keep_ms, deleted.keep_ms);
    state.newest_mark_number := state.newest_mark_number + 1;
    INSERT INTO @schema@.marks (topic, number, added_at, mark, entry_id)
    VALUES (topic_key, state.newest_mark_number, state.used_at, deleted.mark, state.newest_id)
    ON CONFLICT DO NOTHING;
  END LOOP;
  DELETE FROM @schema@.entries WHERE topic = topic_key;
  -- The new chain has no entries, so it starts at its newest id.
  state.oldest_number := state.newest_number + 1;
  PERFORM @schema@.reset(state, 0);
END $$;
`
