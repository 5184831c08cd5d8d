// The client of one version logs in on the server of the other. The timers are those of `drive`.
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import {
  ANOTHER_USER, claimsOf, LIFE_SECONDS, REJECTED, stopDate, UNTIL_ASKED_MS
} from '../helpers/login.ts'
import { until } from '../helpers/until.ts'
import type { ClientLibrary, Libraries } from './baseline.ts'
import { createNode, listen, loadDirections } from './nodes.ts'

const EXPIRED = { code: 3000, reason: 'login expired' }

for (const { direction, from: { client: library }, to } of loadDirections(t)) {
  const transports = { WebSocket, 'long polling': library.PollingWebSocket }
  for (const [transport, WebSocket] of Object.entries(transports)) {
    void t.test(`a login ${direction} outlasts three tokens, over ${transport}`, async (t) => {
      const server = await startServer(t, to)
      const tokens = [1, 2, 3, 4].map((number) => `ann admin ${number}`)
      const { api, ends } = logIn(t, library, server.url, tokens, WebSocket)
      t.equal(await api.whoami(), 'ann admin')

      for (const count of [1, 2, 3]) {
        await server.advance(UNTIL_ASKED_MS)
        await until(() => server.renewals()?.renewed === count)
      }

      t.equal(await api.whoami(), 'ann admin')
      t.strictSame([server.verified, ends, server.problems], [tokens, [], []])
    })
  }

  void t.test(`a login ${direction} expires if a claim changes, and begins again`, async (t) => {
    const server = await startServer(t, to)
    const { api, ends } = logIn(t, library, server.url, ['ann admin', 'ann guest'])
    t.equal(await api.whoami(), 'ann admin')

    await server.advance(UNTIL_ASKED_MS)
    await until(() => server.renewals()?.changed === 1)
    await server.advance(LIFE_SECONDS * 1000 - UNTIL_ASKED_MS)
    await until(() => ends.length > 0)

    t.equal(await api.whoami(), 'ann guest')
    t.strictSame([ends, server.problems], [[EXPIRED], []])
  })

  void t.test(`another user's token at a renewal ${direction} ends the login`, async (t) => {
    const server = await startServer(t, to)
    const { client, api, ends } = logIn(t, library, server.url, ['ann admin', 'bob admin'])
    t.equal(await api.whoami(), 'ann admin')

    await server.advance(UNTIL_ASKED_MS)
    await until(() => server.verified.includes('bob admin'))
    await server.advance(LIFE_SECONDS * 1000 - UNTIL_ASKED_MS)

    await until(() => client.getSnapshot().status === 'closed')
    t.strictSame(ends.at(-1), ANOTHER_USER)
  })

  void t.test(`a rejected token ${direction} is refreshed`, async (t) => {
    const server = await startServer(t, to)
    const { api, ends } = logIn(t, library, server.url, ['invalid', 'ann admin'])
    t.equal(await api.whoami(), 'ann admin')
    t.strictSame(ends, [REJECTED])
  })
}

/** Starts a server whose tokens have a user and a role, separated by a space. */
async function startServer (t: Test, { server: library, testing }: Libraries) {
  stopDate(t)
  const { app, problems } = await createNode(t, library, { longPolling: true })
  const verified: string[] = []
  function verify (token: string) {
    verified.push(token)
    const [user = '', role] = token.split(' ')
    return role === undefined ? undefined : { ...claimsOf(user, LIFE_SECONDS), role }
  }
  const whoami = library.createProcedure<{ State: string }>().query({
    handler: (_input, call) => call.state
  })
  app.get('/', {
    websocketHandler: {
      async init (_args, ws) {
        const { sub, role } = await ws.authenticate(verify, { renewForMs: 3_600_000 })
        return ws.ok(`${sub} ${role}`)
      },
      procedures: { whoami }
    }
  })
  const clockRoute = library.defineWebsocketRoute({ websocketHandler: {} })
  app.get('/clock', clockRoute)
  const url = await listen(app)
  const clock = await testing.drive(clockRoute, { app })
  t.teardown(() => clock[Symbol.asyncDispose]())

  const advance = (ms: number) => clock.advance(ms)
  const renewals = () => app.websock.stats().routes['/']?.renewals
  return { url, problems, verified, advance, renewals }
}

/** Connects as ann. Each refresh moves on to the next token, until the last one. */
function logIn (
  t: Test, library: ClientLibrary, url: string, tokens: readonly string[], socket: any = WebSocket
) {
  let index = 0
  function getToken ({ refresh }: { refresh: boolean }): string {
    if (refresh && index < tokens.length - 1) index++
    return tokens[index]!
  }
  const client = library.connect<any>(url, {
    WebSocket: socket, firstWaitMs: 5, auth: { user: 'ann', getToken }
  })
  t.teardown(() => client.close())
  const ends: object[] = []
  client.subscribe((state) => {
    if ('code' in state) ends.push({ code: state.code, reason: state.reason })
  })
  const api: any = library.createApi(client)
  return { client, api, ends }
}
