import type { ObjectSchema } from './handled.ts'
import { conjunctsOf, enter, type Located } from '../schemas/json-schema/references.ts'
import { toObject } from '../schemas/json-schema/subschemas.ts'

/** One alternative of a schema, as the parts that a message must all match. */
export type Member = ReadonlyArray<Partial<ObjectSchema>>

/**
 * Lists the alternatives of a JSON Schema. It follows references, intersections and unions. The
 * parts in `outer` apply to all members.
 */
export function expandMembers (located: Located, outer: readonly Located[] = []): Member[] {
  const isNew = (part: Located): boolean => outer.every(({ schema }) => schema !== part.schema)
  const own = conjunctsOf(located).filter(isNew)
  const parts = [...outer, ...own]
  const alternatives = own.flatMap((part) => {
    const union = part.schema['anyOf'] ?? part.schema['oneOf']
    return Array.isArray(union) ? union.map((each) => enter(toObject(each), part)) : []
  })
  if (alternatives.length === 0) return [parts.map(({ schema }) => schema)]
  return alternatives.flatMap((each) => expandMembers(each, parts))
}
