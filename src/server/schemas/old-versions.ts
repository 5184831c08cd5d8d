import { isRecord } from '../../wire/objects.ts'
import { isLibrarySchema, someSubschema, type SchemaObject } from './json-schema/subschemas.ts'
import { QUICK, search } from './search.ts'
import { childrenOf, isZodSchema, type ZodSchema } from './zod/zod.ts'

// The versions of schema libraries that would run without limits, or accept invalid messages.

const ZOD_3 = 'it is from zod 3 or `zod/v3`, whose validation has no limits: run ' +
  '`npm install zod@latest`, with `fastify-type-provider-zod@latest` if the app uses it, and ' +
  'import from `zod`'
const EARLY_ZOD_4 = 'it is from zod before 4.7, which can skip async checks: run ' +
  '`npm install zod@latest`. `npm ls zod` shows whether another package has an older copy'
const TYPEBOX_0 = 'it is from TypeBox 0.34 or earlier (`@sinclair/typebox`), whose records ' +
  'accept invalid values: run `npm install typebox@latest`, import from `typebox`, and update ' +
  '`@fastify/type-provider-typebox` if the app uses it'
const EARLY_RECORD = 'it has a `Type.Record` with the key pattern `^.*$`, as in TypeBox before ' +
  '1.4.13, which accepts any value under a key with a line break: run ' +
  '`npm install typebox@latest`, or give the record `additionalProperties: false`'

/** Throws for a schema of such a version. It runs none of the app's functions. */
export function rejectOldVersion (schema: object): void {
  if (isEarlyZod4(schema)) throw new TypeError(EARLY_ZOD_4)
  if (isZod3(schema)) throw new TypeError(ZOD_3)
  if (isLibrarySchema(schema)) return
  if (someSubschema(schema as SchemaObject, isTypeBox0)) throw new TypeError(TYPEBOX_0)
  if (someSubschema(schema as SchemaObject, isEarlyRecord)) throw new TypeError(EARLY_RECORD)
}

/** Throws if a part comes from an older copy of zod, as in a monorepo. It resolves `z.lazy`. */
export function rejectOldZodParts (schema: ZodSchema): void {
  if (search(schema, childrenOf, isEarlyZod4, QUICK) === true) throw new TypeError(EARLY_ZOD_4)
}

export function isEarlyZod4 (schema: object): boolean {
  return isZodSchema(schema) && schema._zod.version.major === 4 && schema._zod.version.minor < 7
}

function isZod3 ({ _def: def }: { readonly _def?: unknown }): boolean {
  return isRecord(def) && String(def.typeName).startsWith('Zod')
}

function isTypeBox0 (schema: SchemaObject): boolean {
  return Symbol.for('TypeBox.Kind') in schema
}

/** A schema of TypeBox 1 does not tell its version, but later ones have another pattern. */
function isEarlyRecord (schema: SchemaObject): boolean {
  const { '~kind': kind, patternProperties: patterns, additionalProperties } = schema
  return kind === 'Record' && isRecord(patterns) && '^.*$' in patterns &&
    additionalProperties !== false
}
