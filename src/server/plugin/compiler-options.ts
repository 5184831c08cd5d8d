import { randomUUID } from 'node:crypto'
import type { FastifyInstance } from 'fastify'
import type { Ajv } from './app-keywords.ts'

/** Fastify's `ajv` option. */
export interface AjvOptions {
  readonly customOptions?: { readonly formats?: object }
  readonly onCreate?: (ajv: Ajv) => void
}

/**
 * Finds the options that the app has given to Fastify's default compilers. They are known by the
 * time `onReady` runs.
 *
 * Fastify passes them only to the factories of a schema controller, and only when a route needs a
 * compiler. So this class declares such a route in a child context: hidden, with a method and a
 * path that no client uses. The app's `onRoute` hooks see that route.
 *
 * Fastify also stores the options under a private symbol. But if a release renamed that symbol, the
 * messages that a route accepts would silently change.
 */
export class CompilerOptions {
  /** Fastify's `ajv` option. */
  ajv: AjvOptions | undefined
  /** Fastify's `serializerOpts` option. */
  serializer: object | undefined
  /** The validator compilers that the app has set with `setValidatorCompiler`. */
  readonly customValidators = new WeakSet<object>()
  readonly #inspected = new WeakSet<FastifyInstance>()
  #hasAjvProbe = false
  #hasSerializerProbe = false

  /**
   * Call it for every context that has a route with message schemas. A context with its own
   * compilers, for example those of zod, does not reveal the options of the default ones.
   */
  inspect (instance: FastifyInstance): void {
    if (this.#inspected.has(instance)) return
    this.#inspected.add(instance)
    void instance.register(async (child) => { this.#probe(child) })
  }

  #probe (child: FastifyInstance): void {
    // Fastify creates its default compilers later, so any that exist now were set by the app.
    const { validatorCompiler, serializerCompiler } = child as Partial<FastifyInstance>
    if (validatorCompiler !== undefined) this.customValidators.add(validatorCompiler)
    const readsAjv = !this.#hasAjvProbe && validatorCompiler === undefined
    const readsSerializer = !this.#hasSerializerProbe && serializerCompiler === undefined
    if (!readsAjv && !readsSerializer) return
    this.#hasAjvProbe ||= readsAjv
    this.#hasSerializerProbe ||= readsSerializer

    child.setSchemaController({
      compilersFactory: {
        buildValidator: (_schemas: unknown, options: object) => {
          this.ajv = options
          return () => () => true
        },
        buildSerializer: (_schemas: unknown, options: object) => {
          this.serializer = options
          return () => () => ''
        }
      } as never
    })
    child.route({
      method: 'TRACE',
      url: `/${randomUUID()}`,
      schema: {
        hide: true,
        ...readsAjv && { querystring: {} },
        ...readsSerializer && { response: { 200: {} } }
      } as object,
      handler: (_request, reply) => { reply.callNotFound() }
    })
  }
}
