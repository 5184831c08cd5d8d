// The types of https://standardschema.dev

export interface StandardSchema {
  readonly '~standard': {
    readonly vendor: string
    readonly validate: Validate
  }
}

export type Validate = (value: unknown) => Result | Promise<Result>

export interface Result {
  readonly value?: unknown
  /** Any falsy value means success. */
  readonly issues?: readonly Issue[] | undefined
}

export interface Issue {
  readonly message: string
  readonly path?: ReadonlyArray<PropertyKey | { readonly key: PropertyKey }> | undefined
}

/**
 * Where the values of a schema come from. Those of a client have limits, and only the validation
 * of an `input` may return a promise.
 */
export type Source = 'app' | 'message' | 'input'
