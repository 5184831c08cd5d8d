import type { FastifyInstance, RouteOptions } from 'fastify'
import { FST_WEBSOCK_INVALID_SCHEMA } from '../../errors.ts'
import { buildCallCheck } from '../../schemas/check.ts'
import type { MessageCompilers, ValidateFunction } from '../../schemas/compilers.ts'
import { alwaysCrashes, isJsonSchema, OTHER_LIBRARY } from '../../schemas/schema-library.ts'
import { probeUrlOf } from './schema-compilers.ts'

/**
 * Throws FST_WEBSOCK_INVALID_SCHEMA if a JSON Schema of the upgrade request meets a compiler like
 * zod's, which accepts it and then throws for each request.
 */
export function checkRequestSchemas (
  name: string, instance: FastifyInstance, route: RouteOptions, compilers: MessageCompilers
): void {
  const compiler = route.validatorCompiler ?? instance.validatorCompiler
  for (const httpPart of ['params', 'querystring', 'headers'] as const) {
    const schema = route.schema?.[httpPart] as object | undefined
    if (schema === undefined || !isJsonSchema(schema) || compilers.isJsonSchema(schema)) continue
    const crashes = (each: object, url: string): boolean => {
      // As Fastify calls it, because a compiler may use another library for each part.
      const validator = (): ValidateFunction =>
        compiler?.({ schema: each, method: 'GET', url, httpPart }) as ValidateFunction
      return alwaysCrashes(buildCallCheck(each, { ...compilers, validator }))
    }
    // A working validator may throw one error for all invalid data, but not for a valid `{}` too.
    if (!crashes(schema, route.url) || !crashes({ type: 'object' }, probeUrlOf(route))) continue
    const why = `it is a JSON Schema, but the route's validator compiler ${OTHER_LIBRARY}`
    const invalid = new FST_WEBSOCK_INVALID_SCHEMA(name, httpPart, why)
    invalid.message = invalid.message.replace('`schema.websocket.', '`schema.')
    throw invalid
  }
}
