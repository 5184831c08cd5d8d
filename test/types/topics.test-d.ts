/* Typed topics. */
import Fastify from 'fastify'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import {
  topic, typed, type CallbackResult, type Followed, type KeptTopic, type Position,
  type PresenceEntry, type Topic
} from '../../src/index.ts'
import { expectType } from './expect.ts'

interface Said { event: 'said', text: string }
interface Count { event: 'count', count: number }
interface Tick { tick: number }

const keep = { messages: 50, ms: 60_000 }
const room = topic<{ Message: Said, Info: Tick }>('room 5')
const messages = topic<{ Message: Said | Count }>('messages')
const infos = topic<{ Info: Tick }>('infos')
const kept = topic<{ Message: Said }>('kept', { keep })
expectType<Topic<Said, Tick>>()(room)
expectType<KeptTopic<Said>>()(kept)

const app = Fastify().withTypeProvider<TypeBoxTypeProvider>()
const send = Type.Object({ event: Type.Literal('said'), text: Type.String() })
app.get('/rooms/:room', {
  schema: { websocket: { send, info: typed<Tick | 'other'>() } },
  websocketHandler: {
    async init (_args, ws) {
      // A topic may use a subset of the route's messages and infos.
      ws.subscribe(room)
      ws.subscribe('untyped')
      // @ts-expect-error -- this route cannot send a count
      ws.subscribe(messages)
      // @ts-expect-error -- this route does not accept such infos
      ws.subscribe(topic<{ Info: string }>('strings'))
      // @ts-expect-error -- an object with a name is not a topic
      ws.subscribe({ name: 'x' })
      ws.track(messages, 'ann', { since: 1 })
      expectType<Followed>()(await ws.follow(kept, 'since', { last: 50 }))
      // @ts-expect-error -- this route cannot send a count
      await ws.follow(topic<{ Message: Count }>('counts', { keep }))
      // @ts-expect-error -- a plain name has no retention
      await ws.follow('kept')
      // @ts-expect-error -- a kept topic cannot exclude the sender
      ws.broadcast(kept, { event: 'said', text: 'hi' })

      await ws.append(kept, { event: 'said', text: 'hi' }, { id: ['ann', 42] })
      // @ts-expect-error -- the id is required
      await ws.append(kept, { event: 'said', text: 'hi' })
      // @ts-expect-error -- a message of another type
      await ws.append(kept, { event: 'said', text: 1 }, { id: 'a' })
      // @ts-expect-error -- the topic is not kept
      await ws.append(room, { event: 'said', text: 'hi' }, { id: 'a' })
    }
  }
})
// @ts-expect-error -- without a `send` schema only strings and bytes can be sent
app.get('/raw', { websocketHandler: { init: (_args, ws) => ws.subscribe(room) } })

const { websock } = app
expectType<void>()(websock.broadcast(messages, { event: 'count', count: 1 }, { except: 'me' }))
expectType<Promise<Position | undefined>>()(websock.broadcast(kept, { event: 'said', text: 'hi' }))
const ref: string | undefined = 'ref'
void websock.broadcast(kept, { event: 'said', text: 'hi' }, { id: ['ann', ref] })
// @ts-expect-error -- only kept topics deduplicate
websock.broadcast(messages, { event: 'count', count: 1 }, { id: 'ann' })
websock.publish('untyped', 5)
// @ts-expect-error -- `tick` is a number
websock.publish(room, { tick: '1' })
// @ts-expect-error -- this topic has no infos
websock.publish(messages, { tick: 1 })
// @ts-expect-error -- this topic has no messages
websock.broadcast(infos, { event: 'said', text: 'hi' })
// @ts-expect-error -- a topic without types accepts nothing
websock.broadcast(topic('bare'), 'x')
websock.subscribe(room, { handleInfo (info) { expectType<Tick>()(info) } })
const unsubscribe = websock.subscribe('untyped', {})
expectType<() => void>()(unsubscribe)
websock.subscribe<Tick>('untyped', { handleInfo (info) { expectType<Tick>()(info) } })
// @ts-expect-error -- the function that unsubscribes is not a result
export const subscribes: () => CallbackResult<number> = () => websock.subscribe('untyped', {})
// The position of a broadcast is one, so an arrow callback can end with it.
export const broadcasts: () => CallbackResult<number> =
  () => websock.broadcast(kept, { event: 'said', text: 'hi' })
// @ts-expect-error -- the infos of the topic are not strings
websock.subscribe(room, { handleInfo (info: string) { void info } })
expectType<PresenceEntry[]>()(websock.presence(room))
// @ts-expect-error -- a misspelt type
topic<{ Messages: Said }>('x')
// @ts-expect-error -- a kept topic carries broadcasts only
topic<{ Message: Said, Info: Tick }>('kept', { keep })
// @ts-expect-error -- both limits are required
topic('kept', { keep: { messages: 50 } })
