import { childrenOf, findNestedUnion, isRecursive, reachableFrom } from './bundle.ts'
import { LocatedMap } from './located-map.ts'
import { conjunctsOf, enter, type Located } from './references.ts'
import { forEachChild } from './subschemas.ts'
import { flatten } from './union.ts'

/** The schemas of one group never apply to the same part of a value, unless a union's do. */
const EXCLUSIVE_GROUPS = [
  [
    'additionalItems', 'additionalProperties', 'items', 'prefixItems', 'properties',
    'unevaluatedItems', 'unevaluatedProperties'
  ],
  ['then', 'else'],
  ['anyOf'],
  ['oneOf']
]
/** Each schema of these keywords may apply together with any other. */
const OVERLAPPING = [
  'allOf', 'contains', 'dependencies', 'dependentSchemas', 'if', 'not', 'patternProperties'
]

type Test = (part: Located) => boolean

/**
 * True if the work can multiply with each level of a message, as when two members of a recursive
 * union descend into the same field. It assumes that `bundle` rewrites discriminated unions.
 * A wrong "true" only adds counting, so doubt counts as true.
 */
export function mayReread (root: Located): boolean {
  const descends = buildReachesCycle()
  return reachableFrom([root]).filter(descends).some((part) =>
    (countDescents(part, descends) > 1 || hasOverlappingMembers(part, descends)) &&
    isRecursive(part))
}

function buildReachesCycle (): Test {
  const known = new LocatedMap<boolean>()
  return function reachesCycle (part): boolean {
    if (known.get(part) === undefined) {
      // To meet it again during this search is to find a cycle.
      known.set(part, true)
      known.set(part, childrenOf(part).some(reachesCycle))
    }
    return known.get(part) === true
  }
}

function countDescents (part: Located, descends: Test): number {
  const countIn = (keywords: readonly string[]): number => {
    let count = 0
    const some = Object.fromEntries(keywords.map((keyword) => [keyword, part.schema[keyword]]))
    forEachChild(some, (child) => { if (descends(enter(child, part))) count++ })
    return count
  }
  const groups = EXCLUSIVE_GROUPS.filter((keywords) => countIn(keywords) > 0)
  return groups.length + countIn(OVERLAPPING) + ('$ref' in part.schema ? 1 : 0)
}

function hasOverlappingMembers (part: Located, descends: Test): boolean {
  const union = findNestedUnion(part)
  const groups = union === undefined
    ? [flatten(part)]
    : [union.nonObjects, ...union.groups.map(([, members]) => members)]
  return groups.some((members) => {
    const types = members.filter(descends).map(typeOf)
    // An array and an object exclude each other, as in the schema of a JSON value.
    const areExclusive = types.length === 2 && types.includes('array') && types.includes('object')
    return types.length > 1 && !areExclusive
  })
}

function typeOf (member: Located): unknown {
  return conjunctsOf(member).find(({ schema }) => 'type' in schema)?.schema.type
}
