import cookie from '@fastify/cookie'
import session, { MemoryStore } from '@fastify/session'
import type { Session } from 'fastify'
import { parse } from 'yaml'
import { findCodeBlock } from '../helpers/manual/pages.ts'
import { startServer, type Teardown } from '../helpers/server.ts'

interface Middleware {
  readonly headers: { readonly customRequestHeaders: Record<string, string> }
}

/** The manual's configuration for Traefik. */
export const TRAEFIK_CONFIG = parse(
  findCodeBlock('docs/deployment/reverse-proxies.md', 'customRequestHeaders')
) as { http: { middlewares: { 'forwarded-https': Middleware } } }

/** Starts an app behind a proxy, with secure cookies and a hook that writes to the session. */
export async function startSessionServer (t: Teardown) {
  const sessions = new Map<string, Session>()
  const store = new MemoryStore(sessions)
  const server = await startServer(t, async (app) => {
    await app.register(cookie)
    await app.register(session, { secret: 'a'.repeat(32), cookie: { secure: true }, store })
    app.addHook('preHandler', async (request) => {
      Object.assign(request.session, { visitor: 1 })
    })
    app.get('/ws', { websocketHandler: {} })
  }, { fastify: { trustProxy: '127.0.0.1' } })
  return { ...server, sessions }
}
