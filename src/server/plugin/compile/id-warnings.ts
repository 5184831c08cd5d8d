import type { FastifyInstance } from 'fastify'
import { writeLog } from '../../log.ts'
import type { MessageCompilers } from '../../schemas/compilers.ts'
import { findDuplicateIds } from '../../schemas/json-schema/duplicate-ids.ts'
import { hasId } from '../../schemas/json-schema/references.ts'
import { someSubschema, type SchemaObject } from '../../schemas/json-schema/subschemas.ts'
import { isJsonSchema } from '../../schemas/schema-library.ts'

/** The ids that have caused a warning, by `initialConfig`, which identifies an app. */
const reportedByApp = new WeakMap<object, Set<string>>()

/**
 * Warns once of each ambiguous `$id` in the schemas of a route, or of a procedure of
 * `createCaller`. An id that several of them share is reported for the first.
 */
export function warnOfDuplicateIds (
  instance: FastifyInstance,
  owner: { readonly route: string } | { readonly procedure: string },
  schemas: ReadonlyArray<object | undefined>,
  compilers: MessageCompilers
): void {
  const reported = reportedByApp.get(instance.initialConfig) ?? new Set()
  reportedByApp.set(instance.initialConfig, reported)
  const ids = new Set<string>()
  for (const schema of new Set(schemas)) {
    if (schema === undefined || !isJsonSchema(schema)) continue
    // Most schemas have neither, and locating them would delay startup.
    if (!someSubschema(schema as SchemaObject, hasIdOrReference)) continue
    for (const id of findDuplicateIds(compilers.locate(schema))) ids.add(id)
  }
  const name = 'route' in owner ? owner.route : owner.procedure
  for (const id of ids) {
    if (reported.has(id)) continue
    reported.add(id)
    const text = 'two different schemas have the same `$id`, so one can stand for both: invalid ' +
      `messages can pass, and fields can leak. In the schemas of ${name}, give each schema with ` +
      `the id ${JSON.stringify(id)} its own id`
    writeLog(() => instance.log, 'warn', { ...owner, id }, text)
  }
}

function hasIdOrReference (schema: SchemaObject): boolean {
  return hasId(schema) || '$ref' in schema
}
