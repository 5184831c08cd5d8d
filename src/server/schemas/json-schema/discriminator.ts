import { LocatedMap } from './located-map.ts'
import { conjunctsOf, enter, type Located } from './references.ts'
import { alternativesOf, toObject, type SchemaObject } from './subschemas.ts'

export type Literal = string | number | boolean

/** A required field whose literal values tell the members of a union apart. */
export interface Discriminator {
  /** The path in a message: `['event']`, `['0']` for the first item, `['data', 'type']`. */
  readonly path: readonly string[]
  /** The members that allow each value. */
  readonly groups: ReadonlyMap<Literal, readonly Located[]>
  /** The members that have the field. */
  readonly members: readonly Located[]
  /**
   * False when one of them also accepts values without the field. `required` only applies to
   * objects, so a member without `type: 'object'` accepts any number or string.
   */
  readonly isEnforced: boolean
}

interface Field {
  readonly literals: readonly Literal[]
  readonly isEnforced: boolean
}

/**
 * The required fields of a schema that allow only literals, by their path. Each name in a path is
 * preceded by `SEPARATOR`, so the path of the value itself is empty.
 */
type Fields = ReadonlyMap<string, Field>

// It does not occur in property names.
const SEPARATOR = '\0'
// Ends the search in recursive schemas.
const MAX_PATH_LENGTH = 5

/**
 * Finds the best discriminator: the field that most members have, then the one with the smallest
 * groups, then the least nested one, then one with string values.
 */
export function findDiscriminator (members: readonly Located[]): Discriminator | undefined {
  const search = new FieldSearch()
  const fieldsByMember = new Map(
    members.map((member) => [member, search.fieldsOf(member, MAX_PATH_LENGTH)])
  )
  const paths = new Set(fieldsByMember.values().flatMap((fields) => fields.keys()))
  // A member that is itself a literal has no field to read.
  paths.delete('')
  const candidates = [...paths].map((path) => toDiscriminator(path, fieldsByMember))
  const [best] = candidates
    .filter((one) => largestGroup(one) === 1 || largestGroup(one) < one.members.length)
    .sort((a, b) =>
      b.members.length - a.members.length ||
      largestGroup(a) - largestGroup(b) ||
      a.path.length - b.path.length ||
      Number(hasOnlyStrings(b)) - Number(hasOnlyStrings(a)))
  return best
}

function toDiscriminator (
  path: string, fieldsByMember: ReadonlyMap<Located, Fields>
): Discriminator {
  const groups = new Map<Literal, Located[]>()
  const members: Located[] = []
  let isEnforced = true
  for (const [member, fields] of fieldsByMember) {
    const field = fields.get(path)
    if (field === undefined) continue
    members.push(member)
    isEnforced &&= field.isEnforced
    for (const value of new Set(field.literals)) {
      groups.set(value, [...groups.get(value) ?? [], member])
    }
  }
  return { path: path.split(SEPARATOR).slice(1), groups, members, isEnforced }
}

function largestGroup ({ groups }: Discriminator): number {
  return Math.max(...groups.values().map((group) => group.length))
}

function hasOnlyStrings ({ groups }: Discriminator): boolean {
  return groups.keys().every((value) => typeof value === 'string')
}

/**
 * Finds the fields of schemas, and caches them. Without the cache, a recursive union would be
 * searched once for each combination of members along a path, which delays startup by minutes.
 */
class FieldSearch {
  /** For each schema, the results by `levels`. */
  readonly #cache = new LocatedMap<Fields[]>()

  /** @param levels How many levels of properties and items to search. */
  fieldsOf (located: Located, levels: number): Fields {
    const byLevels = this.#cache.get(located) ?? []
    this.#cache.set(located, byLevels)
    return (byLevels[levels] ??= this.#search(located, levels, []))
  }

  /** @param unions The unions being expanded at this level, in case one contains itself. */
  #search (located: Located, levels: number, unions: readonly SchemaObject[]): Fields {
    const conjuncts = conjunctsOf(located)
    const literals = conjuncts.map(({ schema }) => literalsOf(schema)).find((found) => found)
    if (literals !== undefined) return new Map([['', { literals, isEnforced: true }]])
    const fields = new Map<string, Field>()
    for (const conjunct of conjuncts) {
      if (unions.includes(conjunct.schema)) continue
      const alternatives = alternativesOf(conjunct.schema).map((member) =>
        this.#search(enter(member, conjunct), levels, [...unions, conjunct.schema]))
      for (const [path, field] of commonFields(alternatives)) fields.set(path, field)
    }
    if (levels === 0) return fields
    for (const { name, child, container } of requiredChildren(conjuncts)) {
      const isTyped = conjuncts.some(({ schema }) => hasOnlyType(schema, container))
      for (const [innerPath, field] of this.fieldsOf(child, levels - 1)) {
        const path = SEPARATOR + name + innerPath
        if (fields.has(path)) continue
        fields.set(path, { ...field, isEnforced: field.isEnforced && isTyped })
      }
    }
    return fields
  }
}

/** The values that `const` or `enum` allows, if they are all literals. */
export function literalsOf (schema: SchemaObject): readonly Literal[] | undefined {
  const values: readonly unknown[] = Array.isArray(schema.enum) ? schema.enum : [schema.const]
  return values.length > 0 && values.every(isLiteral) ? values : undefined
}

export function isLiteral (value: unknown): value is Literal {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
}

export function hasOnlyType ({ type, nullable }: SchemaObject, expected: string): boolean {
  return type === expected && nullable !== true
}

/** The fields that all members of a union have, each with the literals of all members. */
function commonFields (alternatives: readonly Fields[]): Fields {
  const common = new Map<string, Field>()
  for (const key of alternatives[0]?.keys() ?? []) {
    const fields = alternatives.flatMap((alternative) => alternative.get(key) ?? [])
    if (fields.length < alternatives.length) continue
    common.set(key, {
      literals: [...new Set(fields.flatMap(({ literals }) => literals))],
      isEnforced: fields.every(({ isEnforced }) => isEnforced)
    })
  }
  return common
}

interface Child {
  readonly name: string
  readonly child: Located
  readonly container: 'object' | 'array'
}

/** The required properties of an object, or the required items of a tuple. */
function requiredChildren (conjuncts: readonly Located[]): Child[] {
  // In an intersection, one part may declare a property and another require it.
  const required = conjuncts.flatMap(({ schema }): unknown => schema.required ?? [])
  return conjuncts.flatMap((conjunct) => {
    const { properties, items, prefixItems = items, minItems = 0 } = conjunct.schema
    const isTuple = Array.isArray(prefixItems)
    const entries = isTuple
      ? Object.entries(prefixItems.slice(0, Number(minItems)))
      : Object.entries(toObject(properties)).filter(([name]) => required.includes(name))
    return entries.map(([name, schema]): Child => ({
      name, child: enter(toObject(schema), conjunct), container: isTuple ? 'array' : 'object'
    }))
  })
}
