// What 0.4.0 adds to 0.3.0.
import Fastify from 'fastify'
import websock, {
  errorCodes, topic, typed, type AddedMessage, type AskOptions, type CodecOption, type EngineLog,
  type KeptOptions, type KeptStats, type MixedCodec, type NumberedMessage, type Position,
  type WebsocketHandler
} from 'fastify-websock'
import { connect, type RequestOptions } from 'fastify-websock/client'
import { localEngine, type LocalEngineOptions } from 'fastify-websock/local'
import { MemoryNetwork } from 'fastify-websock/testing/engines'

interface Say { event: 'say', text: string, ref?: string }
interface Said { event: 'said', text: string, ref?: string }
interface Confirm { event: 'confirm', text: string }
interface Answer { allow: boolean }

declare const Database: NonNullable<LocalEngineOptions['Database']>
const app = Fastify()
await app.register(websock, { engine: localEngine('a', { Database }), taskOverflow: 'wait' })

// Idempotency ids
const room = topic<{ Message: Said }>('room', { keep: { messages: 10, ms: 1000 } })
const once: KeptOptions = { id: ['ann', undefined] }
export const position: Position | undefined =
  await app.websock.broadcast(room, { event: 'said', text: 'x' }, once)
export const { held, lost }: KeptStats = app.websock.stats().kept

// Questions to the client, and replacing a connection
const ask: AskOptions = { timeoutMs: 1, signal: AbortSignal.timeout(1) }
export const handler: WebsocketHandler<{ Receive: Say, Send: Said | Confirm, Answer: Answer }> = {
  async handleIn ({ text }, _state, ws) {
    const { allow } = await ws.ask({ event: 'confirm', text }, ask)
    return ws.push(allow ? [{ event: 'said', text }] : [])
  },
  handlePresence ({ joins, leaves }, _state, ws) {
    ws.log.info({ first: joins[0]?.first, last: leaves[0]?.last })
  }
}
export const answer: Answer = await app.websock.ref('a.b').ask<Answer>({ event: 'confirm' })
export const replaced: boolean = await app.websock.ref('a.b').replace()
export const isUnanswered = (error: unknown): boolean =>
  error instanceof errorCodes.FST_WEBSOCK_NO_ANSWER

// Codecs
const mixed: MixedCodec = { decode: (data) => data, decodeAll: (data) => [data], encode: String }
const bySubprotocol: CodecOption = { 'v1.text': mixed }
app.get('/', {
  schema: { websocket: { receive: typed<Say>(), send: typed<Said>(), answer: typed<Answer>() } },
  websocketOptions: { codec: bySubprotocol },
  websocketHandler: { handleIn: ({ text }, _state, ws) => ws.push({ event: 'said', text }) }
})

// Engines
export const network = new MemoryNetwork({ log: true })
network.forget()
export const appendOnce: EngineLog['appendOnce'] = undefined
export const describe = ({ number }: NumberedMessage): AddedMessage =>
  ({ id: `${number}`, isNew: true })

// The client
const client = connect<{ send: Say | Answer, receive: Said | Confirm }>('ws://a', {
  queue: { messagesPerSecond: 5 }
})
const retry: RequestOptions = { retry: true, timeoutMs: 1 }
export const response: Said | Confirm = await client.request({ event: 'say', text: 'x' }, retry)
client.answer('confirm', async ({ text }) => ({ allow: text === 'x' }))
