import type { FastifyInstance } from 'fastify'
import type { Bundle } from '../../schemas/json-schema/bundle.ts'
import type { CompilerOptions } from './compiler-options.ts'
import { createSerializerFactory } from './default-compilers.ts'

const BUNDLE_ID = 'websock-message'

/**
 * Compiles Fastify's serializer for a bundle, which it gets as a shared schema of definitions only.
 *
 * To select the member of a union, the serializer has Ajv compile that member, and also the
 * outermost schema around it. In a bundle that would be every part of the message, including those
 * that only the serializer accepts, such as `nullable` beside a `$ref`.
 */
export function compileBundleSerializer (
  { definitions, ...root }: Bundle, instance: FastifyInstance, options: CompilerOptions
): (message: unknown) => string {
  const bundle = { $id: BUNDLE_ID, definitions: { ...definitions, root } }
  const shared = { ...instance.getSchemas(), [BUNDLE_ID]: bundle }
  const compile = createSerializerFactory()(shared, options.serializer ?? {})
  return compile({ schema: { $ref: `${BUNDLE_ID}#/definitions/root` } } as never)
}
