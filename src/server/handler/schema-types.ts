import type { IncomingHttpHeaders } from 'node:http'
import type { FastifyTypeProvider } from 'fastify'
import type { RawMessage } from '../../wire/frame.ts'
import type { TypeToken } from '../schemas/typed.ts'

/*
 * Derives each type of a handler. `TP` is the type provider, `S` the route's schema, and `RG` its
 * explicit route generics, which take precedence over the schema.
 */

export type Validated<TP extends FastifyTypeProvider, S> =
  S extends TypeToken<infer T> ? T : (TP & { schema: S })['validator']

export type Serialized<TP extends FastifyTypeProvider, S> =
  S extends TypeToken<infer T> ? T : (TP & { schema: S })['serializer']

/**
 * The input and the output of a schema that transforms (Standard Schema: zod, valibot, ArkType).
 */
export interface StandardSchema<out In, out Out> {
  readonly '~standard': {
    readonly types?: { readonly input: In, readonly output: Out } | undefined
  }
}

/** The input of a schema, before it transforms. */
export type Input<TP extends FastifyTypeProvider, S> =
  S extends StandardSchema<infer In, unknown> ? In : Validated<TP, S>

export type MessagesOf<S> = S extends { websocket: infer W } ? W : unknown

type WithLowercaseKeys<H> = IncomingHttpHeaders
  & (unknown extends H
    ? unknown
    : { [K in keyof H as K extends string ? Lowercase<K> : never]: H[K] })

export type ParamsOf<TP extends FastifyTypeProvider, S, RG> = RG extends { Params: infer P }
  ? P
  : S extends { params: infer P }
    ? Validated<TP, P>
    : unknown

export type QueryOf<TP extends FastifyTypeProvider, S, RG> = RG extends { Querystring: infer P }
  ? P
  : S extends { querystring: infer P }
    ? Validated<TP, P>
    : unknown

export type HeadersOf<TP extends FastifyTypeProvider, S, RG> = WithLowercaseKeys<
  RG extends { Headers: infer P } ? P : S extends { headers: infer P } ? Validated<TP, P> : unknown
>

export type ReceiveOf<TP extends FastifyTypeProvider, S, RG> = RG extends { Receive: infer P }
  ? P
  : MessagesOf<S> extends { receive: infer P }
    ? Validated<TP, P>
    : RawMessage

export type InfoOf<TP extends FastifyTypeProvider, S, RG> = RG extends { Info: infer P }
  ? P
  : MessagesOf<S> extends { info: infer P }
    ? Validated<TP, P>
    : unknown

export type AnswerOf<TP extends FastifyTypeProvider, S, RG> = RG extends { Answer: infer P }
  ? P
  : MessagesOf<S> extends { answer: infer P }
    ? Validated<TP, P>
    : unknown

export type ProceduresOf<RG> = RG extends { Procedures: infer P } ? P : unknown
