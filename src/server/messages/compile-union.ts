import { bundle, canBundle, findRecursiveMembers, type Purpose } from './bundle.ts'
import type { MessageCompilers } from './compilers.ts'
import type { Literal } from './discriminator.ts'
import { dereference, withoutReferences, type Located } from './references.ts'
import {
  constraintsOf, findDiscriminatedUnion, membersOf, narrow, type DiscriminatedUnion
} from './union.ts'

/** Says how to build one kind of function, a validator or a serializer, from parts of a schema. */
export interface Builder<T> {
  readonly purpose: Purpose
  /** @param source The part of the user's schema that `schema` was made from. */
  readonly compile: (schema: object, source: Located) => T
  /** @param fallback Handles messages without a discriminator, if the schema may allow them. */
  readonly combine: (
    union: DiscriminatedUnion, members: ReadonlyMap<Literal, T>, fallback: T | undefined
  ) => T
}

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
    return compilers.isJsonSchema(schema) && canBundle(root)
      ? compilePart(root, builder, (part) => bundle(part, builder.purpose, part === root))
      : compilePart(withoutReferences(root), builder, undefined)
  } catch {
    // Either the compiler does not accept a part, for example because a custom keyword contains a
    // reference, or the schema is invalid. In that case this throws the error to report.
    return builder.compile(schema, root)
  }
}

/** @param extract Makes a part self-contained. Without it, parts are compiled as they are. */
function compilePart<T> (
  part: Located, builder: Builder<T>, extract: ((part: Located) => object) | undefined
): T {
  const compileWhole = (whole: Located): T =>
    builder.compile(extract?.(whole) ?? whole.schema, whole)
  const union = findDiscriminatedUnion(part)
  if (union === undefined) return compileWhole(part)
  const { located, field, groups, isEnforced } = union
  if (extract === undefined && hasInternalReferences(located)) return compileWhole(part)
  // A serializer merges the union's own keywords into each member.
  const isSerializer = builder.purpose === 'serialize'
  if (isSerializer && membersOf(located.schema, field).length === 0) return compileWhole(part)

  const keepsConstraints = !isSerializer && constraintsOf(located.schema).length > 0
  const recursiveMembers = extract === undefined ? new Set() : findRecursiveMembers(located)
  let wholeUnion: T | undefined
  const compileGroup = (group: readonly Located[]): T => {
    // Recursive members share one function. Each would otherwise compile the whole union again.
    if (group.some(({ schema }) => recursiveMembers.has(schema))) {
      return (wholeUnion ??= compileWhole(located))
    }
    if (group.length > 1) return compilePart(narrow(located, group), builder, extract)
    if (keepsConstraints) return compileWhole(narrow(located, group))
    return compilePart(dereference(group[0] as Located), builder, extract)
  }
  const members = new Map([...groups].map(([value, group]) => [value, compileGroup(group)]))
  const needsFallback = !isSerializer && !isEnforced
  const allMembers = [...new Set([...groups.values()].flat())]
  const fallback = needsFallback ? compileWhole(narrow(located, allMembers)) : undefined
  return builder.combine(union, members, fallback)
}

/** True when a member may refer to the union or its definitions, and so cannot stand alone. */
function hasInternalReferences ({ schema }: Located): boolean {
  const text = JSON.stringify(schema)
  return '$defs' in schema ||
    /"\$(ref|dynamicRef|recursiveRef)":"#/.test(text) ||
    text.includes(`"$ref":"${String(schema.$id)}`)
}
