// `ws.keepToken`, with the real client. The timers are those of `drive`.
import { inspect } from 'node:util'
import jsonwebtoken from 'jsonwebtoken'
import t, { type Test } from 'tap'
import { connect } from '../../../src/testing/index.ts'
import {
  claimsOf, LIFE_SECONDS, startLogin, startRenewing, UNTIL_ASKED_MS
} from '../../helpers/login.ts'
import { gate, until } from '../../helpers/until.ts'

type Server = Awaited<ReturnType<typeof startRenewing>>

/** Logs Ann in. Her next token comes from `next`, and its check waits for `lookup`. */
async function logIn (t: Test, next: (sign: Server['sign']) => string, lookup?: () => unknown) {
  const states: Array<{ getToken: () => string }> = []
  const server = await startRenewing(t, {
    handler: {
      async init ({ request }, ws) {
        async function verify () {
          const claims = await request.jwtVerify()
          if (states.length > 0) await lookup?.()
          return claims
        }
        await ws.authenticate(verify, { renewForMs: 3_600_000 })
        states.push({ getToken: ws.keepToken() })
      }
    }
  })
  const tokens = [server.sign('ann', LIFE_SECONDS)]
  function getToken ({ refresh }: { refresh: boolean }) {
    if (refresh) tokens.push(next(server.sign))
    return tokens.at(-1)
  }
  server.open({ auth: { user: 'ann', getToken } })
  await until(() => server.handled.length === 1)
  return { server, state: states[0]!, tokens }
}

void t.test('returns the token of each renewal, which the state does not show', async (t) => {
  const { server, state, tokens } = await logIn(t, (sign) => sign('ann', LIFE_SECONDS))
  t.equal(state.getToken(), tokens[0])
  for (const count of [1, 2]) {
    await server.advance(UNTIL_ASKED_MS)
    await until(() => server.results()['renewed'] === count)
    t.equal(state.getToken(), tokens[count])
  }
  const shown = JSON.stringify(state) + inspect(state, { showHidden: true, depth: Infinity })
  t.strictSame(tokens.filter((token) => shown.includes(token)), [])
})

const FAILURES: Record<string, (sign: Server['sign']) => string> = {
  'another user': (sign) => sign('bob', 900),
  'another role': (sign) => sign('ann', 900, { role: 'admin' }),
  'a wrong signature': () => jsonwebtoken.sign(claimsOf('ann'), 'guess')
}

for (const [name, next] of Object.entries(FAILURES)) {
  void t.test(`keeps the token if the next one has ${name}`, async (t) => {
    const { server, state, tokens } = await logIn(t, next)
    await server.advance(UNTIL_ASKED_MS)
    await until(() => Object.keys(server.results()).length > 0)
    t.equal(tokens.length, 2)
    t.equal(state.getToken(), tokens[0])
  })
}

void t.test('returns the earlier token while the next one is checked', async (t) => {
  const [started, found] = [gate(), gate()]
  const { server, state, tokens } = await logIn(t, (sign) => sign('ann', 900), () => {
    started.open()
    return found.opened
  })
  await server.advance(UNTIL_ASKED_MS)
  await started.opened
  t.equal(state.getToken(), tokens[0])
  found.open()
  await until(() => server.results()['renewed'] === 1)
  t.equal(state.getToken(), tokens[1])
})

void t.test('returns a bearer token, also after ws.reauthenticate, and no cookie', async (t) => {
  const { app, sign } = await startLogin(t, {
    handler: {
      async init ({ request }, ws) {
        await ws.authenticate(() => request.jwtVerify())
        return ws.ok({ getToken: ws.keepToken() })
      },
      async handleIn (_message, { getToken }, ws) {
        await ws.reauthenticate(() => claimsOf('ann', 7200))
        return ws.push({ token: getToken() })
      }
    }
  })
  const token = sign('ann')
  const seen = []
  for (const headers of [{ authorization: `Bearer ${token}` }, { cookie: `token=${token}` }]) {
    await using client = await connect(app, '/', { headers })
    client.send({})
    seen.push(await client.next())
  }
  t.strictSame(seen, [{ token }, { token: '' }])
})

const VERIFIERS: Record<string, [build: (request: any) => unknown, outcome: RegExp]> = {
  'the header': [(request) => () => request.jwtVerify(), /must verify its argument/],
  'its argument': [
    (request) => (token: string) => request.jwtVerify({ extractToken: () => token }), /^client$/
  ]
}

for (const [name, [build, outcome]] of Object.entries(VERIFIERS)) {
  void t.test(`keeps only a verified one of two tokens, if verify reads ${name}`, async (t) => {
    const outcomes: string[] = []
    const { app, errors, sign } = await startLogin(t, {
      handler: {
        async init ({ request }, ws) {
          await ws.authenticate(build(request))
          outcomes.push((jsonwebtoken.decode(ws.keepToken()()) as { jti: string }).jti)
        }
      }
    })
    await connect(app, '/', {
      auth: { user: 'ann', token: sign('ann', 900, { jti: 'client' }) },
      headers: { authorization: `Bearer ${sign('ann', 900, { jti: 'gateway' })}` }
    })
    await until(() => outcomes.length + errors().length > 0)
    t.match(outcomes[0] ?? errors()[0], outcome)
  })
}

void t.test('throws after init', async (t) => {
  const { app, errors, sign } = await startLogin(t, {
    handler: { handleIn: (_message, _state, ws) => ws.keepToken() }
  })
  const client = await connect(app, '/', { auth: { user: 'ann', token: sign('ann') } })
  client.send({})
  t.equal((await client.closed).code, 1011)
  t.match(errors()[0], /call ws\.keepToken in `init`/)
})
