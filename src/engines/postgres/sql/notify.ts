/** In base64 with its line breaks and header, a part is below NOTIFY's limit of 8,000 bytes. */
const PART_BYTES = 5_700

/** The functions that publish. `../frames.ts` decodes what they send. */
export const NOTIFY_FUNCTIONS = `
-- Returns the name of the notification channel. The row is created here and not with its table,
-- because a schema-only dump does not contain it.
CREATE OR REPLACE FUNCTION @schema@.open_channel() RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  INSERT INTO @schema@.engine (channel)
  SELECT 'websock_' || replace(gen_random_uuid()::text, '-', '')
  WHERE NOT EXISTS (SELECT FROM @schema@.engine)
  ON CONFLICT DO NOTHING;

  SELECT channel FROM @schema@.engine;
$$;

-- Sends frames to all nodes, in parts of the form "<parts that follow> <random> <base64>".
-- PostgreSQL delivers the notifications of a transaction together and in order, but drops those
-- that are equal. The first two fields make each one unique.
CREATE OR REPLACE FUNCTION @schema@.notify(frames bytea) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  channel_name text := (SELECT channel FROM @schema@.engine);
  nonce uuid := gen_random_uuid();
  last_part int := (length(frames) - 1) / ${PART_BYTES};
  data text;
BEGIN
  FOR part IN 0..last_part LOOP
    data := encode(substr(frames, part * ${PART_BYTES} + 1, ${PART_BYTES}), 'base64');
    PERFORM pg_notify(channel_name, concat_ws(' ', last_part - part, nonce, data));
  END LOOP;
END $$;

-- Publishes payloads on one topic. A frame is the topic, the payload's length, and the payload.
CREATE OR REPLACE FUNCTION @schema@.publish(topic_key uuid, payloads bytea[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF cardinality(payloads) = 0 THEN
    RETURN;
  END IF;
  PERFORM @schema@.notify(
    string_agg(uuid_send(topic_key) || int4send(length(payload)) || payload, '')
  ) FROM unnest(payloads) AS payload;
END $$;
`
