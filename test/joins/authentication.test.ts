import t from 'tap'
import { WebSocket } from 'ws'
import { connect, join } from '../../src/client/index.ts'
import { startUntyped, type Teardown } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'
import { buildRoute, type Callback } from '../requests/helpers.ts'

/**
 * The documented pattern: `init` asks for the token. Joins and requests that the client sends
 * before it has the token wait in the mailbox until `init` has returned.
 */
async function startWithToken (t: Teardown, tokens: string[]) {
  const handled: string[] = []
  const replyWithUser: Callback = ({ event }, { user }, ws) => {
    handled.push(event)
    return ws.reply(user)
  }
  const server = await startUntyped(t, buildRoute({
    joins: { open: replyWithUser },
    requests: { whoami: replyWithUser },
    handler: {
      async init (_args, ws) {
        const { token } = await ws.ask({ event: 'token' })
        if (token === 'invalid') return ws.stop('normal', [4401, 'unauthorized'])
        return ws.ok({ user: token })
      }
    }
  }))
  const client = connect<any>(server.url('/'), { WebSocket, firstWaitMs: 1 })
  t.teardown(() => client.close())
  client.answer('token', async () => {
    await turns()
    return { token: tokens.shift() }
  })
  return { client, handled, websock: server.app.websock }
}

void t.test('joins and requests wait for an async token, on every connection', async (t) => {
  const { client, websock } = await startWithToken(t, ['first', 'renewed'])
  const users: unknown[] = []
  join(client, { event: 'open' }, { onJoin: ({ result }) => users.push(result) })
  t.equal(await client.request({ event: 'whoami' }), 'first')
  for (const { ref } of websock.connections) ref.close(1012)
  await until(() => users.length === 2)
  t.strictSame(users, ['first', 'renewed'])
})

void t.test('nothing that was queued is handled if the token is invalid', async (t) => {
  const { client, handled } = await startWithToken(t, ['invalid'])
  join(client, { event: 'open' }, { onError () {} })
  await t.rejects(client.request({ event: 'whoami' }))
  t.strictSame(handled, [])
})
