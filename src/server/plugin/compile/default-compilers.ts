import { createRequire } from 'node:module'
import type AjvCompiler from '@fastify/ajv-compiler'
import type SerializerCompiler from '@fastify/fast-json-stringify-compiler'

/*
 * Fastify's default compilers have over 100 modules, and Fastify does not load them for an app with
 * a `compilersFactory`. They are loaded here when a schema needs them. That happens at startup,
 * except for the few checks and serializers that are themselves compiled on first use.
 */

// The build removes this line, so that an app's bundler follows the calls.
const require = createRequire(import.meta.url)

export type AjvPool = ReturnType<typeof AjvCompiler>

export function createAjvPool (): AjvPool {
  return (require('@fastify/ajv-compiler') as typeof AjvCompiler)()
}

export function createSerializerFactory (): ReturnType<typeof SerializerCompiler> {
  return (require('@fastify/fast-json-stringify-compiler') as typeof SerializerCompiler)()
}

/** Only its name identifies a compiler of Fastify. This is a method's, which a minifier keeps. */
export function isDefaultValidator ({ name }: { readonly name: string }): boolean {
  return name === 'bound buildValidatorFunction'
}

/** A minifier renames this function, so its name is also compared with that of a new compiler. */
export function isDefaultSerializer ({ name }: { readonly name: string }): boolean {
  if (name === 'bound responseSchemaCompiler') return true
  return name.startsWith('bound ') && name === createSerializerFactory()({}, {}).name
}
