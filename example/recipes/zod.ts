import type { FastifyPluginAsyncZod } from 'fastify-type-provider-zod'
import { z } from 'zod'

const Say = z.object({ event: z.literal('say'), text: z.string().trim().min(1) })
const Said = z.object({ event: z.literal('said'), text: z.string() })

/** An echo route with zod schemas. */
export const echoWithZod: FastifyPluginAsyncZod = async (app) => {
  app.get('/ws/zod', {
    schema: { websocket: { receive: Say, send: Said } },
    websocketHandler: {
      on: { event: { say: ({ text }, _state, ws) => ws.push({ event: 'said', text }) } }
    }
  })
}
