import { Type, type FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'
import type { Pool } from 'pg'
import { PlayerStore } from './player-store.ts'

const REMEMBERED_PAYMENTS = 100

const Name = Type.String({ pattern: '^[\\w-]{1,32}$' })
const Score = Type.Object({ steps: Type.Integer(), coins: Type.Integer() })

/** Each player has one connection, on any node, which continues where the previous one stopped. */
export const takeoverPostgres: FastifyPluginAsyncTypebox<{ db: Pool }> = async (app, { db }) => {
  const players = new PlayerStore(db)

  app.post('/sessions', {
    schema: { body: Type.Object({ name: Name }) }
  }, async ({ body }) => ({ session: await players.startSession(body.name) }))

  app.get('/ws/game', {
    schema: {
      querystring: Type.Object({ name: Name, session: Type.String({ format: 'uuid' }) }),
      websocket: {
        receive: Type.Union([
          Type.Object({ event: Type.Literal('walk') }),
          Type.Object({ event: Type.Literal('pay') })
        ]),
        replies: { walk: Score, pay: Score }
      }
    },
    websocketHandler: {
      async init ({ query: { name, session } }, ws) {
        const registered = await players.register(name, session, ws.id)
        if (registered === undefined) {
          return ws.stop('normal', [4409, 'the session has ended'])
        }
        if (registered.previous !== null) {
          await app.websock.ref(registered.previous).replace()
        }
        return ws.ok({ name, progress: await players.takeOver(name) })
      },
      on: {
        event: {
          // Steps are saved later, so a crash loses the latest ones.
          walk (_message, { name, progress }, ws) {
            const next = { ...progress, steps: progress.steps + 1 }
            return ws.reply(next, { name, progress: next })
          },
          // A payment must not be lost, so it is saved before the reply.
          async pay ({ ref }, { name, progress }, ws) {
            if (ref === undefined) {
              throw Object.assign(new Error('A payment needs a ref'), { statusCode: 400 })
            }
            if (progress.payments.includes(ref)) {
              return ws.reply(progress)
            }
            if (progress.coins === 0) {
              throw Object.assign(new Error('No coins are left'), { statusCode: 402 })
            }
            const payments = [...progress.payments, ref].slice(-REMEMBERED_PAYMENTS)
            const next = { ...progress, coins: progress.coins - 1, payments }
            if (!await players.save(name, ws.id, next)) {
              return ws.stop('normal', [1008, 'replaced'])
            }
            return ws.reply(next, { name, progress: next })
          }
        }
      },
      async terminate (_reason, state, ws) {
        // There is no state if `init` has rejected the connection.
        if (state !== undefined) {
          await players.save(state.name, ws.id, state.progress)
        }
      }
    }
  })
}
