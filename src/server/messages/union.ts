export type Literal = string | number | boolean

/** A union whose members can be told apart by the value of one field, the discriminator. */
export interface DiscriminatedUnion {
  /** The path of the field in a message: `event`, `0` for the first item, `data/type`. */
  readonly field: string
  /** Reads the value of the field. Undefined when there is no literal. */
  readonly read: (message: unknown) => Literal | undefined
  /** The member for each value. Members that share a value are combined into a smaller union. */
  readonly members: ReadonlyMap<Literal, object>
}

interface Schema {
  readonly const?: unknown
  readonly enum?: readonly unknown[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  /** The schemas of the items, for a tuple. */
  readonly items?: unknown
  readonly prefixItems?: unknown
  readonly minItems?: number
}

// Keywords that may accompany `anyOf` without changing its meaning.
const NEUTRAL_KEYWORDS = new Set([
  'anyOf',
  'oneOf',
  '$id',
  '$schema',
  'title',
  'description',
  'examples',
  'discriminator',
  'type'
])

/** Returns the members of a JSON Schema that is a union; none for other schemas. */
export function membersOf (schema: object): readonly object[] {
  const { anyOf, oneOf } = schema as { anyOf?: unknown, oneOf?: unknown }
  const members: unknown = anyOf ?? oneOf
  if (!Array.isArray(members) || (anyOf !== undefined && oneOf !== undefined)) return []
  const isNeutral = (key: string): boolean =>
    NEUTRAL_KEYWORDS.has(key) ||
    (key === 'required' && members.every((member) => requiresAll(member, schema)))
  return Object.keys(schema).every(isNeutral) ? members as readonly object[] : []
}

/**
 * True when each member requires the fields that the union requires, as OpenAPI's `discriminator`
 * does. Then `required` of the union adds nothing.
 */
function requiresAll (member: unknown, { required }: Schema): boolean {
  const own = (member as Schema | null)?.required ?? []
  return Array.isArray(required) && required.every((name) => own.includes(name as string))
}

/**
 * Finds the required field whose literals tell the members apart, or else most of them. Undefined
 * when there is none: the members of such a union are tried one by one.
 */
export function findDiscriminatedUnion (schema: object): DiscriminatedUnion | undefined {
  const members = flatten(schema)
  // A copy of the union keeps the symbols by which TypeBox knows it, but not its `$id`.
  const { $id, ...own } = schema as { readonly $id?: string }
  if (members.some((member) => refersToWhole(member, $id))) return undefined
  const best = findDiscriminatingField(members)
  if (best === undefined || best.count < members.length) return undefined
  const keyword = 'anyOf' in schema ? 'anyOf' : 'oneOf'
  return {
    field: best.names.join('/'),
    read: buildRead(best.names),
    members: new Map([...best.groups].map(([value, group]) =>
      [value, group.length === 1 ? group[0] as object : { ...own, [keyword]: group }]))
  }
}

/** A field, and the members with each of its literals. */
export interface DiscriminatingField {
  readonly names: readonly string[]
  readonly groups: ReadonlyMap<Literal, readonly object[]>
  /** How many members have it. */
  readonly count: number
}

/** Finds the field that most members have, and of such fields the one that tells most apart. */
export function findDiscriminatingField (
  members: readonly object[]
): DiscriminatingField | undefined {
  const fields = members.map((member) => fieldsOf(member))
  const paths = new Set(fields.flatMap((own) => [...own.keys()]))
  const [best] = Array.from(paths, (path) => {
    const literals = fields.flatMap((own) => own.get(path) ?? [])
    const groups = new Map([...new Set(literals)].map((value) =>
      [value, members.filter((_, i) => fields[i]?.get(path)?.includes(value))]))
    return {
      names: path.split(SEPARATOR),
      groups,
      count: fields.filter((own) => own.has(path)).length,
      largest: Math.max(...[...groups.values()].map(({ length }) => length)),
      isText: literals.every((value) => typeof value === 'string')
    }
  })
    .filter(({ largest, count }) => largest === 1 || largest < count)
    .sort((a, b) => b.count - a.count || a.largest - b.largest ||
      a.names.length - b.names.length || Number(b.isText) - Number(a.isText))
  return best
}

/** The members of a union, and those of unions in it that have no `$id` to refer to. */
function flatten (schema: object): readonly object[] {
  return membersOf(schema).flatMap((member) =>
    membersOf(member).length > 0 && 'anyOf' in schema && 'anyOf' in member && !('$id' in member)
      ? flatten(member)
      : [member])
}

/** True for a member that refers to its union. Compiled alone, it would refer to itself. */
function refersToWhole (member: object, id: string | undefined): boolean {
  const text = JSON.stringify(member)
  return /"\$(ref|dynamicRef|recursiveRef)":"#/.test(text) || text.includes(`"$ref":"${id}`)
}

/** The literals of each required field that has only literals, by its path. */
type Fields = ReadonlyMap<string, readonly Literal[]>

// Between the names of a path. No name contains it.
const SEPARATOR = '\0'

function fieldsOf (schema: Schema, names: readonly string[] = []): Fields {
  const members = membersOf(schema)
  if (members.length > 0) return joinFields(members.map((member) => fieldsOf(member, names)))
  const literals = schema.enum ?? [schema.const]
  if (literals.every(isLiteral)) {
    return new Map(names.length === 0 ? [] : [[names.join(SEPARATOR), literals]])
  }
  const { properties = {}, required = [], items, prefixItems = items, minItems = 0 } = schema
  const parts = Array.isArray(prefixItems)
    ? Object.entries<Schema>(prefixItems.slice(0, minItems))
    : Object.entries(properties).filter(([name]) => required.includes(name))
  return new Map(parts.flatMap(([name, part]) => [...fieldsOf(part, [...names, name])]))
}

/** The fields that all members have, with the literals of all. */
function joinFields (all: readonly Fields[]): Fields {
  const paths = [...all[0]?.keys() ?? []].filter((path) => all.every((own) => own.has(path)))
  return new Map(paths.map((path) => [path, all.flatMap((own) => own.get(path) ?? [])]))
}

function isLiteral (value: unknown): value is Literal {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
}

function buildRead ([name = '', ...inner]: readonly string[]): DiscriminatedUnion['read'] {
  if (inner.length === 0) return (message) => readLiteral(message, name)
  const read = buildRead(inner)
  return (message) => read((message as Record<string, unknown> | null | undefined)?.[name])
}

/** Reads a field or item. Undefined when the message has no literal there. */
function readLiteral (message: unknown, name: string): Literal | undefined {
  if (typeof message !== 'object' || message === null) return undefined
  const value = (message as Record<string, unknown>)[name]
  return isLiteral(value) ? value : undefined
}

/**
 * Reads the key under which `on` has the callback for a message. Keys of objects are strings, so
 * that of the number 1 is `1`.
 */
export function readCallbackKey (message: unknown, field: string): string {
  const value = readLiteral(message, field)
  return typeof value === 'string' ? value : String(value ?? '')
}
