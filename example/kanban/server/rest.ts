import { STATUS_CODES } from 'node:http'
import type { FastifyError, FastifyReply, FastifyRequest } from 'fastify'
import type { FastifyPluginAsyncZod } from 'fastify-type-provider-zod'
import { createCaller } from 'fastify-websock'
import { MAX_MESSAGE_BYTES } from '../shared/limits.ts'
import { authenticate } from './login.ts'
import { procedures } from './route.ts'
import { CardFields, OnBoard } from './schemas.ts'

const NewCard = CardFields.pick({ title: true }).extend({
  description: CardFields.shape.description.default(''),
  label: CardFields.shape.label.default('feature')
})

/** Lets a script add a card. The procedure checks the role, and updates the open boards. */
export const restRoutes: FastifyPluginAsyncZod = async (app) => {
  app.setErrorHandler(hideServerError)

  app.post('/kanban/api/boards/:boardId/cards', {
    bodyLimit: MAX_MESSAGE_BYTES,
    schema: { params: OnBoard, body: NewCard }
  }, async (request, reply) => {
    const caller = await callerOf(request)
    const card = await caller.cards.create({
      boardId: request.params.boardId,
      fields: { ...request.body, assignee: null, dueAt: null }
    })
    return reply.code(201).send(card)
  })
}

/** A caller runs no `init`, so it gets the state that `init` would return. */
async function callerOf (request: FastifyRequest) {
  const { server, log } = request
  const { sub: user } = await authenticate(request)
  return createCaller(procedures, { server, log, state: { user } })
}

/** Fastify's default handler would send the message of an unexpected error to the client. */
function hideServerError (
  error: FastifyError, request: FastifyRequest, reply: FastifyReply
): FastifyReply {
  const { statusCode = 500 } = error
  if (statusCode >= 400 && statusCode < 500) {
    // The next error handler answers it.
    throw error
  }
  request.log.error({ err: error }, 'request failed')
  const status = Math.max(statusCode, 500)
  const name = STATUS_CODES[status]
  return reply.code(status).send({ statusCode: status, error: name, message: name })
}
