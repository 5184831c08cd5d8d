/* Hooks beside a defined route, and helpers that accept `ws`, as in docs/guides/typescript.md. */
import Fastify, { type FastifyRequest } from 'fastify'
import type { FastifyPluginAsyncTypebox, TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import type { FastifyPluginAsyncZod, ZodTypeProvider } from 'fastify-type-provider-zod'
import { Type, type Static } from 'typebox'
import { z } from 'zod'
import { typed, withTypeProvider, type WebsocketContext } from '../../src/index.ts'
import { expectType } from './expect.ts'

const app = Fastify().withTypeProvider<TypeBoxTypeProvider>()
const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()

const Params = Type.Object({ id: Type.Integer() })
const Query = Type.Object({ nick: Type.String() })
const schema = {
  params: Params,
  querystring: Query,
  response: { 403: Type.Object({ reason: Type.String() }) }
}
const route = defineWebsocketRoute({
  schema,
  websocketHandler: { init: ({ params }, ws) => ws.ok({ id: params.id }) }
})

// An annotated hook has typed params and a typed query, with `get` and with `route`.
type Annotated = FastifyRequest<{
  Params: Static<typeof Params>, Querystring: Static<typeof Query>
}>
export const withTypebox: FastifyPluginAsyncTypebox = async (app) => {
  app.get('/get/:id', {
    ...route,
    async preHandler (request: Annotated, _reply) {
      expectType<number>()(request.params.id)
      expectType<string>()(request.query.nick)
    }
  })
  app.route({
    ...route,
    method: 'GET',
    url: '/route/:id',
    async preHandler (request: Annotated, _reply) { expectType<number>()(request.params.id) }
  })
}

// The guide teaches an intersection.
type Intersected = FastifyRequest & { params: Static<typeof Params>, query: Static<typeof Query> }
app.route({
  ...route,
  method: 'GET',
  url: '/intersected/:id',
  async preHandler (request: Intersected, _reply) {
    expectType<number>()(request.params.id)
    expectType<string>()(request.query.nick)
  }
})

const ZodParams = z.object({ id: z.string() })
const zodRoute = withTypeProvider<ZodTypeProvider>().defineWebsocketRoute({
  schema: { params: ZodParams },
  websocketHandler: { init: ({ params }, ws) => ws.ok({ id: params.id }) }
})
export const withZod: FastifyPluginAsyncZod = async (app) => {
  app.get('/:id', {
    ...zodRoute,
    async preHandler (request: FastifyRequest<{ Params: z.infer<typeof ZodParams> }>, _reply) {
      expectType<string>()(request.params.id)
    }
  })
}

// Without an annotation nothing is inferred, so programs cast. Inference would reject these hooks.
app.get('/:id', {
  ...route,
  async onRequest (request) {
    expectType<unknown>()(request.params)
    // Before validation, the id is still a string, and the query has keys that the schema lacks.
    request.log.info((request.params as { id: string }).id)
    request.log.info((request.query as { token: string }).token)
  },
  async preValidation (request) { request.query = { nick: request.headers['x-nick'] } },
  async preHandler (_request, reply) { return reply.code(401).send({ message: 'Sign in' }) }
})

// `defineWebsocketRoute` declares no hooks, but accepts any that come from a spread or a variable.
const plain = { schema, websocketHandler: {} }
const withToken = {
  async onRequest (request: FastifyRequest<{ Querystring: { token: string } }>) {
    request.log.info(request.query.token)
  }
}
const inVariable = { ...plain, ...withToken }
declare const optional: { onRequest: (() => Promise<void>) | undefined }
declare const frozen: { readonly onRequest: readonly [() => Promise<void>] }
declare const untyped: { onRequest: unknown }

defineWebsocketRoute(inVariable)
defineWebsocketRoute({ ...withToken, schema, websocketHandler: {} })
defineWebsocketRoute({ ...optional, schema, websocketHandler: {} })
defineWebsocketRoute({ ...frozen, schema, websocketHandler: {} })
defineWebsocketRoute({ ...untyped, schema, websocketHandler: {} })
export const wrap = <Hooks extends { onRequest?: unknown }>(hooks: Hooks) =>
  defineWebsocketRoute({ ...hooks, schema, websocketHandler: {} })
type Argument = Parameters<typeof defineWebsocketRoute>[0]
export interface WithNamedHook extends Argument { onRequest?: string }

// Only a helper without the three results accepts the `ws` of `init`.
interface State { next: number }
type Context = WebsocketContext<{ line: string }, string, State>
declare function afterInit (ws: Context): void
declare function anywhere (ws: Omit<Context, 'ok' | 'push' | 'stop'>): void
declare function withOtherInfo (
  ws: Omit<WebsocketContext<{ line: string }, number, State>, 'ok' | 'push' | 'stop'>
): void

app.get('/log', {
  schema: {
    websocket: {
      receive: typed<'resume'>(), send: typed<{ line: string }>(), info: typed<string>()
    }
  },
  websocketHandler: {
    init (_args, ws) {
      anywhere(ws)
      // @ts-expect-error the results of `init` have no state to keep
      afterInit(ws)
      // @ts-expect-error the helper's infos are still checked
      withOtherInfo(ws)
      return ws.ok<State>({ next: 0 })
    },
    handleIn (_resume, _state, ws) {
      anywhere(ws)
      afterInit(ws)
    },
    handleInfo (_line, _state, ws) {
      anywhere(ws)
      afterInit(ws)
    },
    terminate (_reason, _state, ws) {
      anywhere(ws)
      afterInit(ws)
    }
  }
})

// `init` infers its state through `ws.ok`. Making that fit `WebsocketContext` breaks one of these.
interface User { name: string }
declare function loadUser (): Promise<User>
declare function findUser (): User | undefined

app.get('/then', {
  websocketHandler: {
    init: (_args, ws) => loadUser().then(ws.ok),
    handleIn (_message, user) { expectType<User>()(user) }
  }
})
app.get('/optional', {
  websocketHandler: {
    init: (_args, ws) => ws.ok(findUser()),
    handleIn (_message, user) { expectType<User | undefined>()(user) }
  }
})
