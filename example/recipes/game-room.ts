import { randomUUID } from 'node:crypto'
import {
  Type, type FastifyPluginAsyncTypebox, type TypeBoxTypeProvider
} from '@fastify/type-provider-typebox'
import { topic, typed, withTypeProvider } from 'fastify-websock'
import { Game, Pointers, Snapshot, type Update } from './game.ts'

const Name = Type.String({ minLength: 1, maxLength: 32 })
const Cell = Type.Integer({ minimum: 0, maximum: 8 })
const Move = Type.Object({ event: Type.Literal('move'), cell: Cell })
const Point = Type.Object({ event: Type.Literal('point'), cell: Cell })
const Rejected = Type.Object({ event: Type.Literal('rejected'), reason: Type.String() })

const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()

/** The type of the WebSocket route, for typed clients and tests. */
export type GameRoute = ReturnType<typeof buildRoute>

/** `POST /games` creates a game. Its players and spectators connect to `/games/:id`. */
export const gameRoom: FastifyPluginAsyncTypebox = async (app) => {
  // An engine shares broadcasts between processes, but not this map.
  const games = new Map<string, Game>()

  // This runs after the last `terminate`, so it also stops the grace periods that those start.
  app.addHook('onClose', async () => {
    for (const game of games.values()) {
      game.stopTimers()
    }
  })

  app.post('/games', {
    schema: { body: Type.Object({ x: Name, o: Name }) }
  }, async ({ body: names }, reply) => {
    if (names.x === names.o) {
      return reply.code(400).send({ message: 'A game needs two different players' })
    }
    const id = randomUUID()
    const game = new Game({
      names,
      onUpdate (update) {
        // The game's timers call this too, and an uncaught error in a timer ends the process.
        try {
          app.websock.broadcast(topicOf(id), update)
        } catch (error) {
          app.log.error(error)
        }
      },
      onExpire () {
        games.delete(id)
        app.websock.publish(topicOf(id), 'expired')
      }
    })
    games.set(id, game)
    return reply.code(201).send({ id })
  })

  app.get('/games/:id', buildRoute(games))
}

function buildRoute (games: ReadonlyMap<string, Game>) {
  return defineWebsocketRoute({
    schema: {
      params: Type.Object({ id: Type.String() }),
      querystring: Type.Object({ name: Name }),
      websocket: {
        receive: Type.Union([Move, Point]),
        send: Type.Union([Snapshot, Pointers, Rejected]),
        info: typed<'expired'>()
      }
    },
    websocketOptions: { maxMessageBytes: 1024, rateLimit: { messages: 100, over: 'wait' } },
    websocketHandler: {
      init ({ params, query }, ws) {
        const game = games.get(params.id)
        if (game === undefined) {
          return ws.stop('normal', [4404, 'no such game'])
        }
        const mark = game.markOf(query.name)
        if (mark !== undefined) {
          const previous = game.connect(mark, ws.id)
          if (previous !== undefined) {
            ws.server.websock.ref(previous).close(4409, 'playing elsewhere')
          }
        }
        ws.subscribe(topicOf(params.id))
        return ws.push(game.snapshot(), { game, mark })
      },
      on: {
        event: {
          move ({ cell }, { game, mark }, ws) {
            const reason = mark === undefined ? 'spectators cannot move' : game.move(mark, cell)
            if (reason !== undefined) {
              return ws.push({ event: 'rejected', reason })
            }
          },
          point ({ cell }, { game, mark }) {
            if (mark !== undefined) {
              game.point(mark, cell)
            }
          }
        }
      },
      // By default the connection would close with 1008, and the player could forfeit the game.
      handleInvalid ({ error }, _state, ws) {
        return ws.push({ event: 'rejected', reason: error.message })
      },
      handleInfo: (_expired, _state, ws) => ws.stop('normal', [1000, 'the game is over']),
      // The game is in this process, so a broker outage must not disconnect its players.
      handleGap () {},
      terminate (_reason, state, ws) {
        // There is no state if `init` has rejected the connection.
        if (state?.mark !== undefined) {
          state.game.disconnect(state.mark, ws.id)
        }
      }
    }
  })
}

function topicOf (gameId: string) {
  return topic<{ Message: Update, Info: 'expired' }>(`game ${gameId}`)
}
