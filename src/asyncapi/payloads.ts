import { literalsOf, type Literal } from '../server/schemas/json-schema/discriminator.ts'
import { alternativesOf, toObject } from '../server/schemas/json-schema/subschemas.ts'
import type { Components } from './components.ts'
import type { DocumentSchema } from './types.ts'

// Inspects and extends schemas that are already in the document's form.

/** Ends the search in a schema that includes itself through `allOf` or a union. */
const MAX_DEPTH = 8

/** Returns the values that a payload allows for a field or tuple item, if it lists them. */
export function allowedValues (
  payload: DocumentSchema, field: string, components: Components
): readonly Literal[] | undefined {
  const readField = (schema: DocumentSchema): readonly Literal[] | undefined => {
    const { items, properties } = schema
    const children = Object.entries(Array.isArray(items) ? items : toObject(properties))
    const [, child] = children.find(([name]) => name === field) ?? []
    return child === undefined ? undefined : findLiterals(toObject(child), literalsOf, components)
  }
  return findLiterals(payload, readField, components)
}

/** Applies `read` to a schema, else to a part of its `allOf`, else to all its alternatives. */
function findLiterals (
  given: DocumentSchema,
  read: (schema: DocumentSchema) => readonly Literal[] | undefined,
  components: Components,
  depth = 0
): readonly Literal[] | undefined {
  const schema = components.resolve(given)
  const own = read(schema)
  if (own !== undefined || depth === MAX_DEPTH) return own
  const search = (child: DocumentSchema): readonly Literal[] | undefined =>
    findLiterals(child, read, components, depth + 1)
  const inPart = partsOf(schema).map(search).find((values) => values !== undefined)
  if (inPart !== undefined) return inPart
  const inMembers = alternativesOf(schema).map(search)
  if (inMembers.length === 0 || inMembers.includes(undefined)) return undefined
  return [...new Set(inMembers.flatMap((values) => values ?? []))]
}

/**
 * Returns a copy of a payload with more optional properties, or the payload itself if it cannot be
 * an object. The copy replaces a reference, because `allOf` cannot add a property to a schema with
 * `additionalProperties: false`, and other routes may use the component as it is.
 */
export function addProperties (
  payload: DocumentSchema,
  added: Readonly<Record<string, DocumentSchema>>,
  components: Components
): DocumentSchema {
  const schema = components.resolve(payload)
  if (![schema['type'] ?? 'object'].flat().includes('object')) return payload
  const extend = (target: DocumentSchema): DocumentSchema =>
    ({ ...target, properties: { ...toObject(target['properties']), ...added } })
  const allOf = partsOf(schema).map((part) => {
    const target = components.resolve(part)
    return target['additionalProperties'] === undefined ? part : extend(target)
  })
  return { ...extend(schema), ...allOf.length > 0 && { allOf } }
}

function partsOf ({ allOf }: DocumentSchema): DocumentSchema[] {
  return Array.isArray(allOf) ? allOf.map((part) => toObject(part)) : []
}
