import { randomUUID } from 'node:crypto'
import {
  Type, type FastifyPluginAsyncTypebox, type TypeBoxTypeProvider
} from '@fastify/type-provider-typebox'
import { createProcedure } from 'fastify-websock'

interface Player {
  /** The only session that may connect. */
  session: string
  /** The address of the newest connection. */
  address?: string
  steps: number
}

const Name = Type.String({ minLength: 1, maxLength: 32 })

const procedure = createProcedure<{
  State: { player: Player, steps: number }
  TypeProvider: TypeBoxTypeProvider
}>()

const walk = procedure.mutation({
  handler (_input, { state, setState }) {
    const steps = state.steps + 1
    setState({ ...state, steps })
    return { steps }
  }
})

/** Each player has one connection, which continues with the state of the previous one. */
export const takeover: FastifyPluginAsyncTypebox = async (app) => {
  const players = new Map<string, Player>()

  // The page calls this when the user chooses to play there, and never automatically.
  app.post('/sessions', {
    schema: { body: Type.Object({ name: Name }) }
  }, async ({ body: { name } }) => {
    const session = randomUUID()
    const player = players.get(name) ?? { session, steps: 0 }
    player.session = session
    players.set(name, player)
    return { session }
  })

  app.get('/ws/game', {
    schema: { querystring: Type.Object({ name: Name, session: Type.String() }) },
    websocketHandler: {
      async init ({ query: { name, session } }, ws) {
        const player = players.get(name)
        if (player?.session !== session) {
          return ws.stop('normal', [4409, 'the session has ended'])
        }
        const previous = player.address
        player.address = ws.id
        if (previous !== undefined) {
          // If this exceeds `initTimeoutMs`, this connection closes with 1011, and its client
          // tries again.
          await app.websock.ref(previous).replace()
        }
        return ws.ok({ player, steps: player.steps })
      },
      procedures: { walk },
      terminate (_reason, state) {
        // There is no state if `init` has rejected the connection.
        if (state !== undefined) {
          state.player.steps = state.steps
        }
      }
    }
  })
}
