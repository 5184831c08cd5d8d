/* How the state's type is inferred from `init`, and the limits of that inference. */
import Fastify from 'fastify'
import { Type, type Static, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import {
  createProcedure, type NoStateFromInitAbove, type Result, type WebsocketContext
} from '../../src/index.ts'
import { same } from './expect.ts'

const app = Fastify().withTypeProvider<TypeBoxTypeProvider>()
const Msg = Type.Object({ event: Type.Literal('m'), list: Type.Array(Type.String()) })
type Message = Static<typeof Msg>
interface N { n: number }
interface Phased { phase: 'lobby' | 'game', user: string | null }
const schema = {
  params: Type.Object({ id: Type.String() }),
  websocket: { receive: Msg, send: Msg }
}

app.get('/async-and-branches', {
  schema,
  websocketHandler: {
    async init ({ params }, ws) {
      if (params.id === 'x') return ws.stop('normal', 1008)
      if (params.id === 'y') return ws.push({ event: 'm', list: [] }, { n: 1 })
      return ws.ok({ n: 1 })
    },
    handleIn (_m, s) { same<typeof s, { n: number }>(true) },
    // Only `terminate` runs after a stop without a state.
    terminate (_r, s) { same<typeof s, { n: number } | undefined>(true) }
  }
})

// Literal types are widened. An explicit type argument prevents that.
app.get('/widened', {
  schema,
  websocketHandler: {
    init: (_a, ws) => ws.ok({ phase: 'lobby', user: null }),
    handleIn (_m, s) { same<typeof s, { phase: string, user: null }>(true) }
  }
})
app.get('/explicit', {
  schema,
  websocketHandler: {
    init: (_a, ws) => ws.ok<Phased>({ phase: 'lobby', user: null }),
    handleIn: (_m, s, ws) => ws.ok({ ...s, phase: 'game', user: 'x' }),
    terminate (_r, s) { same<typeof s, Phased | undefined>(true) }
  }
})

function onMessage (m: Message, s: N, ws: WebsocketContext<Message, unknown, N>): Result<N> {
  return ws.push(m, s)
}
app.get('/by-reference', {
  schema,
  websocketHandler: { init: (_a, ws) => ws.ok({ n: 1 }), handleIn: onMessage }
})

app.get('/no-init', {
  schema,
  websocketHandler: {
    handleIn: (m, s, ws) => { same<typeof s, NoStateFromInitAbove>(true); return ws.push([m, m]) }
  }
})

// `init` must come before the callbacks that use the state.
app.get('/init-below', {
  schema,
  // @ts-expect-error -- the state was inferred before TypeScript reached `init`
  websocketHandler: { terminate (_r, s) { void s?.n }, init: (_a, ws) => ws.ok({ n: 1 }) }
})

// `route` infers like `get`, and every callback and result has the state of `init`.
app.route({
  method: 'GET',
  url: '/all',
  schema,
  websocketHandler: {
    init: (_a, ws) => ws.ok({ n: 1 }),
    on: { event: { m: (_m, s, ws) => ws.ok({ n: s.n + 1 }) } },
    handleInvalid: ({ error, code }, s, ws) => ws.stop(error, code, undefined, { n: s.n }),
    handleInfo: async (_info, s, ws) => ws.push([], s),
    terminate (_r, s, ws) {
      same<typeof s, { n: number } | undefined>(true)
      same<typeof ws, WebsocketContext<Message, unknown, { n: number }>>(true)
    }
  }
})

// An explicit undefined replaces the state, so the state's type must include it.
app.get('/required', {
  schema,
  websocketHandler: {
    init: (_a, ws) => ws.ok({ n: 1 }),
    handleIn (m, s, ws) {
      // @ts-expect-error
      if (s.n === 1) return ws.ok(undefined)
      // @ts-expect-error
      if (s.n === 2) return ws.push(m, s.n > 0 ? s : undefined)
      return s.n === 3 ? ws.ok() : ws.push(m)
    }
  }
})
app.get('/optional', {
  schema,
  websocketHandler: {
    init: (_a, ws) => ws.ok<N | undefined>({ n: 1 }),
    handleIn: (m, s, ws) => s?.n === 1 ? ws.ok(undefined) : ws.push(m, undefined)
  }
})
createProcedure<{ State: N }>().mutation({
  // @ts-expect-error
  handler (_input, call) { call.setState(undefined) }
})
createProcedure<{ State: N | undefined }>().mutation({
  handler (_input, call) { call.setState(undefined) }
})
