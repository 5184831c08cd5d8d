import { once } from 'node:events'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { z } from 'zod'
import { createProcedure } from '../../src/index.ts'
import type { App } from '../helpers/server.ts'

export const DUE = new Date('2030-01-02T03:04:05.000Z')

const procedure = createProcedure<{ TypeProvider: ZodTypeProvider }>()
const Card = z.object({ title: z.string().max(20), due: z.date() })

const procedures = {
  cards: {
    get: procedure.query({
      input: z.object({ title: z.string().max(20) }),
      output: Card,
      handler: ({ title }) => ({ title, due: DUE })
    }),
    plan: procedure.mutation({
      input: z.object({ due: z.date(), reminders: z.array(z.date().nullable()).optional() }),
      errors: { TOO_LATE: z.object({ latest: z.date() }) },
      handler ({ due }, call) {
        if (due > DUE) throw call.error('TOO_LATE', { latest: DUE }, { statusCode: 409 })
        return due.getUTCFullYear()
      }
    }),
    watch: procedure.join({
      input: z.string().optional(),
      message: Card,
      async handler (_input, call) {
        await call.subscribe('cards')
        call.send({ title: 'welcome', due: DUE })
      }
    })
  },
  count: procedure.stream({
    input: z.object({ to: z.number() }),
    message: z.number(),
    async * handler ({ to }) {
      for (let n = 1; n <= to; n++) yield n
    }
  }),
  wait: procedure.query({ handler: async (_input, { signal }) => { await once(signal, 'abort') } })
}

/** Adds `/board`, which has a zod procedure of each kind. */
export async function addBoardRoute (app: App): Promise<void> {
  await app.register(async (board) => {
    board.setValidatorCompiler(validatorCompiler)
    board.setSerializerCompiler(serializerCompiler)
    board.get('/board', { websocketHandler: { procedures } })
  })
}
