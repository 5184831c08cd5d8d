import createError from '@fastify/error'
import {
  Type, type FastifyPluginAsyncTypebox, type TypeBoxTypeProvider
} from '@fastify/type-provider-typebox'
import { createProcedure } from 'fastify-websock'
import type { Pool } from 'pg'
import { PlayerStore, type Progress } from './player-store.ts'

const REMEMBERED_PAYMENTS = 100

const Name = Type.String({ pattern: '^[\\w-]{1,32}$' })
const Score = Type.Object({ steps: Type.Integer(), coins: Type.Integer() })

const NoCoins = createError('NO_COINS', 'No coins are left', 402)
const Replaced = createError('REPLACED', 'Another connection has taken over', 409)

const procedure = createProcedure<{
  State: { name: string, progress: Progress }
  TypeProvider: TypeBoxTypeProvider
}>()

/** Each player has one connection, on any node, which continues where the previous one stopped. */
export const takeoverPostgres: FastifyPluginAsyncTypebox<{ db: Pool }> = async (app, { db }) => {
  const players = new PlayerStore(db)

  app.post('/sessions', {
    schema: { body: Type.Object({ name: Name }) }
  }, async ({ body }) => ({ session: await players.startSession(body.name) }))

  // Steps are saved later, so a crash loses the latest ones.
  const walk = procedure.mutation({
    output: Score,
    handler (_input, { state: { name, progress }, setState }) {
      const next = { ...progress, steps: progress.steps + 1 }
      setState({ name, progress: next })
      return next
    }
  })

  // A payment must not be lost, so it is saved before the reply.
  const pay = procedure.mutation({
    output: Score,
    async handler (_input, { ref, state: { name, progress }, setState, ws }) {
      if (progress.payments.includes(ref)) {
        return progress
      }
      if (progress.coins === 0) {
        throw new NoCoins()
      }
      const payments = [...progress.payments, ref].slice(-REMEMBERED_PAYMENTS)
      const next = { ...progress, coins: progress.coins - 1, payments }
      if (ws === undefined || !await players.save(name, ws.id, next)) {
        ws?.close(1008, 'replaced')
        throw new Replaced()
      }
      setState({ name, progress: next })
      return next
    }
  })

  app.get('/ws/game', {
    schema: { querystring: Type.Object({ name: Name, session: Type.String({ format: 'uuid' }) }) },
    websocketHandler: {
      async init ({ query: { name, session } }, ws) {
        const registered = await players.register(name, session, ws.id)
        if (registered === undefined) {
          return ws.stop('normal', [4409, 'the session has ended'])
        }
        const { previous } = registered
        if (previous !== null && !await app.websock.ref(previous).replace()) {
          // The previous connection may not have saved its state. Rejecting the player would not
          // bring the progress back from a node that has crashed.
          ws.log.warn({ player: name }, 'Continuing from the last save, which may lack some steps')
        }
        return ws.ok({ name, progress: await players.takeOver(name) })
      },
      procedures: { walk, pay },
      // Raise `terminateTimeoutMs` if these queries can take more than 5 s.
      async terminate (_reason, state, ws) {
        // There is no state if `init` has rejected the connection.
        if (state !== undefined) {
          await players.save(state.name, ws.id, state.progress)
          await players.unregister(state.name, ws.id)
        }
      }
    }
  })
}
