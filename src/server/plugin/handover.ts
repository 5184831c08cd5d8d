import type { FastifyRequest } from 'fastify'
import { HANDOVER_PARAMETER } from '../../wire/handover.ts'
import { isRecord } from '../../wire/objects.ts'

const TOKEN_IN_URL = new RegExp(`[?&](${HANDOVER_PARAMETER}=\\w{1,64})(?:&|$)`)

/** Returns the token of a client that has `handover: true`. See `wire/handover.ts`. */
export function findHandoverToken ({ originalUrl }: FastifyRequest): string | undefined {
  return TOKEN_IN_URL.exec(originalUrl)?.[1]
}

/**
 * Removes the token from the parsed query. A strict schema would reject it, and a handler that
 * shares its query, for example as presence data, would show it to other users.
 */
export function hideHandoverToken ({ query }: FastifyRequest): void {
  if (isRecord(query)) Reflect.deleteProperty(query, HANDOVER_PARAMETER)
}
