import type { FastifyInstance, FastifySchemaCompiler } from 'fastify'
import type { ValidateFunction } from '../../schemas/compilers.ts'
import type { SchemaObject } from '../../schemas/json-schema/subschemas.ts'
import { addLimits } from './ajv-limits.ts'
import { AppKeywords, type Ajv } from './app-keywords.ts'
import type { AjvOptions, CompilerOptions } from './compiler-options.ts'
import { speedUpDateTime } from './date-time-format.ts'
import { createAjvPool, type AjvPool } from './default-compilers.ts'

export type ValidatorCompiler = FastifySchemaCompiler<object>

/** One pool per app. It returns the same Ajv for contexts that have the same shared schemas. */
const pools = new WeakMap<CompilerOptions, AjvPool>()
const strictCompilers = new WeakMap<FastifyInstance, ValidatorCompiler>()
const memberCompilers = new WeakMap<CompilerOptions, ValidatorCompiler>()
const delegatingCompilers = {
  messages: new WeakMap<FastifyInstance, ValidatorCompiler>(),
  probes: new WeakMap<FastifyInstance, ValidatorCompiler>()
}

/** Fastify's default validator compiler, but without coercion, defaults and property removal. */
export function getStrictCompiler (
  instance: FastifyInstance, options: CompilerOptions
): ValidatorCompiler {
  const pool = pools.getOrInsertComputed(options, () => createAjvPool())
  return strictCompilers.getOrInsertComputed(instance, () =>
    createCompiler(pool, instance, options.ajv))
}

/** Validates as Fastify's serializer does, which knows none of the app's formats and keywords. */
export function getMemberCompiler (options: CompilerOptions): ValidatorCompiler {
  return memberCompilers.getOrInsertComputed(options, () => createAjvPool()({}, {
    customOptions: { coerceTypes: false, strict: false, validateSchema: false, logger: false },
    onCreate: speedUpDateTime
  }) as unknown as ValidatorCompiler)
}

/**
 * A strict compiler that uses the formats and custom keywords of the app's own compiler.
 * A context has one for each purpose, which keeps the `compileWithApp` of its first call.
 */
export function getDelegatingCompiler (
  instance: FastifyInstance,
  purpose: keyof typeof delegatingCompilers,
  compileWithApp: (schema: object) => ValidateFunction
): ValidatorCompiler {
  const known = delegatingCompilers[purpose].get(instance)
  if (known !== undefined) return known
  let keywords: AppKeywords | undefined
  const compile = createCompiler(createAjvPool(), instance, {
    onCreate (ajv) { keywords = new AppKeywords(ajv, compileWithApp) }
  })
  for (const shared of Object.values(instance.getSchemas())) {
    keywords?.addKeywordsOf(shared as SchemaObject)
  }
  const compiler: ValidatorCompiler = (route) => {
    keywords?.addKeywordsOf(route.schema as SchemaObject)
    return compile(route)
  }
  delegatingCompilers[purpose].set(instance, compiler)
  return compiler
}

function createCompiler (
  pool: AjvPool, instance: FastifyInstance, options: AjvOptions = {}
): ValidatorCompiler {
  const { customOptions, onCreate, ...others } = options
  const { log } = instance
  // Without a logger, Ajv writes to the console.
  const logger = { log: log.info.bind(log), warn: log.warn.bind(log), error: log.error.bind(log) }
  return pool(instance.getSchemas() as never, {
    ...others,
    onCreate: (ajv: Ajv) => {
      // A plugin may have installed other formats in place of the default ones.
      if ((options.plugins ?? []).length === 0) speedUpDateTime(ajv)
      // By now ajv-formats has replaced the app's formats of the same name.
      for (const [name, format] of Object.entries(customOptions?.formats ?? {})) {
        ajv.addFormat(name, format)
      }
      addLimits(ajv)
      onCreate?.(ajv)
    },
    customOptions: {
      logger,
      ...customOptions,
      coerceTypes: false,
      useDefaults: false,
      removeAdditional: false
    }
  } as never) as unknown as ValidatorCompiler
}
