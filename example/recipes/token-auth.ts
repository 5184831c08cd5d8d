import { Type, type FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'

interface TokenAuthOptions {
  /** Resolves with the token's claims, or with undefined if it is invalid or has expired. */
  verifyToken: (token: string) => Promise<{ sub: string, exp: number } | undefined>
}

const Token = Type.String({ maxLength: 8192 })

export const schema = {
  websocket: {
    receive: Type.Union([
      Type.Object({ event: Type.Literal('whoami') }),
      Type.Object({ event: Type.Literal('renew'), token: Token })
    ]),
    send: Type.Object({ event: Type.Literal('authenticate'), ref: Type.Optional(Type.String()) }),
    answer: Type.Object({ token: Token }),
    replies: { whoami: Type.String(), renew: Type.Null() }
  }
}

/** Asks each new connection for an access token, which the client can renew before it expires. */
export const tokenAuth: FastifyPluginAsyncTypebox<TokenAuthOptions> = async (app, options) => {
  app.get('/ws/token', {
    schema,
    websocketHandler: {
      async init (_args, ws) {
        const { token } = await ws.ask({ event: 'authenticate' })
        const claims = await options.verifyToken(token)
        if (claims === undefined) {
          return ws.stop('normal', [4401, 'unauthorized'])
        }
        ws.closeAt(claims.exp * 1000, 4403, 'the token has expired')
        return ws.ok({ user: claims.sub })
      },
      on: {
        event: {
          whoami: (_message, { user }, ws) => ws.reply(user),
          async renew ({ token }, { user }, ws) {
            const claims = await options.verifyToken(token)
            if (claims?.sub !== user) {
              throw Object.assign(new Error('The token is invalid'), { statusCode: 401 })
            }
            // Replaces the earlier deadline.
            ws.closeAt(claims.exp * 1000, 4403, 'the token has expired')
            return ws.reply()
          }
        }
      }
    }
  })
}
