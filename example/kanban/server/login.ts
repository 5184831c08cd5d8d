import jwt from '@fastify/jwt'
import type { FastifyRequest } from 'fastify'
import fastifyPlugin from 'fastify-plugin'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { z } from 'zod'
import { Unauthorized } from './errors.ts'
import { UserId } from './schemas.ts'

const Claims = z.object({ sub: UserId, exp: z.number() })
type Login = z.infer<typeof Claims>

export interface LoginOptions {
  /** Signs the tokens. Logins survive a restart if it stays the same. */
  readonly secret: string
}

/** Adds the routes that respond with a token. A real app would check a password first. */
export const login = fastifyPlugin<LoginOptions>(async (app, { secret }) => {
  await app.register(jwt, { secret })
  const sign = (user: string): string => app.jwt.sign({ sub: user }, { expiresIn: '8h' })

  app.withTypeProvider<ZodTypeProvider>().post('/kanban/login', {
    bodyLimit: 1024,
    schema: { body: z.object({ user: UserId }) }
  }, async ({ body }) => sign(body.user))

  // A real app would require a refresh token, so that a stolen token cannot be kept alive.
  app.post('/kanban/refresh', async (request) => {
    const { sub } = await authenticate(request)
    return sign(sub)
  })
})

/** Returns who has sent a request with a token. Throws a 401 for anyone else. */
export async function authenticate (request: FastifyRequest): Promise<Login> {
  try {
    return Claims.parse(await request.jwtVerify())
  } catch (error) {
    request.log.debug({ err: error }, 'rejected a token')
    throw new Unauthorized()
  }
}
