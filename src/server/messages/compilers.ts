/**
 * What a Fastify validator compiler returns. The function either returns a boolean and sets
 * `errors`, as Ajv does, or returns `{ error }` or `{ value }`.
 */
export interface ValidateFunction {
  (data: unknown): unknown
  /** Set by Ajv when the function returns a promise. */
  readonly $async?: boolean
  errors?: ReadonlyArray<{ readonly instancePath?: string, readonly message?: string }> | null
}

/** Compiles the message schemas of one route. Both compilers throw for an invalid schema. */
export interface MessageCompilers {
  /** Compiles a validator. For JSON Schema it does not modify the message. */
  readonly validator: (schema: object) => ValidateFunction
  /** Compiles a serializer that writes only the properties that the schema declares. */
  readonly serializer: (schema: object) => (message: unknown) => string
  /** False for the schemas of zod and similar libraries, whose structure we do not inspect. */
  readonly isJsonSchema: (schema: object) => boolean
}
