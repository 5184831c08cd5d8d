import { isRecord } from '../../wire/objects.ts'
import { isPlainObject } from '../foreign-value.ts'
import { forEachChild, hasSubschemas, isLibrarySchema } from './json-schema/subschemas.ts'

/** Completes "it is …". */
export const BARE_SHAPE = 'a plain object of schemas, and not a schema itself: wrap it in ' +
  '`Type.Object(…)`, `z.object(…)` or `v.object(…)`'

/** The keywords of JSON Schema whose value is data, which may resemble a schema. */
const DATA_KEYWORDS = ['const', 'default', 'example', 'examples']

/** True for `{ name: Type.String() }`. As a JSON Schema, it has no keyword and allows anything. */
export function isBareShape (value: unknown, parents: readonly unknown[] = []): boolean {
  if (!isPlainObject(value) || parents.includes(value) || isSchema(value)) return false
  return Object.entries(value).some(isField) && Object.values(value)
    .every((child) => isSchema(child) || isBareShape(child, [...parents, value]))
}

/** A field may have the name of a keyword, as in `{ items: z.array(Item) }`. */
function isField ([key, child]: [string, unknown]): boolean {
  const isKeyword = hasSubschemas(key) || DATA_KEYWORDS.includes(key)
  return !isKeyword || (isRecord(child) && isLibrarySchema(child))
}

/**
 * Returns a JSON Schema's own bare shape or the first one inside it, if there is one.
 *
 * @param isIntended Selects the shapes that the search skips.
 */
export function findBareShape (
  schema: object, isIntended: (shape: object) => boolean = () => false
): object | undefined {
  const schemas = new Set([schema].filter(isRecord))
  // The loop also visits the schemas that it adds.
  for (const each of schemas) {
    if (isBareShape(each) && !isIntended(each)) return each
    forEachChild(each, (child) => schemas.add(child))
  }
  return undefined
}

function isSchema (value: unknown): boolean {
  if (!isRecord(value)) return false
  if (isLibrarySchema(value) || '~kind' in value) return true
  const { type, $ref, anyOf, oneOf, allOf } = value
  return [type, $ref, anyOf, oneOf, allOf, value.enum]
    .some((keyword) => typeof keyword === 'string' || Array.isArray(keyword))
}
