import { Type, type FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'
import type { Pool } from 'pg'

// CREATE TABLE players (name text PRIMARY KEY, newest text, before text, writer text, state jsonb)

interface State { steps: number, coins: number }

/** A player goes on with the newest connection, on any node, where the last one stopped. */
export const game: FastifyPluginAsyncTypebox<{ db: Pool }> = async (app, { db }) => {
  const save = async (name: string, id: string, state: State): Promise<boolean> => {
    const { rowCount } = await db.query(
      'UPDATE players SET state = $3 WHERE name = $1 AND writer = $2', [name, id, state])
    return rowCount === 1
  }

  app.get('/ws/game', {
    schema: {
      querystring: Type.Object({ name: Type.String({ minLength: 1, maxLength: 32 }) }),
      websocket: {
        receive: Type.Object({ event: Type.Union([Type.Literal('walk'), Type.Literal('pay')]) }),
        send: Type.Object({ steps: Type.Integer(), coins: Type.Integer() })
      }
    },
    websocketHandler: {
      async init ({ query: { name } }, ws) {
        // One statement: of several connections at a time, each replaces another one.
        const { rows: [last] } = await db.query<{ before: string | null }>(`
          INSERT INTO players VALUES ($1, $2, NULL, NULL, '{"steps": 0, "coins": 10}')
          ON CONFLICT (name) DO UPDATE SET before = players.newest, newest = $2
          RETURNING before`, [name, ws.id])
        if (last?.before) await app.websock.ref(last.before).replace()
        // From now on the last one cannot save any more, if it still runs somewhere.
        const { rows: [player] } = await db.query<{ state: State }>(
          'UPDATE players SET writer = newest WHERE name = $1 RETURNING state', [name])
        const { state } = player as { state: State }
        return ws.push(state, { name, state })
      },
      on: {
        event: {
          // A killed process forgets the steps since the last save.
          walk (_message, { name, state }, ws) {
            const next = { ...state, steps: state.steps + 1 }
            return ws.push(next, { name, state: next })
          },
          // So what must not be lost is saved with its message, before the answer.
          async pay (_message, { name, state }, ws) {
            const next = { ...state, coins: state.coins - 1 }
            if (!await save(name, ws.id, next)) return ws.stop()
            return ws.push(next, { name, state: next })
          }
        }
      },
      terminate: async (_reason, { name, state }, ws) => { await save(name, ws.id, state) }
    }
  })
}
