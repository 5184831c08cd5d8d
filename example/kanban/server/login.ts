import jwt from '@fastify/jwt'
import type { FastifyInstance } from 'fastify'
import fastifyPlugin from 'fastify-plugin'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { z } from 'zod'
import { UserId } from './schemas.ts'

const Claims = z.object({ sub: UserId, exp: z.number() })
type Login = z.infer<typeof Claims>

export interface LoginOptions {
  /** Signs the tokens. Logins survive a restart if it stays the same. */
  readonly secret: string
}

/** Adds a route that responds with a token. A real app would check a password first. */
export const login = fastifyPlugin<LoginOptions>(async (app, { secret }) => {
  await app.register(jwt, { secret })

  app.withTypeProvider<ZodTypeProvider>().post('/kanban/login', {
    bodyLimit: 1024,
    schema: { body: z.object({ user: UserId }) }
  }, async ({ body }) => app.jwt.sign({ sub: body.user }, { expiresIn: '8h' }))
})

/** Returns who a token belongs to, or undefined if it is invalid or has expired. */
export function verifyToken (app: FastifyInstance, token: string): Login | undefined {
  try {
    return Claims.parse(app.jwt.verify(token))
  } catch (error) {
    app.log.debug({ err: error }, 'rejected a token')
    return undefined
  }
}
