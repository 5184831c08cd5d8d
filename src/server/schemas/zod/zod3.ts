import { isObject } from '../../../wire/objects.ts'
import { search } from '../search.ts'
import { Budget } from '../limits/budget.ts'
import type { Result, Source, Validate } from '../standard-schema.ts'
import { guardCallback, replaceFunction, runParse } from '../callbacks.ts'
import { meter, parseMetered, type Parser } from './zod3-meter.ts'

interface Zod3Schema extends Parser {
  readonly _def: Parser['_def'] & {
    readonly effect?: { readonly type: 'refinement' | 'transform' | 'preprocess' }
    /** The target of `z.lazy`, which zod does not cache. */
    readonly getter?: () => Zod3Schema
  }
}

const guarded = new WeakSet<Zod3Schema>()

export function isZod3Schema (value: unknown): value is Zod3Schema {
  return isObject(value) && isObject(value._def) && 'typeName' in value._def
}

/** Builds the function that parses synchronously, and throws if a callback returns a promise. */
export function buildZod3Validate (schema: Zod3Schema, source: Source): Validate {
  guardSchema(schema)
  const parse = (value: unknown): Result =>
    parseMetered(schema, value, source === 'app' ? undefined : new Budget(value))
  return (value) => runParse(false, parse, value, undefined)
}

export function hasZod3Transform (root: Zod3Schema): boolean {
  const resolveChildren = (schema: Zod3Schema): Zod3Schema[] =>
    schema._def.getter === undefined ? childrenOf(schema) : [schema._def.getter()]
  const isTransform = ({ _def: { effect } }: Zod3Schema): boolean =>
    effect !== undefined && effect.type !== 'refinement'
  return search(root, resolveChildren, isTransform) === true
}

function guardSchema (schema: Zod3Schema): Zod3Schema {
  if (guarded.has(schema)) return schema
  guarded.add(schema)
  const { _def: def } = schema
  meter(schema)
  if (def.effect !== undefined) {
    guardCallback(def.effect, 'refinement')
    guardCallback(def.effect, 'transform')
  }
  replaceFunction<() => Zod3Schema>(def, 'getter', (getter) => () => guardSchema(getter()))
  // When zod first parses an object, because the getter of a field may create schemas without end.
  if (def.shape === undefined) childrenOf(schema).forEach(guardSchema)
  else guardFieldsOnFirstParse(schema)
  return schema
}

function guardFieldsOnFirstParse (object: Zod3Schema): void {
  replaceFunction<(input: unknown) => unknown>(object, '_parse', (parse) => (input) => {
    childrenOf(object).forEach(guardSchema)
    Reflect.set(object, '_parse', parse)
    return parse.call(object, input)
  })
}

/** The schemas directly inside a schema, except for the target of a `z.lazy`. */
function childrenOf ({ _def: def }: Zod3Schema): Zod3Schema[] {
  const children: unknown[] = [...Object.values(def), ...Object.values(def.shape?.() ?? {})]
  return children.flat().filter(isZod3Schema)
}
