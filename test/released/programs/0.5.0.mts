// What 0.5.0 adds to 0.4.0.
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import Fastify from 'fastify'
import websock, {
  errorCodes, topic, typed, withTypeProvider, type AppendOptions, type CallbacksOf,
  type ContractOf, type EngineListener, type EngineLog, type EngineStats, type FollowOptions,
  type JoinContext, type JoinStats, type LogEntry, type Replied, type ReplyContext,
  type RequestEndMessage, type RequestStartMessage, type RouteStats
} from 'fastify-websock'
import {
  connect, join, ReplyError, type Incoming, type JoinOptions, type JoinRequest, type JoinResult,
  type Outgoing, type Subscription
} from 'fastify-websock/client'
import {
  encodeBroadcast, postgresEngine, postgresSchema, type EncodeBroadcastOptions,
  type PostgresEngineOptions, type PostgresPool, type PostgresSchemaOptions
} from 'fastify-websock/postgres'
import {
  connect as connectTest, ReplyError as TestReplyError, type TestJoinOptions, type TestSubscription
} from 'fastify-websock/testing'
import type { EngineHarness } from 'fastify-websock/testing/engines'
import { Pool } from 'pg'

interface Said { event: 'said', text: string }
interface State { user: string }

const room = topic<{ Message: Said }>('room', { keep: { messages: 10, ms: 1000 } })

// PostgreSQL
const pool: PostgresPool = new Pool()
const schemaOptions: PostgresSchemaOptions = { schema: 'chat' }
const engineOptions: PostgresEngineOptions = { ...schemaOptions, pollMs: 1000 }
const once: EncodeBroadcastOptions = { id: ['order', 1] }
export const sql: string = postgresSchema(schemaOptions)
export const encoded: string = encodeBroadcast<Said>(room, { event: 'said', text: 'x' }, once)

const app = Fastify()
await app.register(websock, { engine: postgresEngine(pool, engineOptions), maxMessageDepth: 10 })
await app.websock.clearHistory(room)

// Requests and joins
const schema = {
  websocket: {
    receive: Type.Union([
      Type.Object({ event: Type.Literal('open') }),
      Type.Object({ event: Type.Literal('say'), text: Type.String() }),
      Type.Object({ event: Type.Literal('count') })
    ]),
    send: Type.Object({ event: Type.Literal('said'), text: Type.String() }),
    replies: { say: Type.Null(), count: Type.Integer() },
    joins: { open: Type.String() }
  }
}
type Callbacks = CallbacksOf<TypeBoxTypeProvider, typeof schema, State, 'event'>

const greet = (ws: JoinContext<string, State>, user: string): Replied<State> => ws.reply(user)
const countLater = (ws: ReplyContext<number, State>, state: State): Replied<State> =>
  ws.replyLater(async () => 1, state)
const lastTen: FollowOptions = { last: 10 }

const open: Callbacks['open'] = async ({ since }, { user }, ws) => {
  await ws.follow(room, since, lastTen)
  return greet(ws, user)
}

export const route = withTypeProvider<TypeBoxTypeProvider>().defineWebsocketRoute({
  schema,
  websocketOptions: { maxMessageDepth: 5 },
  websocketHandler: {
    init: (_args, ws) => ws.ok({ user: 'ann' }),
    mapError: (error) => error instanceof RangeError ? new Error('mapped') : undefined,
    on: {
      event: {
        open,
        count: (_message, state, ws) => countLater(ws, state),
        async say ({ text, ref }, { user }, ws) {
          if (text === '') return ws.reply(new Error('empty'))
          const options: AppendOptions = { id: [user, ref] }
          await ws.append(room, { event: 'said', text }, options)
          return ws.reply()
        }
      }
    }
  }
})

interface Generics {
  Receive: { event: 'open' } | { event: 'count' }
  Send: Said
  Replies: { count: number }
  Joins: { open: boolean }
}
app.get<Generics>('/generics', {
  schema: {
    websocket: {
      receive: typed(), send: typed(), replies: { count: typed() }, joins: { open: typed() }
    }
  },
  websocketHandler: {
    on: {
      event: {
        open: ({ since }, _state, ws) => ws.reply(since === ''),
        count: (_message, _state, ws) => ws.reply(1)
      }
    }
  }
})

export const newErrors = [
  errorCodes.FST_WEBSOCK_HISTORY_UNAVAILABLE, errorCodes.FST_WEBSOCK_NO_HISTORY,
  errorCodes.FST_WEBSOCK_NO_REPLY, errorCodes.FST_WEBSOCK_TOO_MANY_JOINS,
  errorCodes.FST_WEBSOCK_UNCONFIRMED, errorCodes.FST_WEBSOCK_UNSUBSCRIBED
]

// Telemetry
export const describeStart = ({ kind, isJoin }: RequestStartMessage): string => `${kind} ${isJoin}`
export const describeEnd = ({ request, statusCode, code }: RequestEndMessage): string =>
  `${request.kind} ${statusCode} ${code}`
export const countJoins = ({ active, ended }: JoinStats): number => active + ended.left
export type NewStats = [RouteStats['requests' | 'joins'], EngineStats['backlog']]

// Engines
export const log: Pick<EngineLog, 'relink' | 'clear'> = {}
export const ageOf = (entry: LogEntry): number | undefined => entry.ageMs
export type NewListener = EngineListener['backlog']
export const harness: Pick<EngineHarness, 'hasClear' | 'hasAges' | 'snapshotLog'> = {
  hasClear: true, hasAges: true
}

// The client
type Contract = ContractOf<typeof route>
const client = connect<Contract>('ws://a')
const say: Outgoing<Contract> = { event: 'say', text: 'x' }
const request: JoinRequest<Contract, 'event'> = { event: 'open' }
type Opened = JoinResult<Contract, 'event', typeof request>
const joinOptions: JoinOptions<Incoming<Contract>, Opened> = {
  since: '',
  onJoin: ({ result }) => result.length,
  onMessage: ({ text }) => text.length,
  onError: (error) => error instanceof ReplyError && [error.statusCode, error.code]
}
const subscription: Subscription = join(client, request, joinOptions)
export const position: string = subscription.position
subscription.leave()
await client.request(say)
export const count: number = await client.request({ event: 'count' })

// The test kit
const connection = await connectTest(app, '/')
const fromStart: TestJoinOptions = { since: '', position: 'position' }
export const joined = await connection.join({ event: 'open' }, fromStart)
await connection.request({ event: 'count' })
export const leave = (watched: TestSubscription<Said, 'event', string>) => watched.leave()
export const isRejected = (error: unknown): boolean =>
  error instanceof TestReplyError && error.statusCode === 409
