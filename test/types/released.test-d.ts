// How programs for 0.2.0 and 0.3.0 use types that have changed since. test/released/programs has
// more.
import type { FastifyBaseLogger } from 'fastify'
import type { ClientOptions, QueueOptions } from '../../src/client/index.ts'
import {
  topic, type CallbackResult, type Engine, type Position, type Result, type WebsocketHandler,
  type Websock
} from '../../src/index.ts'
import { expectType } from './expect.ts'

interface Said { event: 'said', text: string }
interface State { n: number }
const said: Said = { event: 'said', text: 'x' }
declare const websock: Websock

// 0.2.0: the result of a callback is a result or nothing.
type Handler = WebsocketHandler<{ Receive: Said, Send: Said, State: State }>
export async function describe (...args: Parameters<NonNullable<Handler['handleIn']>>) {
  const handler: Handler = { handleIn: (message, _state, ws) => ws.push(message) }
  const result: Result<State> | void = await handler.handleIn?.(...args)
  if (!result) return 'nothing'
  return result.type === 'ok' ? result.type : result.messages
}

// 0.2.0: `subscribe` returns nothing, so a callback may return it. 0.3.0: it returns a function.
const listener = { handleInfo (info: Said) { expectType<'said'>()(info.event) } }
export const handler: Handler = {
  init: async (_args, ws) => {
    if (ws.id === '') return ws.server.websock.subscribe('news', {})
    return ws.ok({ n: 1 })
  },
  handleIn: (_said, _state, ws) => ws.server.websock.subscribe<Said>('news', listener),
  terminate: (_reason, _state, ws) => ws.server.websock.subscribe('news', {})
}
export const voids: void[] = ['a', 'b'].map((name) => websock.subscribe(name, {}))
const end = websock.subscribe('news', {})
end()
export const ends: Array<() => void> = [end]
const maybe = ends.length > 0 ? websock.subscribe('news', listener) : undefined
maybe?.()
if (maybe) maybe()
export const stop = (end?: ReturnType<Websock['subscribe']>): void => end?.()

// 0.3.0: a callback may return a position, or the promise of one.
export const confirm = async (): Promise<Position | undefined> =>
  websock.broadcast(topic('kept', { keep: { messages: 5, ms: 5 } }), said)
export const confirmed: () => CallbackResult<State> = confirm

// 0.2.0: engines have no `log` and no `details`, so these names are free.
class Bus implements Engine {
  readonly name = 'bus'
  readonly maxPayloadBytes = 1000
  readonly details = 'bus.local'
  constructor (readonly log: FastifyBaseLogger) {}
  async start (): Promise<void> {}
  async subscribe (): Promise<void> {}
  async unsubscribe (): Promise<void> {}
  async publish (): Promise<void> {}
  async stop (): Promise<void> {}
}
export const create = (log: FastifyBaseLogger): Engine => new Bus(log)

// 0.2.0: `ping` is an object, and a queue has three limits. 0.3.0: `ping: true`, and a pace.
type Options = ClientOptions<{ send: Said, receive: Said }, 'event', 'ref'>
export const paced: QueueOptions = { messagesPerSecond: 5 }
export const readPace = ({ messagesPerSecond = 50 }: QueueOptions): number => messagesPerSecond
export const pings: Array<Options['ping']> = [true, { intervalMs: 5 }, { message: () => said }]
// @ts-expect-error -- a misspelt option
export const misspelt: QueueOptions = { messagesPerSeconds: 5 }
// @ts-expect-error -- a misspelt option
export const misspeltToo: Options['ping'] = { interval: 5 }
