import type { DocumentSchema } from './types.ts'

// One schema can become several messages, one for each value of its discriminator. Each of them
// omits the examples that belong to the others, its siblings.

/** Returns whether an example belongs to a sibling. */
export type IsOfSibling = (example: unknown) => boolean

/** Matches the examples that have one of the siblings' values at `path`. */
export function matchSiblings (path: readonly string[], values: readonly unknown[]): IsOfSibling {
  return (example) => values.includes(path.reduce((part, key) => Object(part)[key], example))
}

/** Returns a schema without the `examples` that belong to a sibling. */
export function omitExamples (schema: DocumentSchema, isOfSibling: IsOfSibling): DocumentSchema {
  const { examples, ...rest } = schema
  if (!Array.isArray(examples) || !examples.some(isOfSibling)) return schema
  const own = examples.filter((example) => !isOfSibling(example))
  return own.length > 0 ? { ...schema, examples: own } : rest
}
