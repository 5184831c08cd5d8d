import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import Fastify from 'fastify'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { Type } from 'typebox'
import { z } from 'zod'
import {
  connect, createApi, isDeclaredError, joinRoom, queryOf, readStream,
  type InputOf, type MessageOf, type OutputOf
} from '../../src/client/index.ts'
import {
  createCaller, createProcedure, defineWebsocketRoute, topic, typed, type ContractOf
} from '../../src/index.ts'
import { drive } from '../../src/testing/index.ts'
import { expectType, same } from './expect.ts'

interface State { user: string }

const procedure = createProcedure<{ State: State, TypeProvider: ZodTypeProvider }>()
const typeBox = createProcedure<{ TypeProvider: TypeBoxTypeProvider }>()
// @ts-expect-error the name is State
createProcedure<{ state: State }>()

// ── Middleware

const Id = z.object({ id: z.string() })
const onCard = procedure.use(async ({ id }: { id: string }, call) => {
  await call.revokeOn(id)
  // @ts-expect-error middleware cannot subscribe
  void call.subscribe
  return { card: { id, owner: call.state.user } }
})

onCard
  .use((_input, { context }) => ({ card: context.card.owner, isOwner: true }))
  .query({
    input: Id,
    handler (_input, { context }) {
      expectType<string>()(context.card)
      expectType<boolean>()(context.isOwner)
    }
  })

// @ts-expect-error middleware throws to reject a call
procedure.use(() => false)
// @ts-expect-error the middleware reads an id
onCard.mutation({ input: z.object({ name: z.string() }), handler () {} })
// @ts-expect-error the middleware reads an id
onCard.mutation({ handler () {} })
// @ts-expect-error the handler must return its output
procedure.mutation({ output: Id, async handler () {} })

// ── Handlers with zod

const Said = z.object({ text: z.string(), at: z.date() })
const counts = topic<{ Message: { count: number } }>('counts', { keep: { messages: 1, ms: 1 } })

class Money {
  cents = 1
  toJSON (): string { return '0.01' }
}

class Row {
  id = 1
  price = new Money()
  at = new Date()
  save (): void {}
}

const cards = {
  move: onCard.errors({ LATE: z.date() }).mutation({
    input: Id.extend({ count: z.string().transform(Number) }),
    errors: { FULL: z.object({ limit: z.number() }) },
    async handler ({ count }, call) {
      expectType<number>()(count)
      expectType<string>()(call.context.card.owner)
      call.setState({ ...call.state })
      call.error('LATE', new Date())
      await call.append(counts, { count }, { id: call.ref })
      // @ts-expect-error a caller has no connection
      void call.ws.id
      // @ts-expect-error this topic has other messages
      await call.append(counts, { count: '1' }, { id: call.ref })
      // @ts-expect-error the state has a user
      call.setState({})
      // @ts-expect-error the data of FULL has a limit
      call.error('FULL', {})
      // @ts-expect-error only a join tracks
      void call.track
      return new Row()
    }
  }),
  search: procedure.query({
    output: z.object({ kind: z.literal('hit') }),
    async handler (_input, call) {
      // @ts-expect-error a query cannot change the state
      void call.setState
      return { kind: 'hit' }
    }
  }),
  watch: onCard.join({
    input: Id,
    message: Said,
    async handler (_input, call) {
      expectType<string>()(call.ws.id)
      await call.subscribe(topic<{ Message: z.infer<typeof Said> }>('said'))
      // @ts-expect-error this topic has other messages
      await call.subscribe(topic<{ Message: number }>('numbers'))
      return 1
    }
  }),
  lock: procedure.join({
    concurrent: true,
    handler (_input, call) {
      // @ts-expect-error a concurrent join cannot change the state
      void call.setState
      // @ts-expect-error it declares no messages
      call.send('held')
    }
  }),
  words: procedure.stream({ async * handler () { yield 'word' } }),
  since: procedure.query({ output: typed<{ at: Date }>(), handler: () => ({ at: new Date() }) })
}

// ── Handlers with TypeBox

const users = {
  touch: typeBox.mutation({
    input: Type.Object({ id: Type.Integer() }),
    output: Type.Object({ at: Type.Unsafe<Date>({ type: 'string', format: 'date-time' }) }),
    errors: { GONE: Type.Object({ id: Type.Integer() }) },
    handler ({ id }, call) {
      expectType<number>()(id)
      // @ts-expect-error the id is a number
      call.error('GONE', { id: 'ann' })
      return { at: new Date(id) }
    }
  }),
  levels: typeBox.stream({
    message: Type.Object({ level: Type.Literal('info') }),
    async * handler (_input) { yield { level: 'info' } }
  })
}
// @ts-expect-error the handler must yield its message
typeBox.stream({ message: Type.Integer(), async * handler () { yield 'one' } })

// ── The client

export const route = defineWebsocketRoute({
  websocketHandler: {
    init: (_args, ws) => ws.ok({ user: 'ann' }),
    procedures: { cards, admin: { users } }
  }
})
const api = createApi(connect<ContractOf<typeof route>>(''))
const move = { id: 'c1', count: '1' }

export async function callsHaveTheTypesOfWhatArrives (): Promise<void> {
  expectType<{ id: number, price: string, at: Date }>()(await api.cards.move(move, { ref: 'a' }))
  expectType<{ kind: 'hit' }>()(await api.cards.search())
  expectType<{ at: Date }>()(await api.cards.since())
  expectType<{ at: string }>()(await api.admin.users.touch({ id: 1 }))
  for await (const word of readStream(api.cards.words, undefined)) expectType<string>()(word)
  joinRoom(api.cards.watch, { id: 'c1' }, {
    onJoin: ({ result }) => expectType<number>()(result),
    onMessage: ({ at }) => expectType<Date>()(at)
  })
  const { queryFn } = queryOf(api.cards.search, undefined)
  expectType<{ kind: 'hit' }>()(await queryFn(new AbortController()))

  // @ts-expect-error a field is missing
  await api.cards.move({ id: 'c1' })
  // @ts-expect-error a join is not called
  await api.cards.watch({ id: 'c1' })
  // @ts-expect-error a mutation is not joined
  joinRoom(api.cards.move, move)
  // @ts-expect-error a mutation is not a query
  queryOf(api.cards.move, move)
}

same<InputOf<typeof api.cards.move>, { id: string, count: string }>(true)
same<OutputOf<typeof api.cards.search>, { kind: 'hit' }>(true)
same<MessageOf<typeof api.admin.users.levels>, { level: 'info' }>(true)

export const mutationFn: (input: typeof move, context: { client: object }) => Promise<unknown> =
  api.cards.move

export function declaredErrorsHaveTheirData (error: unknown): void {
  if (isDeclaredError(error, api.cards.move, 'FULL')) expectType<number>()(error.data.limit)
  if (isDeclaredError(error, api, 'GONE')) expectType<number>()(error.data.id)
  if (isDeclaredError(error, api.cards) && error.code === 'LATE') expectType<Date>()(error.data)
  // @ts-expect-error it declares no such error
  isDeclaredError(error, api.cards.search, 'FULL')
}

// ── The caller

export async function directCallsHaveTheTypesOfAClient (): Promise<void> {
  const server = Fastify()
  const caller = createCaller({ cards, users }, { server, state: { user: 'ann' } })
  expectType<{ id: number, price: string, at: Date }>()(await caller.cards.move(move))
  for await (const word of caller.cards.words()) expectType<string>()(word)
  // @ts-expect-error a caller has no joins
  void caller.cards.watch

  createCaller({ users }, { server })
  // @ts-expect-error these procedures need a state
  createCaller({ cards }, { server })
  // @ts-expect-error these procedures need another state
  createCaller({ cards }, { server, state: { user: 1 } })
}

// ── The test kit

export async function drivenCallsHaveTheTypesOfAClient (): Promise<void> {
  const driven = await drive(route, { state: { user: 'ann' } })
  expectType<State>()(driven.state)
  expectType<Date>()((await driven.api.cards.move(move)).at)
  expectType<string[]>()(await driven.api.cards.words())
  const room = await driven.api.cards.watch({ id: 'c1' })
  expectType<number>()(room.result)
  expectType<Date>()((await room.next()).at)
  // @ts-expect-error the state has a user
  await drive(route, { state: {} })
}
