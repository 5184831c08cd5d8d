// What 0.6.0 adds to 0.5.0.
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import Fastify from 'fastify'
import websock, {
  createCaller, createProcedure, defineWebsocketRoute, errorCodes, topic, typed, type Call,
  type Caller, type CallerOptions, type CallErrorOptions, type CallMessage, type ContractOf,
  type DirectCallOptions, type JoinCall, type PollingStats, type Procedure, type ProcedureBuilder,
  type ProcedureKind, type Procedures, type ProceduresContract, type ProcedureStats,
  type ProcedureTypes, type Received, type RequestStartMessage, type RevokeReason, type SerialCall,
  type Signature
} from 'fastify-websock'
import type { DescribedProcedure } from 'fastify-websock/asyncapi'
import {
  connect, createApi, isDeclaredError, joinRoom, queryOf, readStream, ReplyError, type Api,
  type CallOptions, type DeclaredError, type InputOf, type JoinReference, type JoinRoomOptions,
  type MessageOf, type MutationReference, type OutputOf, type QueryReference, type StreamOptions,
  type StreamReference, type ValidationIssue
} from 'fastify-websock/client'
import {
  PollingWebSocket, withPolling, type WebSocketWithPolling
} from 'fastify-websock/client/polling'
import {
  useJoin, useStatus, useStream, type JoinState, type StreamState, type UseJoinOptions,
  type UseStreamOptions
} from 'fastify-websock/react'
import { drive, type TestApi, type TestCallOptions } from 'fastify-websock/testing'

interface State { user: string }
interface Said { text: string, at: Date }
interface Types extends ProcedureTypes { State: State, TypeProvider: TypeBoxTypeProvider }

const history = topic<{ Message: Said }>('history', { keep: { messages: 10, ms: 1000 } })
const Room = Type.Object({ room: Type.String() })
const conflict: CallErrorOptions = { statusCode: 409, message: 'Taken' }

// Procedures
const procedure: ProcedureBuilder<TypeBoxTypeProvider, State> = createProcedure<Types>()
const member = procedure
  .errors({ BANNED: Type.Object({ until: Type.Number() }) })
  .use(({ room }: { room: string }, call) => {
    if (call.state.user === 'eve') throw call.error('BANNED', { until: 0 })
    return { role: `member of ${room}` }
  })

const userOf = (call: Call<State>): string => call.state.user
const greet = (call: JoinCall<Said>): void => call.send({ text: 'hi', at: new Date() })
const rename = (call: SerialCall<State>, user: string): void => call.setState({ user })

const procedures = {
  rooms: {
    get: member.query({
      input: Room,
      output: Type.Object({ role: Type.String() }),
      handler: (_input, call) => ({ role: call.context.role })
    }),
    say: member.mutation({
      input: Type.Object({ room: Type.String(), text: Type.String() }),
      errors: { TAKEN: Type.Object({ by: Type.String() }) },
      concurrent: true,
      handler ({ text }, call) {
        if (text === '') throw call.error('TAKEN', { by: call.path }, conflict)
        call.defer(() => call.log.info({ kind: call.kind, aborted: call.signal.aborted }))
        call.ws?.track('room', call.state.user)
        return call.append(history, { text, at: new Date() }, { id: call.ref })
      }
    }),
    watch: member.join({
      input: Room,
      message: typed<Said>(),
      async handler ({ room }, call) {
        await call.revokeOn(room)
        await call.subscribe<number>(room, {
          handleInfo: (count) => { if (count > 1) call.end() },
          handlePresence: ({ leaves }) => { if (leaves.length > 0) call.end(new Error('left')) }
        })
        const { recovered } = await call.follow(history, { last: 1 })
        call.track(room, call.ws.id, { typing: false })
        greet(call)
        return { recovered, present: call.server.websock.presence(room).length }
      }
    })
  },
  rename: procedure.mutation({ input: Type.String(), handler: (user, call) => rename(call, user) }),
  user: procedure.query({ handler: (_input, call) => userOf(call) }),
  count: procedure.stream({ stallTimeoutMs: Infinity, async * handler () { yield * [1, 2] } })
} satisfies Procedures<State>

export const counter: Procedure<Signature<'stream', void, void, number>, State> = procedures.count
export const received: Received<{ at: Date }> = { at: new Date() }
export const pathOf = (message: CallMessage): string => message.$call

// The server
const route = defineWebsocketRoute({
  websocketOptions: { longPolling: true, maxConcurrentCalls: 8 },
  websocketHandler: { init: (_args, ws) => ws.ok({ user: 'ann' }), procedures }
})
const app = Fastify()
await app.register(websock, { longPolling: false, maxConcurrentCalls: 64 })
app.get('/', route)

const reason: RevokeReason = { statusCode: 403, code: 'REMOVED', message: 'Bye', data: 1 }
await app.websock.revoke('room', reason)
await app.websock.endJoins(history)

const stats = app.websock.stats()
export const polling: PollingStats | undefined = stats.polling
export const ofGet: ProcedureStats | undefined = stats.routes['/']?.procedures?.['rooms.get']
export const polled: number | undefined = stats.routes['/']?.transports?.polling
export const incomplete: number | undefined = stats.presence.incompleteNodes
export const kindOf = (start: RequestStartMessage): ProcedureKind | undefined => start.procedureKind
export const describe = ({ kind }: DescribedProcedure): ProcedureKind => kind
export const cancelled = errorCodes.FST_WEBSOCK_CANCELLED

const callerOptions: CallerOptions<typeof procedures> =
  { server: app, log: app.log, state: { user: 'ann' } }
const caller: Caller<typeof procedures> = createCaller(procedures, callerOptions)
const direct: DirectCallOptions = { signal: AbortSignal.timeout(1), ref: 'a' }
export const role: string = (await caller.rooms.get({ room: 'a' }, direct)).role
for await (const count of caller.count()) count.toFixed()

// The client
type Contract = ContractOf<typeof route>
export type Declared = ProceduresContract<typeof procedures>['Procedures']
const Fallback: WebSocketWithPolling = withPolling(WebSocket)
export const transport: 'websocket' | 'polling' = Fallback.transport
export const onlyPolling = connect<Contract>('ws://a', { WebSocket: PollingWebSocket })
const client = connect<Contract>('ws://a', { WebSocket: Fallback })
const api: Api<typeof procedures> = createApi(client)

type Joined = OutputOf<typeof api.rooms.watch>
const input: InputOf<typeof api.rooms.get> = { room: 'a' }
const get: QueryReference<{ room: string }, { role: string }> = api.rooms.get
const say: MutationReference<{ room: string, text: string }, string> = api.rooms.say
const watch: JoinReference<{ room: string }, Joined, Said> = api.rooms.watch
const numbers: StreamReference<void, number> = api.count

const callOptions: CallOptions = { signal: undefined, timeoutMs: 1000, retry: true, ref: 'a' }
export const position: string = await say({ room: 'a', text: 'x' }, callOptions)
export const { queryKey, queryFn } = queryOf(get, input)
const streamOptions: StreamOptions = { signal: undefined, timeoutMs: 1000, window: 1 }
for await (const count of readStream(numbers, undefined, streamOptions)) count.toFixed()

const joinOptions: JoinRoomOptions<MessageOf<typeof watch>, Joined> = {
  since: '',
  onJoin: ({ result }) => result.present,
  onMessage: ({ at }) => at.getTime(),
  onInterrupt: (error) => error.message,
  onError: (error) => error.message,
  onEnd () {}
}
joinRoom(watch, input, joinOptions).leave()

export const takenBy = (error: unknown): string | false =>
  isDeclaredError(error, api.rooms.say, 'TAKEN') && error.data.by
export const codeOf = (error: DeclaredError<typeof api>): 'BANNED' | 'TAKEN' => error.code
export const issuesOf = (error: unknown): readonly ValidationIssue[] | undefined =>
  error instanceof ReplyError && error.procedure !== undefined ? error.issues : undefined

// React
export function useRoom (): string {
  const ofJoin: UseJoinOptions<Joined, Said, number> = {
    enabled: true,
    onJoin: (result, previous) => previous ?? result.present,
    onMessage: (count) => count + 1
  }
  const ofStream: UseStreamOptions<number, string> = {
    enabled: true, initial: '', onMessage: (text, count) => text + count
  }
  const room: JoinState<number> = useJoin(watch, input, ofJoin)
  const text: StreamState<string> = useStream(numbers, undefined, ofStream)
  const all: number[] = useStream(numbers, undefined).value
  if (room.status === 'failed') room.rejoin()
  if (text.status === 'failed') text.restart()
  return `${useStatus(client)} ${room.status === 'live' && room.value + all.length} ${text.value}`
}

// The test kit
const driven = await drive(route, { state: { user: 'ann' } })
const testApi: TestApi<typeof procedures> = driven.api
const testOptions: TestCallOptions = { signal: AbortSignal.timeout(1), ref: 'a', since: '' }
export const counted: number[] = await testApi.count()
await (await testApi.rooms.watch(input, testOptions)).ended()
