import { BATCH_BYTES, MAX_MESSAGE_BYTES } from '../limits.ts'

/** The maximum number of messages that one call of `relay` moves. */
export const RELAY_BATCH = 500
/** The maximum number of messages that one scan of the outbox divides into batches. */
const SCANNED_MESSAGES = 25_000
/** A poll is followed by a pause of this many times its duration, up to MAX_PAUSE_MS. */
export const PAUSE_FACTOR = 10
export const MAX_PAUSE_MS = 5_000
/**
 * The maximum nesting of a message from SQL. PostgreSQL accepts JSON that is too deep for
 * `JSON.stringify`, which no node could send. This leaves room above the default `maxMessageDepth`.
 */
const MAX_DEPTH = 2_000

/** The functions that applications call in their transactions, and the relay that drains them. */
export const OUTBOX_FUNCTIONS = `
-- Validates a message and inserts it into the outbox. It takes no lock and sends no notification,
-- because either would serialize the application's commits.
CREATE OR REPLACE FUNCTION @schema@.enqueue(
  topic_key uuid, max_messages bigint, max_ms bigint, new_mark text, new_payload bytea
) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF coalesce(max_messages, 0) NOT BETWEEN 1 AND 65536 THEN
    RAISE invalid_parameter_value USING MESSAGE = 'keep_messages must be from 1 to 65536';
  END IF;
  IF coalesce(max_ms, 0) NOT BETWEEN 1 AND 604800000 THEN
    RAISE invalid_parameter_value USING MESSAGE = 'keep_ms must be from 1 to 604800000 (a week)';
  END IF;
  IF length(new_payload) > ${MAX_MESSAGE_BYTES} THEN
    RAISE invalid_parameter_value USING MESSAGE = format(
      'the message has %s bytes, and the limit is ${MAX_MESSAGE_BYTES}: split it, or send an id '
      'that clients look up', length(new_payload)
    );
  END IF;
  INSERT INTO @schema@.pending (topic, keep_messages, keep_ms, mark, payload)
  VALUES (topic_key, max_messages, max_ms, new_mark, new_payload);
END $$;

-- Broadcasts the result of encodeBroadcast() when the transaction commits.
-- Both broadcast functions run as their owner, so callers need no privilege on the tables. They
-- return true instead of void, which some drivers cannot decode.
CREATE OR REPLACE FUNCTION @schema@.broadcast(encoded text) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  -- The topic, keep.messages, keep.ms, the mark or nothing, and an envelope in base64.
  fields text[] := string_to_array(encoded, ' ', '');
BEGIN
  IF encoded IS NULL OR cardinality(fields) <> 5 OR length(fields[5]) % 4 <> 0
    OR encoded !~
      '^[0-9a-f]{32} [0-9]{1,9} [0-9]{1,9} ([A-Za-z0-9_-]{22}){0,1} AQE[A-Za-z0-9+/]+={0,2}$'
  THEN
    RAISE invalid_parameter_value USING MESSAGE =
      'broadcast() with one argument accepts only the result of encodeBroadcast(): in SQL, call '
      'broadcast(topic, message, keep_messages, keep_ms)';
  END IF;
  PERFORM @schema@.enqueue(
    fields[1]::uuid, fields[2]::bigint, fields[3]::bigint, fields[4], decode(fields[5], 'base64')
  );
  RETURN true;
END $$;

-- Broadcasts a JSON object when the transaction commits. For triggers and other languages.
CREATE OR REPLACE FUNCTION @schema@.broadcast(
  topic text, message jsonb, keep_messages int, keep_ms bigint, id text DEFAULT NULL
) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  -- These must match encodeBroadcast(). The header stands for a JSON broadcast of the node "sql".
  envelope_header constant bytea := decode('0101000373716c00', 'hex');
  topic_hash text := encode(sha256(convert_to('k:' || topic, 'UTF8')), 'hex');
  id_json text := '[' || to_json(nullif(id, '')) || ']';
  id_hash text := encode(sha256(convert_to(id_json, 'UTF8')), 'base64');
BEGIN
  IF coalesce(length(topic), 0) NOT BETWEEN 1 AND 1024 THEN
    RAISE invalid_parameter_value USING MESSAGE = 'the topic must have 1 to 1024 characters';
  END IF;
  IF length(id) > 128 THEN
    RAISE invalid_parameter_value USING MESSAGE = 'the id must have at most 128 characters';
  END IF;
  IF jsonb_typeof(message) IS DISTINCT FROM 'object' THEN
    RAISE invalid_parameter_value USING MESSAGE = format(
      'the message must be a JSON object, got %s: wrap it with jsonb_build_object()',
      coalesce(jsonb_typeof(message), 'NULL')
    );
  END IF;
  IF jsonb_path_exists(message, 'strict $.**{${MAX_DEPTH + 1}}') THEN
    RAISE invalid_parameter_value USING MESSAGE =
      'the message is nested in more than ${MAX_DEPTH} levels: flatten it';
  END IF;
  -- Nodes reject prototype poisoning, so such a message would reach nobody.
  IF jsonb_path_exists(message, 'strict $.**."__proto__"')
    OR jsonb_path_exists(message, 'strict $.**."constructor"."prototype"')
  THEN
    RAISE invalid_parameter_value USING MESSAGE =
      'the message must not contain the key __proto__ or constructor.prototype';
  END IF;
  PERFORM @schema@.enqueue(
    left(topic_hash, 32)::uuid, keep_messages, keep_ms, translate(left(id_hash, 22), '+/', '-_'),
    envelope_header || convert_to(message::text, 'UTF8')
  );
  RETURN true;
END $$;

-- Moves one batch of committed messages from the outbox into the history.
-- While an old snapshot holds back VACUUM, a scan of the outbox has to pass all rows that were
-- deleted since. So one scan lists many batches, which the session remembers for its next calls,
-- and min_pause_ms makes polling back off. Each scan starts at the lowest number, so it finds a
-- transaction that has committed late.
CREATE OR REPLACE FUNCTION @schema@.relay(OUT has_more boolean, OUT min_pause_ms int)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  setting_name text := 'websock.batches_' || '@schema@.pending'::regclass::oid;
  -- Each batch is an array of row numbers, as text.
  batches text[] := string_to_array(current_setting(setting_name, true), ' ');
  needs_scan boolean := coalesce(cardinality(batches), 0) = 0;
  started_at bigint;
  numbers bigint[];
  messages record;
  state @schema@.topics;
BEGIN
  has_more := false;
  min_pause_ms := 0;
  IF needs_scan THEN
    -- Waits for the locks on the table and its index, so that only the scan itself is timed.
    PERFORM FROM @schema@.pending WHERE number = 0;
    started_at := @schema@.now_ms();
    batches := ARRAY(
      SELECT array_agg(number)::text
      FROM (
        SELECT number,
          (row_number() OVER by_number - 1) / ${RELAY_BATCH} AS batch_by_count,
          (sum(bytes) OVER by_number - bytes) / ${BATCH_BYTES} AS batch_by_size
        FROM (
          SELECT number, length(payload) AS bytes
          FROM @schema@.pending ORDER BY number LIMIT ${SCANNED_MESSAGES}
        ) AS oldest
        WINDOW by_number AS (ORDER BY number)
      ) AS divided
      GROUP BY batch_by_count, batch_by_size ORDER BY batch_by_count, batch_by_size
    );
    min_pause_ms := least(${PAUSE_FACTOR} * (@schema@.now_ms() - started_at), ${MAX_PAUSE_MS});
    IF cardinality(batches) = 0 THEN
      RETURN;
    END IF;
  END IF;

  PERFORM FROM @schema@.engine FOR UPDATE;
  LOOP
    numbers := batches[1];
    batches := batches[2:];
    FOR messages IN
      WITH taken AS (DELETE FROM @schema@.pending WHERE number = ANY (numbers) RETURNING *)
      SELECT topic, max(keep_messages) AS keep_messages, max(keep_ms) AS keep_ms,
        array_agg(mark ORDER BY number) AS marks, array_agg(payload ORDER BY number) AS payloads
      FROM taken GROUP BY topic
    LOOP
      state := @schema@.open_topic(messages.topic);
      state.keep_messages := messages.keep_messages;
      state.keep_ms := messages.keep_ms;
      PERFORM @schema@.store(state, messages.marks, messages.payloads);
    END LOOP;
    -- Nothing is found of a batch that another session has relayed.
    EXIT WHEN FOUND OR cardinality(batches) = 0;
  END LOOP;

  -- A rollback restores the setting together with the rows.
  PERFORM set_config(setting_name, array_to_string(batches, ' '), false);
  has_more := cardinality(batches) > 0 OR NOT needs_scan;
END $$;
`
