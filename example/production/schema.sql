CREATE TABLE lists (
  id integer PRIMARY KEY GENERATED ALWAYS AS IDENTITY,
  name text NOT NULL
);

CREATE TABLE members (
  list_id integer REFERENCES lists,
  user_id text,
  is_owner boolean NOT NULL DEFAULT false,
  PRIMARY KEY (list_id, user_id)
);
CREATE INDEX ON members (user_id);

CREATE TABLE items (
  id integer PRIMARY KEY GENERATED ALWAYS AS IDENTITY,
  list_id integer NOT NULL REFERENCES lists,
  text text NOT NULL
);
CREATE INDEX ON items (list_id);

-- The SQL of `writeOnceSchema()`.
CREATE TABLE IF NOT EXISTS handled_calls (
  owner text,
  path text,
  ref text,
  outcome json,
  written_at timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (owner, path, ref)
);
CREATE INDEX IF NOT EXISTS handled_calls_written_at_idx ON handled_calls (written_at);

CREATE TABLE IF NOT EXISTS latest_writes (
  owner text,
  sender text,
  target text,
  number bigint NOT NULL,
  written_at timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (owner, sender, target)
);
CREATE INDEX IF NOT EXISTS latest_writes_written_at_idx ON latest_writes (written_at);
