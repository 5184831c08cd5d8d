// An app on TypeBox 0.34. scripts/test-peers.js compiles and runs it beside the packed package.
import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import { Type, type Static } from '@sinclair/typebox'
import Fastify, { type FastifyRequest } from 'fastify'
import websock, { createProcedure, withTypeProvider } from 'fastify-websock'
import { connect } from 'fastify-websock/testing'
import { checkApp, findUser } from './check-app.js'

const Params = Type.Object({ room: Type.String() })
const Query = Type.Object({ nick: Type.String() })
const Name = Type.String({ minLength: 1 })
const User = Type.Object({ name: Name })
const Invite = Type.Object({ event: Type.Literal('invite'), name: Name })
const Leave = Type.Object({ event: Type.Literal('leave') })
const Invited = Type.Object({ event: Type.Literal('invited'), room: Type.String(), user: User })

const procedure = createProcedure<{ TypeProvider: TypeBoxTypeProvider }>()
const route = withTypeProvider<TypeBoxTypeProvider>().defineWebsocketRoute({
  schema: {
    params: Params,
    querystring: Query,
    websocket: { receive: Type.Union([Invite, Leave]), send: Invited }
  },
  websocketHandler: {
    init: ({ params }, ws) => ws.ok({ room: params.room }),
    on: {
      event: {
        invite ({ name }, { room }, ws) {
          return ws.push({ event: 'invited', room, user: findUser(name) })
        },
        leave: (_message, _state, ws) => ws.stop('normal')
      }
    },
    procedures: {
      find: procedure.query({ input: User, output: User, handler: ({ name }) => findUser(name) })
    }
  }
})

type RoomRequest = FastifyRequest & { params: Static<typeof Params>, query: Static<typeof Query> }

const app = Fastify().withTypeProvider<TypeBoxTypeProvider>()
await app.register(websock)
app.get('/:room', {
  ...route,
  async preHandler (request: RoomRequest, reply) {
    if (request.params.room === 'staff' && request.query.nick !== 'admin') {
      return reply.code(403).send()
    }
  }
})

await checkApp((url) => connect<typeof route>(app, url, { timeoutMs: 20_000 }))
await app.close()

/** Never called. The compiler fails if it accepts one of these mistakes. */
export async function wrongTypes () {
  const client = await connect<typeof route>(app, '/')
  // @ts-expect-error A message's name is a string.
  client.send({ event: 'invite', name: 1 })
  // @ts-expect-error So is an input's.
  await client.api.find({ name: 1 })
  // @ts-expect-error And an output's.
  procedure.query({ output: User, handler: () => ({ name: 1 }) })

  app.get('/:room', {
    schema: { websocket: { send: Invited } },
    websocketHandler: {
      handleIn (_message, _state, ws) {
        // @ts-expect-error `send` declares the room as a string.
        ws.send({ event: 'invited', room: 1, user: { name: 'bob' } })
      }
    }
  })

  type WrongRequest = FastifyRequest & { params: { room: number } }
  // @ts-expect-error The annotation contradicts the schema.
  app.get('/:room', { ...route, async preHandler (_request: WrongRequest, _reply) {} })
}
