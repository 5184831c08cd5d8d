--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: websock; Type: SCHEMA; Schema: -; Owner: -
--

CREATE SCHEMA websock;


--
-- Name: append(uuid, text, integer, bigint, jsonb); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.append(topic_key uuid, sender_name text, max_messages integer, max_ms bigint, messages jsonb) RETURNS jsonb
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  state "websock".topics := "websock".open_topic(topic_key);
  last_append "websock".senders;
  batch record;
  results jsonb;
BEGIN
  state.keep_messages := max_messages;
  state.keep_ms := max_ms;
  SELECT * INTO last_append FROM "websock".senders WHERE topic = topic_key AND sender = sender_name;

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
  FROM "websock".store(state, batch.marks, batch.payloads);

  IF sender_name IS NOT NULL AND batch.payloads IS NOT NULL THEN
    INSERT INTO "websock".senders (topic, sender, highest_number, used_at, entry_ids)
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


--
-- Name: broadcast(text); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.broadcast(encoded text) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
DECLARE
  -- The topic, keep.messages, keep.ms, the mark or nothing, and an envelope in base64.
  fields text[] := string_to_array(encoded, ' ', '');
BEGIN
  IF encoded IS NULL OR cardinality(fields) <> 5 OR length(fields[5]) % 4 <> 0
    OR encoded !~ '^[0-9a-f]{32} [0-9]{1,9} [0-9]{1,9} ([A-Za-z0-9_-]{22})? AQE[A-Za-z0-9+/]+=?=?$'
  THEN
    RAISE invalid_parameter_value USING MESSAGE =
      'broadcast() with one argument accepts only the result of encodeBroadcast(): in SQL, call '
      'broadcast(topic, message, keep_messages, keep_ms)';
  END IF;
  PERFORM "websock".enqueue(
    fields[1]::uuid, fields[2]::bigint, fields[3]::bigint, fields[4], decode(fields[5], 'base64')
  );
  RETURN true;
END $_$;


--
-- Name: broadcast(text, jsonb, integer, bigint, text); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.broadcast(topic text, message jsonb, keep_messages integer, keep_ms bigint, id text DEFAULT NULL::text) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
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
  -- Nodes reject prototype poisoning, so such a message would reach nobody.
  IF message @? 'strict $.** ? (exists(@."__proto__") || exists(@."constructor"."prototype"))' THEN
    RAISE invalid_parameter_value USING MESSAGE =
      'the message must not contain the key __proto__ or constructor.prototype';
  END IF;
  PERFORM "websock".enqueue(
    left(topic_hash, 32)::uuid, keep_messages, keep_ms, translate(left(id_hash, 22), '+/', '-_'),
    envelope_header || convert_to(message::text, 'UTF8')
  );
  RETURN true;
END $_$;


--
-- Name: clear(uuid); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.clear(topic_key uuid) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  state "websock".topics := "websock".open_topic(topic_key);
  deleted record;
BEGIN
  FOR deleted IN
    DELETE FROM "websock".pending WHERE topic = topic_key RETURNING mark, keep_messages, keep_ms
  LOOP
    CONTINUE WHEN deleted.mark IS NULL;
    state.keep_messages := greatest(state.keep_messages, deleted.keep_messages);
    state.keep_ms := greatest(state.keep_ms, deleted.keep_ms);
    state.newest_mark_number := state.newest_mark_number + 1;
    INSERT INTO "websock".marks (topic, number, added_at, mark, entry_id)
    VALUES (topic_key, state.newest_mark_number, state.used_at, deleted.mark, state.newest_id)
    ON CONFLICT DO NOTHING;
  END LOOP;
  DELETE FROM "websock".entries WHERE topic = topic_key;
  -- The new chain has no entries, so it starts at its newest id.
  state.oldest_number := state.newest_number + 1;
  PERFORM "websock".reset(state, 0);
END $$;


--
-- Name: enqueue(uuid, bigint, bigint, text, bytea); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.enqueue(topic_key uuid, max_messages bigint, max_ms bigint, new_mark text, new_payload bytea) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
  IF coalesce(max_messages, 0) NOT BETWEEN 1 AND 65536 THEN
    RAISE invalid_parameter_value USING MESSAGE = 'keep_messages must be from 1 to 65536';
  END IF;
  IF coalesce(max_ms, 0) NOT BETWEEN 1 AND 604800000 THEN
    RAISE invalid_parameter_value USING MESSAGE = 'keep_ms must be from 1 to 604800000 (a week)';
  END IF;
  IF length(new_payload) > 1048456 THEN
    RAISE invalid_parameter_value USING MESSAGE = format(
      'the message has %s bytes, and the limit is 1048456: split it, or send an id '
      'that clients look up', length(new_payload)
    );
  END IF;
  INSERT INTO "websock".pending (topic, keep_messages, keep_ms, mark, payload)
  VALUES (topic_key, max_messages, max_ms, new_mark, new_payload);
END $$;


--
-- Name: notify(bytea); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.notify(frames bytea) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  channel_name text := (SELECT channel FROM "websock".engine);
  nonce uuid := gen_random_uuid();
  last_part int := (length(frames) - 1) / 5700;
  data text;
BEGIN
  FOR part IN 0..last_part LOOP
    data := encode(substr(frames, part * 5700 + 1, 5700), 'base64');
    PERFORM pg_notify(channel_name, concat_ws(' ', last_part - part, nonce, data));
  END LOOP;
END $$;


--
-- Name: now_ms(); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.now_ms() RETURNS bigint
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
  RETURN floor(date_part('epoch', clock_timestamp()) * 1000);
END $$;


--
-- Name: number_of(text); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.number_of(entry_id text) RETURNS bigint
    LANGUAGE sql IMMUTABLE STRICT
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
  SELECT coalesce(substring(entry_id FROM '^[0-9]{1,18}')::bigint, 0);
$$;


--
-- Name: open_channel(); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.open_channel() RETURNS text
    LANGUAGE sql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
  INSERT INTO "websock".engine (channel)
  SELECT 'websock_' || replace(gen_random_uuid()::text, '-', '')
  WHERE NOT EXISTS (SELECT FROM "websock".engine)
  ON CONFLICT DO NOTHING;

  SELECT channel FROM "websock".engine;
$$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: topics; Type: TABLE; Schema: websock; Owner: -
--

CREATE TABLE websock.topics (
    topic uuid NOT NULL,
    newest_id text NOT NULL,
    newest_number bigint NOT NULL,
    oldest_number bigint NOT NULL,
    newest_mark_number bigint DEFAULT 0 NOT NULL,
    keep_messages integer DEFAULT 0 NOT NULL,
    keep_ms bigint DEFAULT 0 NOT NULL,
    used_at bigint NOT NULL,
    sweep_at bigint NOT NULL
)
WITH (fillfactor='50');


--
-- Name: open_topic(uuid); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.open_topic(topic_key uuid) RETURNS websock.topics
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  state "websock".topics;
  initial_number bigint;
BEGIN
  PERFORM FROM "websock".engine FOR UPDATE;
  SELECT * INTO state FROM "websock".topics WHERE topic = topic_key;
  -- Never decreases, even if the clock does, so that entries expire in order.
  state.used_at := greatest("websock".now_ms(), state.used_at);
  IF state.topic IS NULL THEN
    -- Numbers start at the time in microseconds, above those of a history that was deleted.
    initial_number := state.used_at * 1000;
    INSERT INTO "websock".topics (topic, newest_id, newest_number, oldest_number, used_at, sweep_at)
    VALUES (
      topic_key, initial_number || '-' || left(gen_random_uuid()::text, 8), initial_number,
      initial_number + 1, state.used_at, state.used_at + 60000
    )
    RETURNING * INTO state;
  END IF;
  RETURN state;
END $$;


--
-- Name: publish(uuid, bytea[]); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.publish(topic_key uuid, payloads bytea[]) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
  IF cardinality(payloads) = 0 THEN
    RETURN;
  END IF;
  PERFORM "websock".notify(
    string_agg(uuid_send(topic_key) || int4send(length(payload)) || payload, '')
  ) FROM unnest(payloads) AS payload;
END $$;


--
-- Name: read(uuid, text, integer, integer, bigint); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.read(topic_key uuid, after_id text, max_entries integer, max_messages integer, max_ms bigint) RETURNS TABLE(newest_id text, id text, previous_id text, age_ms bigint, payload bytea)
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  read_at bigint := "websock".now_ms();
  after_number bigint := "websock".number_of(after_id);
  state "websock".topics;
BEGIN
  -- Most reads need no lock. The others create the topic, keep it alive, or reduce its retention.
  SELECT * INTO state FROM "websock".topics WHERE topic = topic_key;
  IF NOT FOUND OR state.used_at < read_at - 43200000
    OR max_messages < state.keep_messages OR max_ms < state.keep_ms
  THEN
    state := "websock".open_topic(topic_key);
    state.keep_messages := least(state.keep_messages, max_messages);
    state.keep_ms := least(state.keep_ms, max_ms);
    PERFORM "websock".save_topic(state);
  END IF;

  -- One query, so that the newest id and the entries are from the same snapshot.
  RETURN QUERY
  SELECT topics.newest_id, page.id, page.previous_id, greatest(read_at - page.added_at, 0),
    page.payload
  FROM "websock".topics LEFT JOIN LATERAL (
    SELECT entries.*,
      sum(length(entries.payload)) OVER (ORDER BY number) - length(entries.payload) AS bytes_before
    FROM "websock".entries
    WHERE entries.topic = topic_key
      AND number >= topics.oldest_number
      AND number > coalesce(after_number, topics.newest_number - max_entries)
      AND added_at > read_at - topics.keep_ms
    ORDER BY number LIMIT max_entries
  ) AS page ON after_id IS NULL OR page.bytes_before < 1048576
  WHERE topics.topic = topic_key
  ORDER BY page.number;
END $$;


--
-- Name: relay(); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.relay(OUT has_more boolean, OUT min_pause_ms integer) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  started_at bigint := "websock".now_ms();
  numbers bigint[];
  batch record;
  state "websock".topics;
BEGIN
  has_more := false;
  PERFORM FROM "websock".pending ORDER BY number LIMIT 1;
  min_pause_ms := least(10 * ("websock".now_ms() - started_at), 5000);
  IF NOT FOUND THEN
    RETURN;
  END IF;

  PERFORM FROM "websock".engine FOR UPDATE;
  SELECT
    array_agg(number) FILTER (WHERE bytes_before < 1048576),
    count(*) = 500 OR coalesce(max(bytes_before), 0) >= 1048576
  INTO numbers, has_more
  FROM (
    SELECT number, sum(length(payload)) OVER (ORDER BY number) - length(payload) AS bytes_before
    FROM "websock".pending ORDER BY number LIMIT 500
  ) AS oldest;

  FOR batch IN
    WITH taken AS (DELETE FROM "websock".pending WHERE number = ANY (numbers) RETURNING *)
    SELECT topic, max(keep_messages) AS keep_messages, max(keep_ms) AS keep_ms,
      array_agg(mark ORDER BY number) AS marks, array_agg(payload ORDER BY number) AS payloads
    FROM taken GROUP BY topic
  LOOP
    state := "websock".open_topic(batch.topic);
    state.keep_messages := batch.keep_messages;
    state.keep_ms := batch.keep_ms;
    PERFORM "websock".store(state, batch.marks, batch.payloads);
  END LOOP;
END $$;


--
-- Name: reset(websock.topics, bigint); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.reset(state websock.topics, min_number bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  id_suffix text := '-' || left(gen_random_uuid()::text, 8);
  initial_number bigint := greatest(state.used_at * 1000, state.newest_number, min_number) + 1;
  shift bigint := initial_number + 1 - state.oldest_number;
BEGIN
  UPDATE "websock".entries SET
    number = number + shift,
    id = (number + shift) || id_suffix,
    previous_id = (number + shift - 1) || id_suffix
  WHERE topic = state.topic;
  state.oldest_number := state.oldest_number + shift;
  state.newest_number := state.newest_number + shift;
  state.newest_id := state.newest_number || id_suffix;
  PERFORM "websock".save_topic(state);
  PERFORM "websock".publish(
    state.topic, ARRAY[convert_to('0-0 ' || state.newest_id || ' ', 'UTF8')]
  );
END $$;


--
-- Name: reset_if_lost(uuid, text, boolean); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.reset_if_lost(topic_key uuid, issued_id text, keeps_entries boolean) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  issued_number bigint := "websock".number_of(issued_id);
  state "websock".topics := "websock".open_topic(topic_key);
  -- The id that the chain has at that number, or its newest id if it ends before.
  actual_id text := coalesce(
    (
      SELECT previous_id FROM "websock".entries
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
    DELETE FROM "websock".entries WHERE topic = topic_key;
  END IF;
  PERFORM "websock".reset(state, issued_number);
END $$;


--
-- Name: save_topic(websock.topics); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.save_topic(state websock.topics) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  expired_at bigint := "websock".now_ms() - state.keep_ms;
  first_kept bigint := greatest(state.oldest_number, state.newest_number - state.keep_messages + 1);
BEGIN
  first_kept := coalesce(
    (
      SELECT number FROM "websock".entries
      WHERE topic = state.topic AND number >= first_kept AND added_at > expired_at
      ORDER BY number LIMIT 1
    ),
    state.newest_number + 1
  );
  -- The lower bound skips deleted rows that VACUUM has not removed yet.
  DELETE FROM "websock".entries
  WHERE topic = state.topic AND number >= state.oldest_number AND number < first_kept;

  UPDATE "websock".topics SET
    newest_id = state.newest_id,
    newest_number = state.newest_number,
    oldest_number = first_kept,
    newest_mark_number = state.newest_mark_number,
    keep_messages = state.keep_messages,
    keep_ms = state.keep_ms,
    used_at = state.used_at,
    sweep_at = least(sweep_at, state.used_at + 60000)
  WHERE topic = state.topic;
END $$;


--
-- Name: schema_version(); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.schema_version(OUT format integer, OUT revision integer) RETURNS record
    LANGUAGE sql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$ SELECT 1, 1 $$;


--
-- Name: store(websock.topics, text[], bytea[]); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.store(state websock.topics, new_marks text[], payloads bytea[]) RETURNS TABLE(id text, is_new boolean)
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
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
      SELECT entry_id INTO id FROM "websock".marks
      WHERE mark = message.mark
        AND (mark, topic) BETWEEN (message.mark, state.topic) AND (message.mark, state.topic);
    END IF;
    is_new := id IS NULL;
    IF is_new THEN
      state.newest_number := state.newest_number + 1;
      id := state.newest_number || id_suffix;
      INSERT INTO "websock".entries (topic, number, added_at, id, previous_id, payload)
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
      INSERT INTO "websock".marks (topic, number, added_at, mark, entry_id)
      VALUES (state.topic, state.newest_mark_number, state.used_at, message.mark, id);
    END IF;
    RETURN NEXT;
  END LOOP;
  PERFORM "websock".save_topic(state);
  PERFORM "websock".publish(state.topic, publications);
END $$;


--
-- Name: sweep(); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.sweep() RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  started_at bigint := "websock".now_ms();
  state "websock".topics;
BEGIN
  IF NOT EXISTS (SELECT FROM "websock".topics WHERE sweep_at <= started_at) THEN
    RETURN false;
  END IF;
  PERFORM FROM "websock".engine FOR UPDATE;
  LOOP
    SELECT * INTO state FROM "websock".topics WHERE sweep_at <= started_at ORDER BY sweep_at LIMIT 1;
    IF NOT FOUND THEN
      RETURN false;
    END IF;
    PERFORM "websock".sweep_topic(state);
    IF "websock".now_ms() > started_at + 20 THEN
      RETURN true;
    END IF;
  END LOOP;
END $$;


--
-- Name: sweep_marks(websock.topics); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.sweep_marks(state websock.topics) RETURNS bigint
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  started_at bigint := "websock".now_ms();
  last_superseded bigint := state.newest_mark_number - greatest(state.keep_messages, 1000);
  oldest record;
  last_expired bigint;
  next_expiry bigint;
BEGIN
  FOR oldest IN
    SELECT number, added_at + CASE
      WHEN number <= last_superseded THEN 120000
      ELSE greatest(state.keep_ms, 120000)
    END AS expires_at, row_number() OVER (ORDER BY number) AS ordinal
    FROM "websock".marks WHERE topic = state.topic ORDER BY number
  LOOP
    IF oldest.expires_at > started_at OR oldest.ordinal > 5000 THEN
      next_expiry := oldest.expires_at;
      EXIT;
    END IF;
    last_expired := oldest.number;
  END LOOP;
  DELETE FROM "websock".marks WHERE topic = state.topic AND number <= last_expired;
  RETURN next_expiry;
END $$;


--
-- Name: sweep_topic(websock.topics); Type: FUNCTION; Schema: websock; Owner: -
--

CREATE FUNCTION websock.sweep_topic(state websock.topics) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  started_at bigint := "websock".now_ms();
  sender_ms bigint := greatest(state.keep_ms, 120000);
  topic_expiry bigint := state.used_at + greatest(state.keep_ms, 86400000);
  next_expiry bigint := "websock".sweep_marks(state);
BEGIN
  IF next_expiry <= started_at THEN
    -- The topic remains due, so sweep() continues with its other marks.
    RETURN;
  END IF;
  PERFORM "websock".save_topic(state);
  DELETE FROM "websock".senders WHERE topic = state.topic AND used_at + sender_ms <= started_at;
  IF topic_expiry <= started_at THEN
    DELETE FROM "websock".topics WHERE topic = state.topic;
    RETURN;
  END IF;

  next_expiry := least(
    next_expiry,
    topic_expiry,
    (SELECT min(used_at) + sender_ms FROM "websock".senders WHERE topic = state.topic),
    (
      SELECT added_at + state.keep_ms FROM "websock".entries
      WHERE topic = state.topic ORDER BY number LIMIT 1
    )
  );
  UPDATE "websock".topics SET sweep_at = greatest(next_expiry, started_at + 60000)
  WHERE topic = state.topic;
END $$;


--
-- Name: engine; Type: TABLE; Schema: websock; Owner: -
--

CREATE TABLE websock.engine (
    is_only_row boolean DEFAULT true NOT NULL,
    channel text NOT NULL,
    CONSTRAINT engine_is_only_row_check CHECK (is_only_row)
);


--
-- Name: entries; Type: TABLE; Schema: websock; Owner: -
--

CREATE TABLE websock.entries (
    topic uuid NOT NULL,
    number bigint NOT NULL,
    added_at bigint NOT NULL,
    id text NOT NULL,
    previous_id text NOT NULL,
    payload bytea NOT NULL
);


--
-- Name: marks; Type: TABLE; Schema: websock; Owner: -
--

CREATE TABLE websock.marks (
    topic uuid NOT NULL,
    number bigint NOT NULL,
    added_at bigint NOT NULL,
    mark text NOT NULL,
    entry_id text NOT NULL
);


--
-- Name: pending; Type: TABLE; Schema: websock; Owner: -
--

CREATE TABLE websock.pending (
    number bigint NOT NULL,
    topic uuid NOT NULL,
    keep_messages integer NOT NULL,
    keep_ms bigint NOT NULL,
    mark text,
    payload bytea NOT NULL,
    CONSTRAINT pending_keep_messages_check CHECK (((keep_messages >= 1) AND (keep_messages <= 65536))),
    CONSTRAINT pending_keep_ms_check CHECK (((keep_ms >= 1) AND (keep_ms <= 604800000))),
    CONSTRAINT pending_mark_check CHECK ((octet_length(mark) = 22)),
    CONSTRAINT pending_payload_check CHECK ((length(payload) <= 1048456))
)
WITH (vacuum_truncate='false');


--
-- Name: pending_number_seq; Type: SEQUENCE; Schema: websock; Owner: -
--

ALTER TABLE websock.pending ALTER COLUMN number ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME websock.pending_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: senders; Type: TABLE; Schema: websock; Owner: -
--

CREATE TABLE websock.senders (
    topic uuid NOT NULL,
    sender text NOT NULL,
    highest_number bigint NOT NULL,
    used_at bigint NOT NULL,
    entry_ids jsonb NOT NULL
)
WITH (fillfactor='50');


--
-- Data for Name: engine; Type: TABLE DATA; Schema: websock; Owner: -
--

INSERT INTO websock.engine VALUES (true, 'websock_fbd3b4197ea24125a5cbc7c756492429');


--
-- Data for Name: entries; Type: TABLE DATA; Schema: websock; Owner: -
--

INSERT INTO websock.entries VALUES ('b3bb13f2-dbb8-582b-2a25-b2bc579ff4f5', 1798226457167001, 1798226457186, '1798226457167001-ea9dc3d6', '1798226457167000-2f8f99c9', '\x0101000c7335356d424f4d6a68422d37007b226576656e74223a2266726f6d2061206e6f6465222c2274657874223a22c3a9f09f98805c7530303030227d');
INSERT INTO websock.entries VALUES ('b3bb13f2-dbb8-582b-2a25-b2bc579ff4f5', 1798226457167002, 1798226457212, '1798226457167002-86261b2a', '1798226457167001-ea9dc3d6', '\x0101030c7335356d424f4d6a68422d37007b226576656e74223a2276616c756573222c226174223a225c75303030306430222c2264617461223a225c75303030306255696e74384172726179204150383d227d');
INSERT INTO websock.entries VALUES ('b3bb13f2-dbb8-582b-2a25-b2bc579ff4f5', 1798226457167003, 1798226457261, '1798226457167003-1a01bba3', '1798226457167002-86261b2a', '\x0101000373716c007b226576656e74223a2266726f6d20656e636f646542726f616463617374227d');
INSERT INTO websock.entries VALUES ('b3bb13f2-dbb8-582b-2a25-b2bc579ff4f5', 1798226457167004, 1798226457334, '1798226457167004-cec93048', '1798226457167003-1a01bba3', '\x0101000373716c007b226576656e74223a202266726f6d2053514c227d');


--
-- Data for Name: marks; Type: TABLE DATA; Schema: websock; Owner: -
--

INSERT INTO websock.marks VALUES ('b3bb13f2-dbb8-582b-2a25-b2bc579ff4f5', 1, 1798226457186, 'ZqX4IeJNY2Agv-q_hEeAfh', '1798226457167001-ea9dc3d6');
INSERT INTO websock.marks VALUES ('b3bb13f2-dbb8-582b-2a25-b2bc579ff4f5', 2, 1798226457261, 'zNhRhTF0Vc2LiEnB48G3EG', '1798226457167003-1a01bba3');
INSERT INTO websock.marks VALUES ('b3bb13f2-dbb8-582b-2a25-b2bc579ff4f5', 3, 1798226457334, '8omgcGfvqZIngBGaHIG4dC', '1798226457167004-cec93048');


--
-- Data for Name: pending; Type: TABLE DATA; Schema: websock; Owner: -
--

INSERT INTO websock.pending OVERRIDING SYSTEM VALUE VALUES (3, 'b3bb13f2-dbb8-582b-2a25-b2bc579ff4f5', 100, 604800000, '3jGg9rkHp9toWb2HE2Vjnx', '\x0101000373716c007b226576656e74223a2270656e64696e672066726f6d20656e636f646542726f616463617374227d');
INSERT INTO websock.pending OVERRIDING SYSTEM VALUE VALUES (4, 'b3bb13f2-dbb8-582b-2a25-b2bc579ff4f5', 100, 604800000, NULL, '\x0101000373716c007b226576656e74223a202270656e64696e672066726f6d2053514c227d');


--
-- Data for Name: senders; Type: TABLE DATA; Schema: websock; Owner: -
--

INSERT INTO websock.senders VALUES ('b3bb13f2-dbb8-582b-2a25-b2bc579ff4f5', 's55mBOMjhB-7', 2, 1798226457212, '{"2": "1798226457167002-86261b2a"}');


--
-- Data for Name: topics; Type: TABLE DATA; Schema: websock; Owner: -
--

INSERT INTO websock.topics VALUES ('b3bb13f2-dbb8-582b-2a25-b2bc579ff4f5', '1798226457167004-cec93048', 1798226457167004, 1798226457167001, 3, 100, 604800000, 1798226457334, 1798226517167);


--
-- Name: pending_number_seq; Type: SEQUENCE SET; Schema: websock; Owner: -
--

SELECT pg_catalog.setval('websock.pending_number_seq', 4, true);


--
-- Name: engine engine_pkey; Type: CONSTRAINT; Schema: websock; Owner: -
--

ALTER TABLE ONLY websock.engine
    ADD CONSTRAINT engine_pkey PRIMARY KEY (is_only_row);


--
-- Name: entries entries_pkey; Type: CONSTRAINT; Schema: websock; Owner: -
--

ALTER TABLE ONLY websock.entries
    ADD CONSTRAINT entries_pkey PRIMARY KEY (topic, number);


--
-- Name: marks marks_pkey; Type: CONSTRAINT; Schema: websock; Owner: -
--

ALTER TABLE ONLY websock.marks
    ADD CONSTRAINT marks_pkey PRIMARY KEY (mark, topic);


--
-- Name: marks marks_topic_number_key; Type: CONSTRAINT; Schema: websock; Owner: -
--

ALTER TABLE ONLY websock.marks
    ADD CONSTRAINT marks_topic_number_key UNIQUE (topic, number);


--
-- Name: pending pending_pkey; Type: CONSTRAINT; Schema: websock; Owner: -
--

ALTER TABLE ONLY websock.pending
    ADD CONSTRAINT pending_pkey PRIMARY KEY (number);


--
-- Name: senders senders_pkey; Type: CONSTRAINT; Schema: websock; Owner: -
--

ALTER TABLE ONLY websock.senders
    ADD CONSTRAINT senders_pkey PRIMARY KEY (topic, sender);


--
-- Name: topics topics_pkey; Type: CONSTRAINT; Schema: websock; Owner: -
--

ALTER TABLE ONLY websock.topics
    ADD CONSTRAINT topics_pkey PRIMARY KEY (topic);


--
-- Name: topics_sweep_at_idx; Type: INDEX; Schema: websock; Owner: -
--

CREATE INDEX topics_sweep_at_idx ON websock.topics USING btree (sweep_at);


--
-- Name: FUNCTION append(topic_key uuid, sender_name text, max_messages integer, max_ms bigint, messages jsonb); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.append(topic_key uuid, sender_name text, max_messages integer, max_ms bigint, messages jsonb) FROM PUBLIC;


--
-- Name: FUNCTION broadcast(encoded text); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.broadcast(encoded text) FROM PUBLIC;


--
-- Name: FUNCTION broadcast(topic text, message jsonb, keep_messages integer, keep_ms bigint, id text); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.broadcast(topic text, message jsonb, keep_messages integer, keep_ms bigint, id text) FROM PUBLIC;


--
-- Name: FUNCTION clear(topic_key uuid); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.clear(topic_key uuid) FROM PUBLIC;


--
-- Name: FUNCTION enqueue(topic_key uuid, max_messages bigint, max_ms bigint, new_mark text, new_payload bytea); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.enqueue(topic_key uuid, max_messages bigint, max_ms bigint, new_mark text, new_payload bytea) FROM PUBLIC;


--
-- Name: FUNCTION notify(frames bytea); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.notify(frames bytea) FROM PUBLIC;


--
-- Name: FUNCTION now_ms(); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.now_ms() FROM PUBLIC;


--
-- Name: FUNCTION number_of(entry_id text); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.number_of(entry_id text) FROM PUBLIC;


--
-- Name: FUNCTION open_channel(); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.open_channel() FROM PUBLIC;


--
-- Name: FUNCTION open_topic(topic_key uuid); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.open_topic(topic_key uuid) FROM PUBLIC;


--
-- Name: FUNCTION publish(topic_key uuid, payloads bytea[]); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.publish(topic_key uuid, payloads bytea[]) FROM PUBLIC;


--
-- Name: FUNCTION read(topic_key uuid, after_id text, max_entries integer, max_messages integer, max_ms bigint); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.read(topic_key uuid, after_id text, max_entries integer, max_messages integer, max_ms bigint) FROM PUBLIC;


--
-- Name: FUNCTION relay(OUT has_more boolean, OUT min_pause_ms integer); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.relay(OUT has_more boolean, OUT min_pause_ms integer) FROM PUBLIC;


--
-- Name: FUNCTION reset(state websock.topics, min_number bigint); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.reset(state websock.topics, min_number bigint) FROM PUBLIC;


--
-- Name: FUNCTION reset_if_lost(topic_key uuid, issued_id text, keeps_entries boolean); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.reset_if_lost(topic_key uuid, issued_id text, keeps_entries boolean) FROM PUBLIC;


--
-- Name: FUNCTION save_topic(state websock.topics); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.save_topic(state websock.topics) FROM PUBLIC;


--
-- Name: FUNCTION schema_version(OUT format integer, OUT revision integer); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.schema_version(OUT format integer, OUT revision integer) FROM PUBLIC;


--
-- Name: FUNCTION store(state websock.topics, new_marks text[], payloads bytea[]); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.store(state websock.topics, new_marks text[], payloads bytea[]) FROM PUBLIC;


--
-- Name: FUNCTION sweep(); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.sweep() FROM PUBLIC;


--
-- Name: FUNCTION sweep_marks(state websock.topics); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.sweep_marks(state websock.topics) FROM PUBLIC;


--
-- Name: FUNCTION sweep_topic(state websock.topics); Type: ACL; Schema: websock; Owner: -
--

REVOKE ALL ON FUNCTION websock.sweep_topic(state websock.topics) FROM PUBLIC;


--
-- PostgreSQL database dump complete
--


