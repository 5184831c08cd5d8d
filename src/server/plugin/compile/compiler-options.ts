import type { FastifyInstance } from 'fastify'
import type { Ajv } from './app-keywords.ts'
import { readServerOptions } from '../workarounds/servers.ts'

/** Fastify's `ajv` option. */
export interface AjvOptions {
  readonly customOptions?: { readonly formats?: object, readonly coerceTypes?: unknown }
  readonly plugins?: readonly unknown[]
  readonly onCreate?: (ajv: Ajv) => void
}

/**
 * Finds the options that the app has given to Fastify's default compilers, and the compilers that
 * it has set itself. They are known by the time `onReady` runs.
 */
export class CompilerOptions {
  /** Fastify's `ajv` option. */
  ajv: AjvOptions | undefined
  /** Fastify's `serializerOpts` option. */
  serializer: object | undefined
  /** The validator compilers that the app has set with `setValidatorCompiler`. */
  readonly customValidators = new WeakSet<object>()
  /** The serializer compilers that the app has set with `setSerializerCompiler`. */
  readonly customSerializers = new WeakSet<object>()
  /** Whether Fastify's `schemaController` option creates the serializer compilers. */
  hasSerializerFactory = false
  readonly #inspected = new WeakSet<FastifyInstance>()

  /**
   * Call it for every context that has a route with message schemas. The options apply only if one
   * of those contexts uses the default compilers.
   */
  inspect (instance: FastifyInstance): void {
    if (this.#inspected.has(instance)) return
    this.#inspected.add(instance)
    // A child is loaded later, so it sees a compiler that is set after the route was declared.
    void instance.register(async (child) => { this.#read(child) })
  }

  #read (child: FastifyInstance): void {
    const options = readServerOptions(child)
    // Fastify creates its default compilers later, so any that exist now were set by the app.
    const { validatorCompiler, serializerCompiler } = child as Partial<FastifyInstance>
    if (validatorCompiler === undefined) this.ajv = options?.ajv as AjvOptions | undefined
    else this.customValidators.add(validatorCompiler)
    if (serializerCompiler === undefined) this.serializer = options?.serializerOpts
    else this.customSerializers.add(serializerCompiler)
    this.hasSerializerFactory =
      options?.schemaController?.compilersFactory?.buildSerializer !== undefined
  }
}
