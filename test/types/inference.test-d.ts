/* The types that callbacks get from a route's schemas, with each type provider and without one. */
import type { IncomingHttpHeaders } from 'node:http'
import Fastify, { type FastifyRequest } from 'fastify'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { z } from 'zod'
import websock, {
  pingFrame, typed, withTypeProvider, type ContractOf, type ControlFrame, type InvalidMessage,
  type RawMessage, type TerminateReason, type WebsocketHandler, type WebsocketRef,
  type WebsocketTimer
} from '../../src/index.ts'
import { expectType, same } from './expect.ts'

interface Say { event: 'say', text: string }
interface Leave { event: 'leave' }
interface Tick { tick: number }

// ── TypeBox
const typebox = Fastify().withTypeProvider<TypeBoxTypeProvider>()
typebox.get('/rooms/:room', {
  schema: {
    params: Type.Object({ room: Type.String() }),
    querystring: Type.Object({ since: Type.Optional(Type.Integer({ minimum: 0 })) }),
    headers: Type.Object({ 'X-Trace': Type.String() }),
    websocket: {
      receive: Type.Union([
        Type.Object({ event: Type.Literal('say'), text: Type.String() }),
        Type.Object({ event: Type.Literal('leave') })
      ]),
      send: Type.Union([
        Type.Object({ event: Type.Literal('said'), text: Type.String() }),
        Type.Object({ event: Type.Literal('count'), count: Type.Integer() })
      ]),
      info: Type.Object({ tick: Type.Integer() })
    }
  },
  websocketHandler: {
    init ({ params, query, headers, request }, ws) {
      expectType<{ room: string }>()(params)
      expectType<{ since?: number }>()(query)
      expectType<string>()(headers['x-trace'])
      expectType<string | undefined>()(headers.origin)
      expectType<FastifyRequest>()(request)
      expectType<string>()(ws.id)
      expectType<AbortSignal>()(ws.signal)
      expectType<string | null>()(ws.subprotocol)
      expectType<number>()(ws.bufferedBytes)
      expectType<WebsocketRef<Tick>>()(ws.ref)
      return ws.ok({ room: params.room, timer: ws.postInterval({ tick: 1 }, 1000) })
    },
    async guard (message, state, ws) {
      expectType<Say | Leave>()(message)
      expectType<WebsocketTimer>()(state.timer)
      if (message.event === 'say' && message.text === '') {
        return ws.push({ event: 'count', count: 0 })
      }
      if (message.event === 'leave') return ws.stop('normal', 4000)
      return ws.ok({ ...state, room: 'other' })
    },
    on: {
      event: {
        say (message, state, ws) {
          expectType<Say>()(message)
          expectType<WebsocketTimer>()(state.timer)
          return ws.push([
            { event: 'said', text: message.text },
            pingFrame('x'),
            { event: 'count', count: 1 }
          ])
        },
        async leave (message) { expectType<Leave>()(message) }
      }
    },
    handleIn (message, _state, ws) {
      expectType<Say | Leave>()(message)
      if (message.event === 'leave') {
        return ws.stop('restart', [3000, 'bye'], { event: 'count', count: 0 })
      }
      return ws.push({ event: 'said', text: message.text })
    },
    handleInfo (info) { expectType<Tick>()(info) },
    handleControl (frame) { expectType<ControlFrame>()(frame) },
    handleInvalid (problem) { expectType<InvalidMessage>()(problem) },
    terminate (reason) {
      expectType<TerminateReason>()(reason)
      if (reason.type === 'remote') same<typeof reason.code, number>(true)
      if (reason.type === 'error') same<typeof reason.error, unknown>(true)
    }
  }
})

// A discriminator can be a number.
typebox.get('/opcodes', {
  schema: {
    websocket: {
      receive: Type.Union([
        Type.Object({ op: Type.Literal(1), beat: Type.Integer() }),
        Type.Object({ op: Type.Literal(2), token: Type.String() })
      ])
    }
  },
  websocketHandler: {
    on: {
      op: {
        1 (m) { expectType<{ op: 1, beat: number }>()(m) },
        2 (m) { expectType<{ op: 2, token: string }>()(m) }
      }
    }
  }
})

// It can also be a boolean, or an item of a tuple.
typebox.get('/arrays', {
  schema: {
    websocket: {
      receive: Type.Union([
        Type.Tuple([Type.Literal(2), Type.String()]), Type.Tuple([Type.Literal(3), Type.Integer()])
      ])
    }
  },
  websocketHandler: {
    on: {
      0: {
        2 (m) { expectType<[2, string]>()(m) },
        3 (m) { expectType<[3, number]>()(m) }
      }
    }
  }
})
typebox.get('/booleans', {
  schema: { websocket: { receive: typed<{ ok: true, n: 1 } | { ok: false, why: string }>() } },
  websocketHandler: { on: { ok: { true (m) { void m.n }, false (m) { void m.why } } } }
})

// A message that is an array must be wrapped in an array of messages.
typebox.get('/lists', {
  schema: { websocket: { send: Type.Array(Type.Integer()) } },
  websocketHandler: {
    handleIn (_message, _state, ws) {
      // @ts-expect-error -- would be two messages, 1 and 2
      if (ws.id === '') return ws.push([1, 2])
      return ws.push([[1, 2]])
    }
  }
})

// ── zod
const zod = Fastify().withTypeProvider<ZodTypeProvider>()
zod.get('/:id', {
  schema: {
    params: z.object({ id: z.coerce.number() }),
    websocket: {
      receive: z.discriminatedUnion('event', [
        z.object({ event: z.literal('say'), text: z.string() }),
        z.object({ event: z.literal('leave') })
      ]),
      send: z.object({ count: z.number() })
    }
  },
  websocketHandler: {
    init: ({ params }, ws) => ws.ok(params),
    on: {
      event: {
        say (message, state, ws) {
          expectType<Say>()(message)
          expectType<{ id: number }>()(state)
          return ws.push({ count: state.id })
        }
      }
    },
    handleIn (message, _state, ws) {
      expectType<Say | Leave>()(message)
      // @ts-expect-error -- `count` is a number
      return ws.push({ count: '1' })
    }
  }
})

// ── no type provider: raw messages, or types without a schema, or generics
const plain = Fastify()
plain.get('/raw', {
  websocketHandler: {
    init ({ params, headers }, ws) {
      expectType<unknown>()(params)
      expectType<IncomingHttpHeaders>()(headers)
      expectType<string | undefined>()(headers.origin)
      return ws.push(['text', Buffer.of(1), { opcode: 'binary', data: Buffer.of(2) }], { n: 1 })
    },
    handleIn (message, state, ws) {
      expectType<RawMessage>()(message)
      expectType<{ n: number }>()(state)
      return ws.push(message)
    },
    handleInfo (info) { expectType<unknown>()(info) }
  }
})
plain.get('/typed', {
  schema: { websocket: { receive: typed<Say | Leave>(), send: typed<Say>(), info: typed<Tick>() } },
  websocketHandler: {
    on: {
      event: {
        say: (message, _state, ws) => ws.push(message),
        leave: (_message, _state, ws) => ws.stop()
      }
    },
    handleInfo (info) { expectType<Tick>()(info) }
  }
})
// Route generics work with and without Fastify's own.
plain.get<{ Receive: Say, Send: Say, State: { n: number } }>('/generics', {
  websocketHandler: {
    init: (_args, ws) => ws.ok({ n: 1 }),
    on: { event: { say: (message, state, ws) => ws.push(message, { n: state.n + 1 }) } }
  }
})

void typebox.register(websock, { maxMessageBytes: 1, prefix: '/x' })
void typebox.register(websock, () => ({ compress: true }))

// ── questions to the client
const Confirm = Type.Object({ event: Type.Literal('confirm'), text: Type.String() })
const Answer = Type.Object({ allow: Type.Boolean() })
const question = { event: 'confirm', text: 'Delete?' } as const
export const asking = withTypeProvider<TypeBoxTypeProvider>().defineWebsocketRoute({
  schema: { websocket: { send: Confirm, answer: Answer } },
  websocketHandler: {
    async init (_args, ws) {
      expectType<{ allow: boolean }>()(await ws.ask(question, { timeoutMs: 1, signal: ws.signal }))
      expectType<{ allow: boolean }>()(await ws.ask((ref) => ({ ...question, text: ref })))
      // @ts-expect-error -- no such question
      await ws.ask({ event: 'confirm', txt: '' })
      // @ts-expect-error -- the `answer` schema determines the type
      expectType<string>()(await ws.ask<string>(question))
    }
  }
})
expectType<boolean>()({} as ContractOf<typeof asking>['Answer']['allow'])
typebox.get('/', {
  schema: { websocket: { send: Confirm } },
  websocketHandler: {
    async init (_args, ws) {
      expectType<unknown>()(await ws.ask(question))
      expectType<Say>()(await ws.ask<Say>(question))
      expectType<Say>()(await ws.server.websock.ref(ws.id).ask<Say>(question))
    }
  }
})
export const asks: WebsocketHandler<{ Send: Say, Answer: Leave }> = {
  handleInfo: async (_info, _state, ws) => {
    expectType<Leave>()(await ws.ask({ event: 'say', text: '' }))
  }
}
