// Fastify's private record of how far an error has come on its way through the error handlers.
import type { FastifyReply } from 'fastify'
import { findSymbol, readSymbol } from './read-symbol.ts'

const IS_ERROR = 'fastify.reply.isError'

/** True while Fastify itself calls `reply.send`, with what a hook or a handler has thrown. */
export function isSendingThrownError (reply: FastifyReply): boolean {
  return readSymbol(reply, IS_ERROR) === true
}

/** Clears that mark, as `reply.send` does. Otherwise the next payload would count as an error. */
export function forgetThrownError (reply: FastifyReply): void {
  const key = findSymbol(reply, IS_ERROR)
  if (key !== undefined) Reflect.set(reply, key, false)
}

/** Undefined until Fastify calls the first error handler, and false after the last one. */
export type NextErrorHandler = { readonly func?: unknown } | false | undefined

export function nextErrorHandlerOf (reply: FastifyReply): NextErrorHandler {
  return readSymbol(reply, 'fastify.reply.nextErrorHandler') as NextErrorHandler
}

/** False once Fastify's default error handler runs: the error that it sends is the response. */
export function hasNextErrorHandler (reply: FastifyReply): boolean {
  const next = nextErrorHandlerOf(reply)
  return next === undefined || (next !== false && next.func !== undefined)
}
