import type { Located } from './references.ts'
import type { SchemaObject } from './subschemas.ts'

/**
 * A map whose keys are located schemas. An app may use one schema object under several `$id`s, and
 * a reference such as `#` inside it then has another target in each place.
 */
export class LocatedMap<V> {
  readonly #byBase = new Map<string, Map<SchemaObject, V>>()

  get ({ schema, base }: Located): V | undefined {
    return this.#byBase.get(base)?.get(schema)
  }

  set ({ schema, base }: Located, value: V): void {
    this.#byBase.getOrInsertComputed(base, () => new Map()).set(schema, value)
  }
}
