import { resolveOptions, type OptionTable, type Rule } from '../../server/options/check.ts'
import { HISTORY_FUNCTIONS } from './sql/history.ts'
import { NOTIFY_FUNCTIONS } from './sql/notify.ts'
import { OUTBOX_FUNCTIONS } from './sql/outbox.ts'
import { RETENTION_FUNCTIONS } from './sql/retention.ts'
import { TABLES } from './sql/tables.ts'

/** The version of the tables and of the functions' signatures. */
export const FORMAT = 1
/** The version of the functions' bodies. Increment it with every change to them. */
const REVISION = 2

/** Options of `postgresSchema`. */
export interface PostgresSchemaOptions {
  /**
   * The PostgreSQL schema for the engine's tables and functions, which must contain nothing else.
   * Apps with different schemas share no messages. 1 to 63 lowercase letters, digits and `_`.
   *
   * @default 'websock'
   */
  readonly schema?: string
}

const SCHEMA_NAME: Rule = {
  expected: '1 to 63 lowercase letters, digits and `_`, not starting with a digit or `pg_`',
  validate: (value) => typeof value === 'string' && /^(?!pg_)[a-z_][a-z\d_]{0,62}$/.test(value)
}

export const SCHEMA_OPTIONS = {
  schema: [SCHEMA_NAME, 'websock']
} as const satisfies OptionTable<PostgresSchemaOptions>

const FUNCTIONS = `
-- A function and not a row, so that a schema-only dump contains the version.
CREATE OR REPLACE FUNCTION @schema@.schema_version(OUT format int, OUT revision int)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$ SELECT ${FORMAT}, ${REVISION} $$;
${NOTIFY_FUNCTIONS}${RETENTION_FUNCTIONS}${HISTORY_FUNCTIONS}${OUTBOX_FUNCTIONS}`

/** The names of the functions of this revision. */
export const FUNCTION_NAMES = FUNCTIONS.match(/(?<=FUNCTION @schema@\.)\w+/g) as readonly string[]

/**
 * One statement, so that it is atomic, and works with drivers that prepare every statement. It must
 * contain no question mark, because Knex replaces each one with a parameter.
 */
const INSTALL = `-- The schema of fastify-websock/postgres: format ${FORMAT}, revision ${REVISION}.
DO $install$
DECLARE
  namespace oid;
  installed record;
  earlier_functions oid[];
  added_function regprocedure;
  engine_role regrole;
BEGIN
-- An up-to-date schema needs no lock, which a migration would hold until it commits.
IF to_regprocedure('@schema@.schema_version()') IS NOT NULL THEN
  SELECT * INTO installed FROM @schema@.schema_version();
  IF installed.format = ${FORMAT} AND installed.revision >= ${REVISION} THEN
    RETURN;
  END IF;
END IF;

-- Nodes that start together install one after the other.
PERFORM pg_advisory_xact_lock(hashtext('fastify-websock @schema@'));
SELECT oid INTO namespace FROM pg_namespace WHERE '"' || nspname || '"' = '@schema@';

IF EXISTS (SELECT FROM pg_proc WHERE pronamespace = namespace AND proname = 'schema_version') THEN
  SELECT * INTO installed FROM @schema@.schema_version();
  IF installed.format > ${FORMAT} THEN
    RAISE 'the schema @schema@ has format %, and this fastify-websock supports format ${FORMAT}: '
      'upgrade fastify-websock, or use another schema', installed.format;
  END IF;
  IF installed.revision >= ${REVISION} THEN
    RETURN;
  END IF;
ELSIF EXISTS (SELECT FROM pg_class WHERE relnamespace = namespace)
  OR EXISTS (SELECT FROM pg_proc WHERE pronamespace = namespace)
THEN
  RAISE 'the schema @schema@ contains other tables or functions: give fastify-websock its own, '
    'with the option "schema"';
ELSE
  -- IF NOT EXISTS would require the CREATE privilege on the database even if the schema exists.
  IF namespace IS NULL THEN
    CREATE SCHEMA @schema@;
  END IF;
${TABLES}
END IF;

earlier_functions := ARRAY(SELECT oid FROM pg_proc WHERE pronamespace = namespace);
${FUNCTIONS}
-- Replaced functions keep their grants. Added ones are for the roles that run an engine.
FOR added_function IN
  SELECT oid FROM pg_proc
  WHERE pronamespace = '@schema@'::regnamespace AND oid <> ALL (earlier_functions)
LOOP
  EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', added_function);
  FOR engine_role IN
    SELECT grantee FROM pg_proc, aclexplode(proacl)
    -- The grantee 0 is PUBLIC.
    WHERE oid = '@schema@.relay()'::regprocedure AND grantee <> 0
  LOOP
    EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', added_function, engine_role);
  END LOOP;
END LOOP;
END $install$;
`

/** Returns the SQL that installs or upgrades the schema. `postgresSchema` documents it. */
export function buildSchemaSql (options: PostgresSchemaOptions): string {
  const { schema } = resolveOptions(options, SCHEMA_OPTIONS, 'of postgresSchema')
  return INSTALL.replaceAll('@schema@', quoteIdentifier(schema))
}

export function quoteIdentifier (name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}
