import { setTimeout as delay } from 'node:timers/promises'
import {
  Type, type FastifyPluginAsyncTypebox, type TypeBoxTypeProvider
} from '@fastify/type-provider-typebox'
import { createProcedure, withTypeProvider, type ContractOf } from 'fastify-websock'

interface TokenAuthOptions {
  /**
   * Resolves with the token's claims, or with undefined if it is invalid or has expired. Must
   * reject if it cannot tell, as when a key server is unavailable, so that the client reconnects.
   */
  verifyToken: (token: string) => Promise<{ sub: string, exp: number } | undefined>
}

const Token = Type.String({ maxLength: 8192 })

// The client reconnects after a close code from 3000 to 3999, and stops after 4000 to 4999.
const EXPIRED = [3000, 'the token has expired'] as const
const NO_ANSWER = [3008, 'no token in time'] as const
const UNAUTHORIZED = [4401, 'unauthorized'] as const
const ANOTHER_USER = [4401, 'another user is logged in'] as const

/** When to ask for the token. The client does not answer if it has failed to fetch one. */
const ASK_AFTER_MS = [0, 2000, 5000]
/** When to stop waiting. It must be below `initTimeoutMs`. */
const GIVE_UP_AFTER_MS = 9000

const procedure = createProcedure<{ State: { user: string }, TypeProvider: TypeBoxTypeProvider }>()
const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()

const schema = {
  querystring: Type.Object({ user: Type.Optional(Type.String()) }),
  websocket: {
    send: Type.Object({ event: Type.Literal('authenticate'), ref: Type.Optional(Type.String()) }),
    answer: Type.Object({ token: Type.Optional(Type.Union([Token, Type.Null()])) })
  }
}

function createRoute ({ verifyToken }: TokenAuthOptions) {
  const whoami = procedure.query({
    output: Type.String(),
    handler: (_input, { state }) => state.user
  })

  const renew = procedure.mutation({
    input: Token,
    async handler (token, { state, ws }) {
      const claims = await verifyToken(token)
      if (claims?.sub !== state.user) {
        throw Object.assign(new Error('The token is invalid'), { statusCode: 401 })
      }
      // Replaces the earlier deadline.
      ws?.closeAt(claims.exp * 1000, ...EXPIRED)
    }
  })

  return defineWebsocketRoute({
    schema,
    websocketHandler: {
      async init ({ query }, ws) {
        const answer = await askRepeatedly((signal) => {
          return ws.ask({ event: 'authenticate' }, { signal })
        })
        if (answer === undefined) {
          return ws.stop('normal', NO_ANSWER)
        }
        const claims = answer.token ? await verifyToken(answer.token) : undefined
        if (claims === undefined) {
          return ws.stop('normal', UNAUTHORIZED)
        }
        // Somebody else may have logged in, in another tab, while this page was offline.
        if (query.user !== undefined && query.user !== claims.sub) {
          return ws.stop('normal', ANOTHER_USER)
        }
        ws.closeAt(claims.exp * 1000, ...EXPIRED)
        return ws.ok({ user: claims.sub })
      },
      procedures: { whoami, renew }
    }
  })
}

export type Contract = ContractOf<ReturnType<typeof createRoute>>

/** Asks each new connection for an access token, which the client can renew before it expires. */
export const tokenAuth: FastifyPluginAsyncTypebox<TokenAuthOptions> = async (app, options) => {
  app.get('/ws/token', createRoute(options))
}

/** Resolves with the first answer to any of the questions, or with undefined if none comes. */
async function askRepeatedly<Answer> (
  ask: (signal: AbortSignal) => Promise<Answer>
): Promise<Answer | undefined> {
  const finished = new AbortController()
  const { signal } = finished
  const answers = ASK_AFTER_MS.map(async (ms) => {
    await delay(ms, undefined, { signal })
    return await ask(signal)
  })
  try {
    return await Promise.race([...answers, delay(GIVE_UP_AFTER_MS, undefined, { signal })])
  } finally {
    finished.abort()
  }
}
