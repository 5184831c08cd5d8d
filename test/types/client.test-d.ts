// The client's types with the contract of a route, with a handwritten one, and without one.
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import { WebSocket } from 'ws'
import {
  connect, type Client, type ClientOptions, type ClientState, type Codec, type QueueOptions,
  type SendResult
} from '../../src/client/index.ts'
import { withPolling } from '../../src/client/polling/index.ts'
import { withTypeProvider, type ContractOf } from '../../src/index.ts'
import { expectType } from './expect.ts'

const route = withTypeProvider<TypeBoxTypeProvider>().defineWebsocketRoute({
  schema: {
    websocket: {
      receive: Type.Union([
        Type.Object({ event: Type.Literal('say'), text: Type.String() }),
        Type.Object({ event: Type.Literal('list'), ref: Type.String(), all: Type.Boolean() })
      ]),
      send: Type.Union([
        Type.Object({ event: Type.Literal('said'), text: Type.String() }),
        Type.Object({ event: Type.Literal('nicks'), ref: Type.String(), nicks: Type.Integer() })
      ])
    }
  },
  websocketHandler: { handleIn: () => {} }
})
interface Said { event: 'said', text: string }
interface Nicks { event: 'nicks', ref: string, nicks: number }

export async function check (client: Client<ContractOf<typeof route>>): Promise<void> {
  expectType<SendResult>()(client.send({ event: 'say', text: 'x' }))
  // @ts-expect-error -- what the server sends
  client.send({ event: 'said', text: 'x' })
  client.on('said', (message) => expectType<Said>()(message))
  // @ts-expect-error -- what the client sends
  client.on('say', () => {})
  const options = { timeoutMs: 5, signal: AbortSignal.timeout(1) }
  expectType<Nicks>()(await client.request({ event: 'list', all: true }, options))
  // @ts-expect-error -- has no reference
  void client.request({ event: 'say', text: 'x' })
  for await (const message of client) expectType<Said | Nicks>()(message)
  expectType<ClientState>()(client.getSnapshot())
  client.subscribe((state) => {
    if (state.status === 'waiting') expectType<number>()(state.until)
  })()
}
void route

// Other names of the two fields, and each option.
interface ByHand {
  send: { type: 'add', id: number } | { type: 'ping' },
  receive: { type: 'sum', id: number, sum: number } | { type: 'pong' }
}
const other = connect<ByHand, 'type', 'id'>(async ({ signal, position = '' }) =>
  signal.aborted ? `ws://x?since=${position}` : new URL('ws://y'), {
  field: 'type',
  ref: 'id',
  WebSocket,
  ping: { message: () => ({ type: 'ping' }) },
  onMessage: (message) => expectType<ByHand['receive']>()(message),
  onDrop: (message) => expectType<ByHand['send']>()(message),
  giveUp: ({ attempts, opened }) => opened && attempts > 3
})
void (async () => expectType<number>()((await other.request({ type: 'add' })).sum))
// @ts-expect-error -- the field is `type`
connect<ByHand, 'type'>('ws://x', { field: 'event' })
// @ts-expect-error -- no such message
connect<ByHand>('ws://x', { ping: { message: () => ({ type: 'pong' }) } })
// @ts-expect-error -- no such policy
connect('ws://x', { queue: { policy: 'drop' } })
// @ts-expect-error -- no such option
connect('ws://x', { retries: 3 })

// `onOpen` needs `scope`, also in options that are passed on.
type ByHandOptions = ClientOptions<ByHand, 'event', 'ref'>
const connectWith = (options: ByHandOptions): unknown =>
  connect<ByHand>('ws://x', { maxWaitMs: 5, ...options })
connect('ws://x', { onOpen () {}, scope: () => 'chat' })
connectWith({ scope: () => 1 })
// @ts-expect-error -- no `scope`
connect('ws://x', { onOpen () {} })
// @ts-expect-error -- no `scope`
connectWith({ onOpen () {}, WebSocket: withPolling() })
// @ts-expect-error -- `scope` is a function
connect('ws://x', { onOpen () {}, scope: 'chat' })
export const withPart = (options: Omit<ByHandOptions, 'auth' | 'onOpen'>): unknown =>
  connectWith(options)
export const withScope = (options: Partial<ByHandOptions>): unknown =>
  connectWith({ ...options, scope: () => 'chat' })

// Without a contract messages are unknown.
connect('ws://x').on('said', (message) => expectType<unknown>()(message))

// Options that are declared as interfaces, and options that a program reads back.
interface Limits { maxMessages: number, maxBytes: number }
interface PacedLimits extends Limits { messagesPerSecond?: number }
export const withLimits = (queue: Limits | PacedLimits): unknown => connect('ws://x', { queue })
connect('ws://x', { queue: { maxBytes: 1, messagesPerSecond: 5 } })
// @ts-expect-error -- a misspelt option
connect('ws://x', { queue: { messagesPerSeconds: 5 } })

export function readOptions (options: ClientOptions<ByHand, 'type', 'id'>): QueueOptions {
  expectType<number | undefined>()(options.queue?.messagesPerSecond)
  return options.queue ?? {}
}

// @ts-expect-error -- `messagesPerSecond` is missing
export const queue: Required<QueueOptions> = { maxMessages: 1, maxBytes: 1, policy: 'refuse' }

connect('ws://x', { ping: true })
connect('ws://x', { ping: { intervalMs: 5 } })
// @ts-expect-error -- a misspelt option
connect('ws://x', { ping: { interval: 5 } })

connect('ws://x', { WebSocket: withPolling(WebSocket, { headers: {} }) })
// @ts-expect-error -- a misspelt option
withPolling(WebSocket, { header: {} })

export function withCodecs (codec: Codec, bySubprotocol: Record<string, Codec>): void {
  connect('ws://x', { codec })
  connect('ws://x', { codec: bySubprotocol })
  connect('ws://x', { codec: { json: codec } })
  // @ts-expect-error -- not a codec
  connect('ws://x', { codec: { json: 1 } })
  // @ts-expect-error -- `decode` and `opcode` are missing
  connect('ws://x', { codec: { encode: String } })
  connect('ws://x', {
    codec: { opcode: 'text', decode: String, encode: (message) => JSON.stringify(message) }
  })
}

// Without a contract, any request compiles.
void connect('ws://x').request({ event: 'buy' }).then((result) => expectType<unknown>()(result))
