import { isObject } from '../../../wire/objects.ts'

/** A schema or an action. */
export interface Part {
  readonly [property: string]: unknown
  readonly type: string
  readonly async: boolean
  /** The fields of an object. */
  readonly entries?: Readonly<Record<string, Part>>
  /** The members of a union. */
  readonly options?: readonly unknown[]
  /** The store of `v.cache`. */
  readonly cache?: { clear (): void }
  readonly '~run': Run
}

export type Run = (this: Part, dataset: Dataset, config: Config) => Dataset | Promise<Dataset>

/** A part receives its input in `value`, and replaces that with its output. */
export interface Dataset {
  value: unknown
  /** True if the value has the right type, even if it has failed a check. */
  typed?: boolean
  issues?: Issue[]
}

export interface Issue {
  readonly kind: string
  readonly type: string
  readonly message: string
  readonly path?: ReadonlyArray<{ readonly key: PropertyKey, readonly value: unknown }>
  /** The issues of a union's members. */
  issues?: readonly Issue[] | undefined
  /** Our note on the issue of a union: some of its members have only failed a check. */
  isTyped?: boolean | undefined
}

export interface Config {
  readonly lang: unknown
  readonly message: unknown
  readonly abortEarly: boolean | undefined
  readonly abortPipeEarly: unknown
}

export function isPart (value: unknown): value is Part {
  return isObject(value) && '~run' in value
}
