import { childrenOf, type ZodSchema } from './zod.ts'

type Run = ZodSchema['_zod']['run']

/**
 * Visits a zod schema and those inside it, unless they are in `visited`.
 *
 * zod caches the target of a `z.lazy` and the getters of an object's fields, which may depend on
 * what the app loads later, or never end. So these are visited only when zod is about to read them.
 */
export function visitWhenParsed (
  root: ZodSchema, visit: (schema: ZodSchema) => void, visited: WeakSet<ZodSchema>
): void {
  const pending = [root]
  // The loop also visits the entries that it adds.
  for (const schema of pending) {
    if (visited.has(schema)) continue
    visited.add(schema)
    visit(schema)
    const { type } = schema._zod.def
    if (type === 'lazy' || type === 'object') {
      beforeNextParse(schema, () => {
        for (const child of childrenOf(schema)) visitWhenParsed(child, visit, visited)
      })
    } else {
      for (const child of childrenOf(schema)) pending.push(child)
    }
  }
}

function beforeNextParse ({ _zod: internals }: ZodSchema, action: () => void): void {
  const { run } = internals
  const runFirst: Run = (payload, context) => {
    action()
    if (internals.run === runFirst) Reflect.set(internals, 'run', run)
    return run(payload, context)
  }
  // `z.compile` reads properties of the function. A frozen schema stays as it is.
  Reflect.set(internals, 'run', Object.assign(runFirst, run))
}
