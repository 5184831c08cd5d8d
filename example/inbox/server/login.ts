import { Type, type FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'
import type { FastifyInstance } from 'fastify'
import { findAccount, type Account } from '../accounts.ts'

interface Login {
  readonly account: Account
  /** Unix time in milliseconds. */
  readonly expiresAt: number
}

/** `POST /inbox/login` responds with a token. A real app would check a password first. */
export const loginRoute: FastifyPluginAsyncTypebox = async (app) => {
  app.post('/inbox/login', {
    schema: { body: Type.Object({ account: Type.String({ maxLength: 32 }) }) }
  }, async ({ body }, reply) => {
    if (findAccount(body.account) === undefined) {
      return reply.code(401).send('Unknown account')
    }
    return app.jwt.sign({ sub: body.account }, { expiresIn: '8h' })
  })
}

/** Returns who a token belongs to, or undefined if it is invalid or has expired. */
export function verifyToken (app: FastifyInstance, token: string): Login | undefined {
  try {
    const { sub, exp } = app.jwt.verify<{ sub: string, exp: number }>(token)
    const account = findAccount(sub)
    return account && { account, expiresAt: exp * 1000 }
  } catch (error) {
    app.log.debug({ err: error }, 'rejected a token')
    return undefined
  }
}
