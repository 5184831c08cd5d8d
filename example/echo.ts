import type { FastifyPluginAsync } from 'fastify'

/** Echoes each message. */
export const echo: FastifyPluginAsync = async (app) => {
  app.get('/ws/echo', {
    schema: { summary: 'Sends each message back unchanged', tags: ['demo'] },
    websocketHandler: {
      handleIn: (message, _state, ws) => ws.push(message)
    }
  })
}
