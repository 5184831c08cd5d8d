import type { FastifyInstance } from 'fastify'
import { FST_WEBSOCK_INVALID_SCHEMA } from '../../errors.ts'
import type { Declared } from '../../procedures/define.ts'
import {
  describeBareShape, findBareShapes, isBareShape, serializerIgnores, validatorIgnores
} from '../../schemas/bare-shape.ts'
import type { MessageCompilers } from '../../schemas/compilers.ts'
import { noteDeclaredTypes } from '../../schemas/json-schema/declared-types.ts'
import { findDuplicateIds } from '../../schemas/json-schema/duplicate-ids.ts'
import {
  hasVisibleStandard, isLibrarySchema, someSubschema, type SchemaObject
} from '../../schemas/json-schema/subschemas.ts'
import { checkSerializer, checkValidator, isJsonSchema } from '../../schemas/schema-library.ts'
import { nameProcedureSchema } from './route-procedures.ts'
import { compileSchema, SCHEMA_KEYS, type RouteSchemas } from './route-schemas.ts'

/*
 * Rejects the JSON Schemas that compile, but do not validate or strip what they appear to. These
 * checks must follow the compilation, because a compiler may cache its first result.
 */

type Ignores = (shape: object, compilers: MessageCompilers) => boolean

const MIXED_WITH_STANDARD = 'it mixes JSON Schema with a Standard Schema, whose `validate` would ' +
  'never run, so it could let any field pass. Write all of it in one of the two forms'

/** Records what the checks need to know of these schemas, before any compiler edits them. */
export function noteSchemas (
  instance: FastifyInstance, messages: object | undefined, procedures: Iterable<Declared>
): void {
  const own = [...procedures].flatMap(listSchemas).map(([, schema]) => schema)
  for (const schemas of [instance.getSchemas(), messages ?? {}, own]) {
    Object.values(schemas).forEach(noteDeclaredTypes)
  }
}

/** Throws FST_WEBSOCK_INVALID_SCHEMA for an ineffective schema in `schema.websocket`. */
export function checkMessageSchemas (
  route: string, schemas: RouteSchemas, compilers: MessageCompilers, hasCodec: boolean
): void {
  for (const key of SCHEMA_KEYS) {
    const schema = schemas[key]
    if (schema === undefined) continue
    // With a codec, a validator that is not for JSON Schema also strips.
    const isSerialized = key === 'send' && (!hasCodec || compilers.isJsonSchema(schema))
    if (isBareShape(schema) && !compilers.isJsonSchema(schema)) {
      // A compiler for zod or valibot accepts it, and then fails for each message.
      const check = isSerialized ? checkSerializer : checkValidator
      compileSchema(route, key, schema, () => check(schema, compilers))
    }
    const mistake = findMistake(schema, isSerialized ? serializerIgnores : isUnchecked, compilers)
    if (mistake !== undefined) throw new FST_WEBSOCK_INVALID_SCHEMA(route, key, mistake)
  }
}

/** Throws FST_WEBSOCK_INVALID_SCHEMA for an ineffective schema of a procedure. */
export function checkProcedureSchemas (
  route: string, path: string, declared: Declared, compilers: MessageCompilers
): void {
  for (const [part, schema] of listSchemas(declared)) {
    if (schema === undefined) continue
    const mistake =
      findMistake(schema, part === 'input' ? isUnchecked : serializerIgnores, compilers)
    if (mistake === undefined) continue
    throw nameProcedureSchema(new FST_WEBSOCK_INVALID_SCHEMA(route, `${path}.${part}`, mistake))
  }
}

function listSchemas (
  { input, output, message, errors }: Declared
): Array<readonly [part: string, schema: object | undefined]> {
  const ofErrors = Object.entries(errors).map(([code, data]) => [`errors.${code}`, data] as const)
  return [...Object.entries({ input, output, message }), ...ofErrors]
}

function isUnchecked (shape: object, compilers: MessageCompilers): boolean {
  return compilers.isJsonSchema(shape) && validatorIgnores(shape, compilers)
}

/** Returns a description of the mistake and its remedy, or undefined. */
function findMistake (
  schema: object, ignores: Ignores, compilers: MessageCompilers
): string | undefined {
  if (!isJsonSchema(schema)) return undefined
  const located = compilers.locate(schema)
  const ids = new Set(findDuplicateIds(located))
  if (ids.size > 0) {
    const names = [...ids].map((id) => JSON.stringify(id)).join(', ')
    return `two different schemas have the same \`$id\` (${names}), so one could stand for both. ` +
      'Give each its own id. A spread or `.extend()` copies the id of its base'
  }
  const shape = findBareShapes(located).find((found) => ignores(found, compilers))
  if (shape !== undefined) return describeBareShape(shape)
  // The app's own validator may understand such a mixture.
  const mayBeUnderstood = ignores === isUnchecked && compilers.hasCustomValidator
  const isMixed = !mayBeUnderstood && compilers.isJsonSchema(schema) &&
    someSubschema(located.schema, isStandardSchema)
  return isMixed ? MIXED_WITH_STANDARD : undefined
}

function isStandardSchema (schema: SchemaObject): boolean {
  return hasVisibleStandard(schema) || ('~standard' in schema && isLibrarySchema(schema))
}
