import type { FastifyTypeProvider } from 'fastify'
import type { RawSend } from './context.ts'
import type { MessagesOf, Serialized, StandardSchema } from './schema-types.ts'

/*
 * The types of `send`, an `output`, a `message` and the data of an error.
 *
 * A type provider may say that a handler returns a schema's output type, and that the wire carries
 * its input type. That holds for a codec, which is encoded, and for a default. But a one-way
 * transform can only be parsed, so where it changes the type, these types swap the two sides.
 */

export type SendOf<TP extends FastifyTypeProvider, S, RG> = RG extends { Send: infer P }
  ? P
  : MessagesOf<S> extends { send: infer P }
    ? Given<TP, P>
    : RawSend

/** What a handler passes for a schema. */
// Without the wrapping objects, checking an app takes a third more instantiations.
export type Given<TP extends FastifyTypeProvider, S> = (IsReversed<TP, S> extends true
  ? { type: Corrected<Box<S>, 'output', 'input'> }
  : { type: Serialized<TP, S> })['type']

/** What the wire then carries. */
export type Sent<TP extends FastifyTypeProvider, S> =
  IsReversed<TP, S> extends true ? Corrected<Box<S>, 'input', 'output'> : OnWire<TP, S>

/** The side of a transforming schema that the type provider does not give to handlers. */
type OnWire<TP extends FastifyTypeProvider, S> =
  S extends StandardSchema<infer In, infer Out>
    ? [Serialized<TP, S>, Out] extends [Out, Serialized<TP, S>] ? In : Out
    : Serialized<TP, S>

type IsReversed<TP extends FastifyTypeProvider, S> = true extends HasOneWay<Box<S>>
  ? IsSame<Serialized<TP, S>, TypeOf<Box<S>, 'output'>>
  : false

type IsSame<A, B> = [A, B] extends [B, A] ? true : false

type Side = 'input' | 'output'

/** The `Usual` side of a schema, with the `Other` side in place of each one-way transform. */
type Corrected<B, Usual extends Side, Other extends Side> = B extends unknown
  ? true extends HasOneWay<B> ? CorrectedByKind<B, Usual, Other> : TypeOf<B, Usual>
  : never

type CorrectedByKind<B, Usual extends Side, Other extends Side> =
  IsPipe<B> extends true ? TypeOf<B, Other>
    : KindOf<B> extends ObjectKind ? CorrectedObject<B, Usual, Other>
      : KindOf<B> extends 'array' ? Array<Corrected<PartsOf<B>, Usual, Other>>
        : KindOf<B> extends UnionKind ? Corrected<PartsOf<B>, Usual, Other>
          : KindOf<B> extends OptionalKind
            ? | NonNullable<Corrected<PartsOf<B>, Usual, Other>>
              | Extract<TypeOf<B, Other>, null | undefined>
            : true extends HasCodec<B> ? TypeOf<B, Usual> : TypeOf<B, Other>

type CorrectedObject<B, Usual extends Side, Other extends Side> = Flat<
  & { [K in keyof TypeOf<B, Usual> as Exclude<K, Swapped<B, K>>]: TypeOf<B, Usual>[K] }
  & { [K in keyof TypeOf<B, Other> as Swapped<B, K>]: Corrected<Get<ShapeOf<B>, K>, Usual, Other> }
>

type Swapped<B, Key> = true extends HasOneWay<Get<ShapeOf<B>, Key>> ? Key : never
type Flat<T> = { [K in keyof T]: T[K] }

// ── Looking into the schemas of zod and valibot

/**
 * A condition on a type parameter stays unresolved, and no handler could satisfy it. A condition on
 * a box of one is resolved. So `B` is always a box, and generic code like `z.array(item)` compiles.
 */
type Box<S> = S extends unknown ? { of: S } : never

/** The box of a property, or of unknown. The condition always holds, and only serves to infer. */
type Get<B, Key> = B extends { of: Record<Key & PropertyKey, infer Value> } | {}
  ? { of: Value }
  : never

type Unbox<B> = B extends { of: infer Value } | {} ? Value : never

type TypeOf<B, Which extends Side> = B extends { of: { '~standard': { types?: infer Types } } }
  ? NonNullable<Types>[Which & keyof NonNullable<Types>]
  : never

/** Includes `true` if the schema has such a transform. `Depth` ends the search in a cycle. */
type HasOneWay<B, Depth extends unknown[] = []> = Depth['length'] extends MaxDepth ? false
  : B extends unknown
    ? IsPipe<B> extends true ? IsOneWay<B> : HasOneWay<PartsOf<B>, [...Depth, unknown]>
    : never

type HasCodec<B, Depth extends unknown[] = []> = Depth['length'] extends MaxDepth ? false
  : B extends unknown
    ? IsCodec<B> extends true ? true : HasCodec<PartsOf<B>, [...Depth, unknown]>
    : never

type MaxDepth = 12

/** False if its output is also a valid input, because the usual types are then true. */
type IsOneWay<Pipe> = true extends HasCodec<Pipe> | OnlyValidates<Pipe>
  ? false
  : [TypeOf<Pipe, 'output'>] extends [DeepReadonly<TypeOf<Pipe, 'input'>>] ? false : true

/** True for a pipe that checks a primitive against a wider type, and so leaves it as it is. */
type OnlyValidates<Pipe> =
  [TypeOf<Pipe, 'input'>] extends [TypeOf<Pipe, 'output'> & (string | number | boolean)]
    ? true extends MayTransform<StepsOf<Pipe>> ? false : true
    : false

type StepsOf<Pipe> =
  KindOf<Pipe> extends 'pipe' ? PartsOf<Pipe> : MembersOf<Get<Pipe, 'pipe'>, number>

type MayTransform<Step> = Step extends unknown
  ? Unbox<Get<Step, 'kind'>> extends 'transformation' ? true
    : KindOf<Step> extends 'transform' ? true : IsPipe<Step>
  : never

type DeepReadonly<T> = unknown extends T ? T
  : T extends (...args: never[]) => unknown ? T : { readonly [K in keyof T]: DeepReadonly<T[K]> }

type IsCodec<B> = B extends { of: { _zod: { def: { reverseTransform: object } } } } ? true : false
type IsPipe<B> = KindOf<B> extends 'pipe' ? true
  : Unbox<Get<Get<Get<B, 'pipe'>, '0'>, 'kind'>> extends 'schema' ? true : false

type ObjectKind = 'object' | 'loose_object' | 'strict_object'
type UnionKind = 'union' | 'variant'
type OptionalKind = 'optional' | 'exact_optional' | 'nullable' | 'nullish' | 'default' | 'prefault'
type WrapperKind = OptionalKind | 'readonly' | 'catch' | 'nonoptional'

/** The schemas directly inside one. */
type PartsOf<B> =
  KindOf<B> extends ObjectKind ? MembersOf<ShapeOf<B>, string>
    : KindOf<B> extends UnionKind | 'intersect' ? MembersOf<Field<B, 'options'>, number>
      : KindOf<B> extends 'tuple' ? MembersOf<Field<B, 'items'>, number>
        : KindOf<B> extends 'array' ? Field<B, 'element', 'item'>
          : KindOf<B> extends 'record' ? Field<B, 'valueType', 'value'>
            : KindOf<B> extends WrapperKind ? Field<B, 'innerType', 'wrapped'>
              : KindOf<B> extends 'pipe' ? Field<B, 'in'> | Field<B, 'out'>
                : KindOf<B> extends 'intersection' ? Field<B, 'left'> | Field<B, 'right'>
                  : never

/** The boxes of the fields of a shape (`string`), or of the items of a list (`number`). */
type MembersOf<B, Key> = Unbox<Get<BoxEach<B>, Key>>
type BoxEach<B> = B extends { of: infer Members } | {}
  ? { of: { [K in keyof Members]: { of: Members[K] } } }
  : never

type ShapeOf<B> = Field<B, 'shape', 'entries'>
type KindOf<B> = Unbox<Field<B, 'type'>>

/** A field of the definition of a zod schema, or of a valibot schema. Unknown for other schemas. */
type Field<B, ZodKey, ValibotKey = ZodKey> =
  Unbox<Get<B, 'kind'>> extends 'schema' ? Get<B, ValibotKey>
    : Get<Get<Get<B, '_zod'>, 'def'>, ZodKey>
