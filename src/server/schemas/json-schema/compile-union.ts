import {
  bundle, canBundle, findRecursiveMembers, isMisread, reachableFrom, type Purpose, type Rewrite
} from './bundle.ts'
import type { MessageCompilers } from '../compilers.ts'
import type { Literal } from './discriminator.ts'
import { buildMeter, type Meter } from './meter.ts'
import { dereference, withoutReferences, type Located } from './references.ts'
import { skippedRefinementsOf, withRefinements, type Refinements } from './refinements.ts'
import type { SchemaObject } from './subschemas.ts'
import {
  constraintsOf, findDiscriminatedUnion, membersOf, narrow, type DiscriminatedUnion
} from './union.ts'

/** Says how to build one kind of function, a validator or a serializer, from parts of a schema. */
export interface Builder<T> {
  readonly purpose: Purpose
  /** True for the validator of a client's messages. */
  readonly isLimited?: boolean
  /** @param source The part of the user's schema that `schema` was made from. */
  readonly compile: (schema: object, source: Located, meter?: Meter) => T
  /** @param fallback Handles messages without a discriminator, if the schema may allow them. */
  readonly combine: (
    union: DiscriminatedUnion, members: ReadonlyMap<Literal, T>, fallback: T | undefined
  ) => T
}

/** Makes a part self-contained. */
type Extract = (part: Located) => { schema: SchemaObject, meter: Meter | undefined }

/**
 * Compiles a schema so that discriminated unions are dispatched by their discriminator.
 *
 * At the top of a message, each member is compiled separately and selected by a map lookup. Unions
 * further down are handled in `bundle.ts`. Whatever cannot be taken apart is compiled as a whole.
 */
export function compileDispatching<T> (
  schema: object, compilers: MessageCompilers, builder: Builder<T>
): T {
  const root = compilers.locate(schema)
  try {
    const extract = compilers.isJsonSchema(schema)
      ? buildExtract(root, compilers, builder)
      : undefined
    return compilePart(extract === undefined ? withoutReferences(root) : root, builder, extract)
  } catch {
    // Either the compiler does not accept a part, for example because a custom keyword contains a
    // reference, or the schema is invalid. In that case this throws the error to report.
    return builder.compile(schema, root)
  }
}

/** Returns undefined if the parts of the schema must be compiled as they are. */
function buildExtract<T> (
  root: Located, compilers: MessageCompilers, { purpose, isLimited }: Builder<T>
): Extract | undefined {
  if (canBundle(root)) {
    return (part) => {
      const meter = isLimited === true ? buildMeter(part, compilers) : undefined
      return { schema: bundle(part, purpose, part === root, meter?.rewrite), meter }
    }
  }
  // Fastify's serializer ignores dynamic references, so it loses nothing in a bundle.
  const isFastifySerializer = purpose === 'serialize' && !compilers.hasCustomSerializer
  if (!isFastifySerializer || !reachableFrom([root]).some(isMisread)) return undefined
  return (part) =>
    ({ schema: bundle(part, purpose, part === root, omitDynamicAnchor), meter: undefined })
}

/** Two anchors of one name would collide in a bundle, which has no `$id`s. */
const omitDynamicAnchor: Rewrite = (copy) => {
  delete copy['$dynamicAnchor']
  return copy
}

/**
 * @param extract Without it, parts are compiled as they are.
 * @param outer The refinements of the references that have led to this part.
 */
function compilePart<T> (
  part: Located, builder: Builder<T>, extract: Extract | undefined, outer: Refinements = []
): T {
  const isSerializer = builder.purpose === 'serialize'
  const compileWhole = (whole: Located, refinements: Refinements): T => {
    const { schema, meter } = extract?.(whole) ?? { schema: whole.schema }
    const refined = isSerializer ? schema : withRefinements(schema, refinements)
    return builder.compile(refined, whole, meter)
  }
  const union = findDiscriminatedUnion(part)
  if (union === undefined) return compileWhole(part, outer)
  const { located, field, groups, isEnforced } = union
  if (extract === undefined && hasInternalReferences(located)) return compileWhole(part, outer)
  // A serializer merges the union's own keywords into each member.
  if (isSerializer && membersOf(located.schema, field).length === 0) {
    return compileWhole(part, outer)
  }

  const refinements = [...skippedRefinementsOf(part), ...outer]
  const keepsConstraints = !isSerializer && constraintsOf(located.schema).length > 0
  const recursiveMembers = extract === undefined ? new Set() : findRecursiveMembers(located)
  let wholeUnion: T | undefined
  const compileGroup = (group: readonly Located[]): T => {
    // Recursive members share one function. Each would otherwise compile the whole union again.
    if (group.some(({ schema }) => recursiveMembers.has(schema))) {
      return (wholeUnion ??= compileWhole(located, refinements))
    }
    if (group.length > 1) return compilePart(narrow(located, group), builder, extract, refinements)
    if (keepsConstraints) return compileWhole(narrow(located, group), refinements)
    const member = group[0] as Located
    const ofMember = [...skippedRefinementsOf(member), ...refinements]
    return compilePart(dereference(member), builder, extract, ofMember)
  }
  const members = new Map([...groups].map(([value, group]) => [value, compileGroup(group)]))
  const needsFallback = !isSerializer && !isEnforced
  const allMembers = [...new Set([...groups.values()].flat())]
  const fallback =
    needsFallback ? compileWhole(narrow(located, allMembers), refinements) : undefined
  return builder.combine(union, members, fallback)
}

/** True when a member may refer to the union or its definitions, and so cannot stand alone. */
function hasInternalReferences ({ schema }: Located): boolean {
  const text = JSON.stringify(schema)
  return '$defs' in schema ||
    /"\$(ref|dynamicRef|recursiveRef)":"#/.test(text) ||
    text.includes(`"$ref":"${String(schema.$id)}`)
}
