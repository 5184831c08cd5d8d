// Derives the argument and result types of `request` and `join`. `Out` is the union of messages
// that a client may send, and `Results` maps each kind of request to its result.

/** A literal as a key: `on`, `replies` and `joins` store the kind 1 under `'1'`. */
type AsKey<V> = V extends string | number | boolean ? `${V}` : never

type KeysOf<M> = M extends unknown ? keyof M : never

/** The literal values of the field `K` in a union of messages. */
type KindsIn<M, K> = M extends unknown
  ? K extends keyof M ? string extends M[K] ? never : AsKey<M[K]> : never
  : never

/** The discriminator: the field whose values include every kind. `drive` has no option for it. */
export type KindField<Out, Results> = string & {
  [K in KeysOf<Out>]: [AsKey<keyof Results>] extends [KindsIn<Out, K>] ? K : never
}[KeysOf<Out>]

type WithKind<M, Field, Kinds> =
  M extends unknown ? [KindsIn<M, Field> & Kinds] extends [never] ? never : M : never

/** The messages whose kind is in `Results`. Without a contract, any object. */
export type RequestIn<Out, Results> = unknown extends Out
  ? object
  : WithKind<Out, KindField<Out, Results>, AsKey<keyof Results>> & {
    readonly ref?: string | number
  }

/** The result of the request `M`. */
export type ResultOf<Out, Results, M> = unknown extends Out
  ? unknown
  : {
      [Kind in keyof Results]-?:
      AsKey<Kind> extends KindsIn<M, KindField<Out, Results>> ? Results[Kind] : never
    }[keyof Results]
