import type { MessageCompilers } from '../schemas/compilers.ts'
import { bundle, canBundle } from '../schemas/json-schema/bundle.ts'
import { isLiteral } from '../schemas/json-schema/discriminator.ts'
import { conjunctsOf, enter, type Located } from '../schemas/json-schema/references.ts'
import { alternativesOf, isLibrarySchema, toObject } from '../schemas/json-schema/subschemas.ts'
import { isTypeToken } from '../schemas/typed.ts'
import { libraryMembersOf, type Member } from './library-members.ts'

/** Lists the members of a union, and of the unions in it. Any other schema is its only member. */
export function membersOf (schema: object, compilers: MessageCompilers): Member[] {
  if (isTypeToken(schema)) return []
  if (isLibrarySchema(schema)) return libraryMembersOf(schema)
  const isJson = compilers.isJsonSchema(schema)
  // The target of a dynamic reference depends on the enclosing schemas, so it cannot stand alone.
  const extract = (part: Located): object[] =>
    canBundle(part) ? [isJson ? bundle(part, 'validate', false) : part.schema] : []
  return expand(compilers.locate(schema), []).map(({ parts, alternatives }) => ({
    // The whole schema comes last, so that the error describes the member.
    schemas: () => [...alternatives.flatMap(extract), schema],
    source: schema,
    isTransformed: false,
    keysOf: (field) => keysOfField(parts, field)
  }))
}

interface Expanded {
  /** All schemas that a message must match. */
  readonly parts: readonly Located[]
  /** The alternative that this member takes in each union, innermost first. */
  readonly alternatives: readonly Located[]
}

/** Follows references, intersections and unions. The parts in `outer` apply to all members. */
function expand (located: Located, outer: readonly Located[]): Expanded[] {
  const isNew = (part: Located): boolean => outer.every(({ schema }) => schema !== part.schema)
  const own = conjunctsOf(located).filter(isNew)
  const parts = [...outer, ...own]
  const alternatives = own.flatMap(enterAlternatives)
  if (alternatives.length === 0) return [{ parts, alternatives }]
  return alternatives.flatMap((alternative) => expand(alternative, parts).map((member) =>
    ({ ...member, alternatives: [...member.alternatives, alternative] })))
}

function enterAlternatives (union: Located): Located[] {
  return alternativesOf(union.schema).map((each) => enter(each, union))
}

function keysOfField (parts: readonly Located[], field: string): string[] | undefined {
  return parts.map((part) => {
    const { type, properties, items, prefixItems = items } = part.schema
    const hasFields = type === undefined || [type].flat().some(isContainerType)
    if (!hasFields) return []
    const fields = Array.isArray(prefixItems) ? prefixItems : toObject(properties)
    if (Object.hasOwn(fields, field)) {
      return keysOfValue(enter(toObject(Reflect.get(fields, field)), part))
    }
    const isClosed = type === 'object' && part.schema.additionalProperties === false &&
      part.schema.patternProperties === undefined
    return isClosed ? [] : undefined
  }).find((keys) => keys !== undefined)
}

function isContainerType (type: unknown): boolean {
  return type === 'object' || type === 'array'
}

function keysOfValue (located: Located): string[] | undefined {
  return conjunctsOf(located).map((part) => {
    const { schema } = part
    if (isLiteral(schema.const)) return [String(schema.const)]
    if (Array.isArray(schema.enum)) return schema.enum.filter(isLiteral).map(String)
    if (schema.type === 'null') return []
    const lists = enterAlternatives(part).map(keysOfValue)
    return lists.length > 0 && lists.every((keys) => keys !== undefined) ? lists.flat() : undefined
  }).find((keys) => keys !== undefined)
}
