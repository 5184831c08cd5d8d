import createError from '@fastify/error'
import { AccessDenied, UnknownConversation } from './conversations.ts'

// The client gets the code and message of a 4xx error, and the page shows the message.

export const OverLimit = createError('OVER_LIMIT', 'You can send vouchers of up to €%d.', 403)

const NotFound = createError('NOT_FOUND', 'This conversation does not exist.', 404)
const Escalated = createError('ESCALATED', 'Only team leads can open this conversation.', 403)
const NoHistory = createError(
  'NO_HISTORY',
  'The engine of this server stores no messages. Start it with Redis or PostgreSQL.',
  409
)

/** Translates the errors of all requests and joins. Any other error stays as it is. */
export function mapError (error: unknown): Error | undefined {
  if (error instanceof UnknownConversation) {
    return new NotFound()
  }
  if (error instanceof AccessDenied) {
    return new Escalated()
  }
  if (error instanceof Error && 'code' in error && error.code === 'FST_WEBSOCK_NO_HISTORY') {
    return new NoHistory()
  }
}
