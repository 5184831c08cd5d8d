/** A factory that calls itself creates new schemas without end, so a search needs limits. */
export interface SearchLimits {
  readonly schemas: number
  readonly depth: number
}

// zod caches each level that a search has created, and walks all of them recursively in a parse,
// which overflows the stack at about 2,000. A lower limit would miss the start of a chain of `or`.
const THOROUGH: SearchLimits = { schemas: 10_000, depth: 1000 }
/** For a search that has a safe answer if it gives up. */
export const QUICK: SearchLimits = { schemas: 1000, depth: 30 }

/**
 * True if a schema, or one inside it, satisfies the predicate. It searches the nearest schemas
 * first, and returns undefined if it reaches a limit.
 */
export function search<Schema> (
  root: Schema,
  childrenOf: (schema: Schema) => readonly Schema[],
  predicate: (schema: Schema) => boolean,
  limits = THOROUGH
): boolean | undefined {
  const depths = new Map([[root, 0]])
  // The loop also visits the entries that it adds.
  for (const [schema, depth] of depths) {
    if (predicate(schema)) return true
    if (depths.size > limits.schemas || depth > limits.depth) return undefined
    for (const child of childrenOf(schema)) {
      if (!depths.has(child)) depths.set(child, depth + 1)
    }
  }
  return false
}
