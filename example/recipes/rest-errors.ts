import type { FastifyError, FastifyReply, FastifyRequest } from 'fastify'
import { ReplyError } from 'fastify-websock'

/** An error of the domain code, which knows no status codes. */
export class NotFound extends Error {}

/** For both the WebSocket route and the caller. */
export function mapError (error: unknown): object | undefined {
  if (error instanceof NotFound) {
    return { statusCode: 404, code: 'NOT_FOUND', message: error.message }
  }
  return undefined
}

/** Sends the fields that a WebSocket client would get. A 5xx reveals only its status. */
export function handleError (
  error: FastifyError, request: FastifyRequest, reply: FastifyReply
): FastifyReply {
  const { statusCode = 500, code, message } = error
  if (statusCode < 400 || statusCode >= 500) {
    request.log.error({ err: error }, 'request failed')
    const status = Math.max(statusCode, 500)
    return reply.code(status).send({ statusCode: status })
  }
  return reply.code(statusCode).send({ statusCode, code, message, ...detailsOf(error) })
}

function detailsOf (error: FastifyError): object {
  if (error instanceof ReplyError) {
    return { data: error.data, issues: error.issues }
  }
  // The route's own schema rejects a request before the procedure sees it.
  const issues = error.validation?.map(({ instancePath, params, message }) => {
    const path = [...instancePath.split('/'), params['missingProperty']].filter(Boolean)
    return { path, message }
  })
  return { issues }
}
