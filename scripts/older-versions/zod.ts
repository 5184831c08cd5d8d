// An app on zod 3. scripts/test-peers.js compiles and runs it beside the packed package.
import Fastify, { type FastifyRequest } from 'fastify'
import {
  serializerCompiler, validatorCompiler, type ZodTypeProvider
} from 'fastify-type-provider-zod'
import websock, { createProcedure, withTypeProvider } from 'fastify-websock'
import { connect } from 'fastify-websock/testing'
import { z } from 'zod'
import { checkApp, findUser } from './check-app.js'

const Params = z.object({ room: z.string() })
const Query = z.object({ nick: z.string() })
const Name = z.string().min(1)
const User = z.object({ name: Name })
const Invite = z.object({ event: z.literal('invite'), name: Name })
const Leave = z.object({ event: z.literal('leave') })
const Invited = z.object({ event: z.literal('invited'), room: z.string(), user: User })

const procedure = createProcedure<{ TypeProvider: ZodTypeProvider }>()
const route = withTypeProvider<ZodTypeProvider>().defineWebsocketRoute({
  schema: {
    params: Params,
    querystring: Query,
    websocket: { receive: z.discriminatedUnion('event', [Invite, Leave]), send: Invited }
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

type RoomRequest = FastifyRequest & { params: z.infer<typeof Params>, query: z.infer<typeof Query> }

const app = Fastify().withTypeProvider<ZodTypeProvider>()
app.setValidatorCompiler(validatorCompiler)
app.setSerializerCompiler(serializerCompiler)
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
