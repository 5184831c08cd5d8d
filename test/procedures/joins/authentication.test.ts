import t from 'tap'
import { WebSocket } from 'ws'
import { connect, createApi, joinRoom } from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { startUntyped, type Teardown } from '../../helpers/server.ts'
import { turns, until } from '../../helpers/until.ts'

/**
 * The documented pattern: `init` asks for the token. Joins and calls that the client sends
 * before it has the token wait in the mailbox until `init` has returned.
 */
async function startWithToken (t: Teardown, tokens: string[]) {
  const handled: string[] = []
  const handler = (_input: unknown, { path, state }: any): string => {
    handled.push(path)
    return state.user
  }
  const procedures = { open: procedure.join({ handler }), whoami: procedure.query({ handler }) }
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      procedures,
      handleIn () {},
      async init (_args, ws) {
        const { token } = await ws.ask({ event: 'token' })
        if (token === 'invalid') return ws.stop('normal', [4401, 'unauthorized'])
        return ws.ok({ user: token })
      }
    }
  })
  const client = connect<any>(server.url('/'), { WebSocket, firstWaitMs: 1 })
  t.teardown(() => client.close())
  client.answer('token', async () => {
    await turns()
    return { token: tokens.shift() }
  })
  return { api: createApi(client) as any, handled, websock: server.app.websock }
}

void t.test('joins and calls wait for an async token, on every connection', async (t) => {
  const { api, websock } = await startWithToken(t, ['first', 'renewed'])
  const users: unknown[] = []
  joinRoom(api.open, undefined, { onJoin: ({ result }) => users.push(result) })
  t.equal(await api.whoami(), 'first')
  for (const { ref } of websock.connections) ref.close(1012)
  await until(() => users.length === 2)
  t.strictSame(users, ['first', 'renewed'])
})

void t.test('nothing that was queued is handled if the token is invalid', async (t) => {
  const { api, handled } = await startWithToken(t, ['invalid'])
  joinRoom(api.open, undefined, { onError () {} })
  await t.rejects(api.whoami())
  t.strictSame(handled, [])
})
