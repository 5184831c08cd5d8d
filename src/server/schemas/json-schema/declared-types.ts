import { isRecord } from '../../../wire/objects.ts'
import {
  copyChildren, forEachChild, fromFluent, isLibrarySchema, type SchemaObject
} from './subschemas.ts'

/*
 * Fastify's serializer writes an inferred `type` into each schema that lacks one. A validator
 * infers nothing, so only the types that the app has declared show whether two copies differ.
 */

const hadType = new WeakMap<SchemaObject, boolean>()

/** Notes which parts of a schema have a `type`. Call it before any compiler gets the schema. */
export function noteDeclaredTypes (given: unknown): void {
  if (!isRecord(given) || isLibrarySchema(given)) return
  const schema = fromFluent(given) as SchemaObject
  if (hadType.has(schema)) return
  hadType.set(schema, schema.type !== undefined)
  forEachChild(schema, noteDeclaredTypes)
}

/** True if a part of `schema` declares a `type`, and the same part of its copy does not. */
export function losesType (schema: unknown, copy: unknown): boolean {
  if (!isRecord(schema) || !isRecord(copy)) return false
  if (declaresType(schema) && !declaresType(copy)) return true
  const copies = childrenByPath(copy)
  return [...childrenByPath(schema)].some(([path, child]) => losesType(child, copies.get(path)))
}

function childrenByPath (schema: SchemaObject): Map<string, unknown> {
  const children = new Map<string, unknown>()
  for (const [keyword, value] of Object.entries(schema)) {
    copyChildren(keyword, value, (child, key = '') => children.set(`${keyword}/${key}`, child))
  }
  return children
}

function declaresType (schema: SchemaObject): boolean {
  return hadType.get(schema) ?? schema.type !== undefined
}
