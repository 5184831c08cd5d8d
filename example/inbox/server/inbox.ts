import jwt from '@fastify/jwt'
import type { FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'
import { errorCodes } from 'fastify-websock'
import { say, sendVoucher } from './callbacks/commands.ts'
import { buildOpen, list, preview } from './callbacks/joins.ts'
import { typing } from './callbacks/typing.ts'
import { mapError } from './errors.ts'
import { loginRoute, verifyToken } from './login.ts'
import { pageRoutes } from './page.ts'
import { schema } from './schema.ts'
import { listViewers } from './topics.ts'

interface InboxOptions {
  /** Signs the tokens. It must be the same in all processes and across restarts. */
  readonly secret: string
}

/** A shared support inbox: the page, its login and its WebSocket route. */
export const inbox: FastifyPluginAsyncTypebox<InboxOptions> = async (app, { secret }) => {
  await app.register(jwt, { secret })
  await app.register(loginRoute)
  await app.register(pageRoutes)

  app.get('/ws/inbox', {
    schema,
    // The page's client has `handover`, which needs this.
    websocketOptions: { shutdownMessages: 'finish' },
    websocketHandler: {
      // Joins and requests wait in the mailbox until this has returned.
      async init (_args, ws) {
        let answer
        try {
          // The timeout must be below `initTimeoutMs`.
          answer = await ws.ask({ event: 'token' }, { timeoutMs: 9000 })
        } catch (error) {
          if (error instanceof errorCodes.FST_WEBSOCK_NO_ANSWER) {
            // The client reconnects after a close code from 3000 to 3999.
            return ws.stop('normal', [3008, 'no token in time'])
          }
          throw error
        }
        const login = verifyToken(app, answer.token)
        if (login === undefined) {
          return ws.stop('normal', [4401, 'invalid token'])
        }
        ws.closeAt(login.expiresAt, 4401, 'expired token')
        return ws.ok({ account: login.account })
      },
      on: {
        event: { list, preview, open: buildOpen(app.websock), say, sendVoucher, typing }
      },
      // The client passes this to the join that has subscribed to the topic.
      handlePresence ({ topic }, _state, ws) {
        return ws.push({ event: 'viewers', names: listViewers(app.websock, topic) })
      },
      mapError
    }
  })
}
