/* Mistakes that must not compile. */
import Fastify from 'fastify'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import websock, { typed, type WebsocketHandler } from '../../src/index.ts'

const app = Fastify().withTypeProvider<TypeBoxTypeProvider>()
const schema = {
  params: Type.Object({ id: Type.String() }),
  websocket: {
    receive: Type.Union([
      Type.Object({ event: Type.Literal('say'), text: Type.String() }),
      Type.Object({ event: Type.Literal('leave') })
    ]),
    send: Type.Object({ count: Type.Integer() }),
    info: typed<'tick'>()
  }
}
app.get('/push-list', {
  schema,
  // @ts-expect-error -- each message of an array is checked
  websocketHandler: { handleIn: (_m, _s, ws) => ws.push([{ count: 1 }, { cuont: 1 }]) }
})
// @ts-expect-error -- `init` is bound by the `send` schema too
app.get('/push-init', { schema, websocketHandler: { init: (_a, ws) => ws.push({}, 1) } })
app.get('/push-raw', {
  schema: { websocket: { receive: Type.String() } },
  // @ts-expect-error -- without a `send` schema only strings and bytes can be sent
  websocketHandler: { handleIn: (_m, _s, ws) => ws.push({ count: 1 }) }
})
app.get('/params-type', {
  schema,
  // @ts-expect-error -- a handler for other params
  websocketHandler: { init: ({ params }: { params: { id: number } }, ws) => ws.ok(params.id) }
})
// @ts-expect-error -- `kind` is not a discriminator
app.get('/field', { schema, websocketHandler: { on: { kind: { say () {} } } } })

const opcodes = { websocket: { receive: typed<{ op: 1 } | { op: 2 }>() } }
// @ts-expect-error -- nothing handles the opcode 2
app.get('/opcodes', { schema: opcodes, websocketHandler: { on: { op: { 1 () {} } } } })
const arrays = { websocket: { receive: typed<[2, string] | [3, string]>() } }
// @ts-expect-error -- nothing handles arrays that begin with 3
app.get('/arrays', { schema: arrays, websocketHandler: { on: { 0: { 2 () {} } } } })

// ── the guard
// @ts-expect-error -- the guard receives the whole union
app.get('/guard', { schema, websocketHandler: { guard (m) { void m.text }, handleIn () {} } })
// @ts-expect-error -- the guard returns a result, not a boolean
app.get('/guard-boolean', { schema, websocketHandler: { guard: () => true, handleIn () {} } })
app.get('/guard-push', {
  schema,
  // @ts-expect-error -- the guard is bound by the `send` schema too
  websocketHandler: { guard: (_m, _s, ws) => ws.push({ count: 'one' }), handleIn () {} }
})
// @ts-expect-error -- a timer's info must match the `info` schema
app.get('/timer', { schema, websocketHandler: { init: (_a, ws) => { ws.postAfter('tock', 1) } } })
// @ts-expect-error -- so must the info of a deadline
app.get('/deadline', { schema, websocketHandler: { init: (_a, ws) => { ws.postAt('tock', 0) } } })
// @ts-expect-error -- a deadline cannot be null, unlike the time of `closeAt`
app.get('/no-time', { schema, websocketHandler: { init: (_a, ws) => { ws.postAt('tick', null) } } })
// @ts-expect-error -- `handleInfo` cannot expect another type
app.get('/info-in', { schema, websocketHandler: { handleInfo: (info: 'tock') => { void info } } })
app.get('/state-push', {
  schema,
  websocketHandler: {
    init: (_a, ws) => ws.ok({ n: 1 }),
    // @ts-expect-error -- the state in a push must have the type of init's
    handleIn: (_m, _s, ws) => ws.push([], { m: 1 })
  }
})
// @ts-expect-error -- in `init`, `ws.ok` needs the state
app.get('/state-empty', { schema, websocketHandler: { init: (_a, ws) => ws.ok() } })
app.get('/detail', {
  schema,
  // @ts-expect-error -- a detail is a code, or a code and a reason
  websocketHandler: { handleIn: (_m, _s, ws) => ws.stop('normal', 'bye') }
})
// @ts-expect-error -- `terminate` returns nothing
app.get('/terminate', { schema, websocketHandler: { terminate: (_r, _s, ws) => ws.ok() } })
// @ts-expect-error -- cannot be combined with `wsHandler`
app.get('/foreign', { schema, wsHandler: () => {}, websocketHandler: {} })
// @ts-expect-error -- a WebSocket route must use GET
app.route({ method: 'POST', url: '/post', schema, websocketHandler: {} })
// @ts-expect-error -- only the plugin has this option
app.get('/plugin-option', { schema, websocketOptions: { maxConnections: 1 }, websocketHandler: {} })
app.get('/codec', {
  schema,
  websocketOptions: {
    // @ts-expect-error -- a text codec decodes strings
    codec: { opcode: 'text', decode: (data: Uint8Array) => data, encode: () => '' }
  },
  websocketHandler: {}
})
// @ts-expect-error -- a misspelt option
void app.register(websock, { maxMessageByte: 1 })
// @ts-expect-error -- an option of the wrong type
void app.register(websock, { checkOrigin: 'https://example.com' })

// ── a handler with explicit types
type Chat = WebsocketHandler<{
  Params: { id: string }
  Receive: string
  Send: number
  State: { n: number }
}>
// @ts-expect-error -- this handler sends numbers
export const chat: Chat = { handleIn: (_message, _state, ws) => ws.push('1') }
declare const ready: Chat
// @ts-expect-error -- the handler's messages differ from the route's
app.get('/by-type', { schema, websocketHandler: ready })
app.get('/fits', {
  schema: { params: schema.params, websocket: { receive: typed<string>(), send: typed<number>() } },
  websocketHandler: ready
})
