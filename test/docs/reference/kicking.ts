import type { FastifyRequest } from 'fastify'
import { runBlock } from '../../helpers/manual/run-block.ts'
import type { App } from '../../helpers/server.ts'

export interface Sessions {
  readonly isActive: (session: string) => Promise<boolean>
  readonly endAll: (user: string) => Promise<unknown>
}

type LoginOf = (request: FastifyRequest) => { user: string, session: string }

/** Returns the handler of the reference's example of `ws.revokeOn`. */
export async function readRevocableHandler (
  sessions: Sessions, loginOf: LoginOf = loginOfQuery
): Promise<any> {
  let handler
  const app = { get (_path: string, route: any) { handler = route.websocketHandler } }
  await runBlock('reference/server-api', 'ws.revokeOn(`login', { app, loginOf, sessions })
  return handler
}

/** Removes a user from that route, in the order that "Removing a user" requires. */
export async function logOut (app: App, sessions: Sessions, user: string): Promise<void> {
  await sessions.endAll(user)
  await app.websock.revoke(`login ${user}`, { statusCode: 401, code: 'LOGGED_OUT' })
}

function loginOfQuery ({ query }: FastifyRequest) {
  const { user } = query as { user: string }
  return { user, session: user }
}
