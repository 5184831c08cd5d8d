import { writeLog, type LogTarget } from '../../log.ts'
import { findBareShape } from '../../schemas/bare-shape.ts'
import type { MessageCompilers } from '../../schemas/compilers.ts'
import { someSubschema, toObject } from '../../schemas/json-schema/subschemas.ts'
import { isJsonSchema, validatorIgnoresShape } from '../../schemas/schema-library.ts'
import type { RouteSchemas } from './route-schemas.ts'

/** What the warning needs of a mounted route. */
interface Route {
  readonly name: string
  readonly instance: { readonly log: LogTarget }
  readonly declared: { readonly url: string }
  readonly options: { readonly codec?: unknown }
}

const MESSAGE_SCHEMAS = ['receive', 'answer', 'info', 'send'] as const

const REMEDY = 'If its keys are fields, wrap it in `Type.Object(…)` or `z.object(…)`. ' +
  'If they are kinds of message, write a union whose members each require a literal field, such ' +
  'as `event`. If they are status codes, use the schema without its code'

/**
 * Warns at startup of a plain object of schemas in place of a message schema: a forgotten
 * `Type.Object`, or schemas listed by kind or by status code.
 *
 * It is no mistake if the app's own compiler accepts such an object, as one for Joi may.
 */
export function warnOfBareShapes (
  route: Route, schemas: RouteSchemas, compilers: MessageCompilers
): void {
  for (const key of MESSAGE_SCHEMAS) {
    const schema = schemas[key]
    if (schema === undefined || !isJsonSchema(schema)) continue
    const shape = findBareShape(schema, (found) => mayGroupDefinitions(found, schema))
    if (shape === undefined) continue

    const isIgnored = key === 'send'
      ? usesDefaultSerializer(schema, route, compilers)
      : compilers.isJsonSchema(schema) && validatorIgnoresShape(shape, compilers)
    if (!isIgnored) continue

    const keys = Object.keys(shape).join(', ')
    const text = `the \`${key}\` schema of ${route.name} validates and strips nothing in ` +
      `\`{ ${keys} }\`, which is a plain object of schemas, and not a schema itself. ${REMEDY}`
    writeLog(() => route.instance.log, 'warn', { route: route.declared.url, schema: key }, text)
  }
}

/** True for an entry of `definitions` or `$defs`, such as `user` in `#/definitions/user/name`. */
function mayGroupDefinitions (shape: object, root: object): boolean {
  return someSubschema(toObject(root), ({ $defs, definitions }) =>
    [$defs, definitions].some((entries) => Object.values(toObject(entries)).includes(shape)))
}

/** Fastify's default serializer takes a plain object of schemas for a schema of any value. */
function usesDefaultSerializer (
  send: object, { options }: Route, compilers: MessageCompilers
): boolean {
  const isStrippedByValidator = options.codec !== undefined && !compilers.isJsonSchema(send)
  return !isStrippedByValidator && !compilers.hasCustomSerializer
}
