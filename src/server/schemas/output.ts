import type { Copy, CopyOptions } from './json-schema/declared-copy.ts'

type Apply<T> = (message: unknown) => T

/** What a message becomes under its schema: JSON text, or the data for another codec. */
export interface Output<T> extends Omit<CopyOptions, 'compileMember'> {
  /** Builds the general path, which handles every message. */
  readonly withoutCopy: (serialize: Apply<string>) => Apply<T>
  /** Builds the fast path, which leaves a message without a copy to the general one. */
  readonly withCopy: (copyDeclared: Copy, general: Apply<T>) => Apply<T>
}
