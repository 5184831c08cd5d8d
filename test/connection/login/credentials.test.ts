// Who gets in, who is stopped for good, and who may try again.
import t from 'tap'
import { PollingWebSocket } from '../../../src/client/polling/index.ts'
import { connect as connectTest } from '../../../src/testing/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { untilClosed } from '../../helpers/client/open-client.ts'
import {
  ANOTHER_USER, claimsOf, inSeconds, REJECTED, startLogin, withHeaders
} from '../../helpers/login.ts'
import { until } from '../../helpers/until.ts'

const ann = (getToken: (attempt: { refresh: boolean }) => unknown) =>
  ({ auth: { user: 'ann', getToken } })

const verifying = (verify: (token: string) => unknown) =>
  ({ handler: { init: async (_args: any, ws: any) => ws.ok((await ws.authenticate(verify)).sub) } })

void t.test('admits a token, a cookie and a bearer header', async (t) => {
  const websocketOptions = { longPolling: true }
  const { handled, http, logs, open, sign } = await startLogin(t, { websocketOptions })
  const origin = http('')
  const odd = 'auth0|李 é (1), 50%'
  const logins: Array<[string | number, object]> = [
    ['ann', ann(() => sign('ann'))],
    [odd, { auth: { user: odd, getToken: async () => sign(odd) } }],
    [7, { auth: { user: 7, getToken: () => sign(7) } }],
    ['ann', { ...ann(() => sign('ann')), WebSocket: PollingWebSocket }],
    ['ann', {
      ...ann(() => sign('ann')), WebSocket: withHeaders({ origin, authorization: 'Basic YTpi' })
    }],
    ['bob', {
      auth: { user: 'bob' }, WebSocket: withHeaders({ origin, cookie: `token=${sign('bob')}` })
    }],
    ['door', { WebSocket: withHeaders({ origin, authorization: `Bearer ${sign('door')}` }) }]
  ]
  for (const [user, options] of logins) {
    const { ends } = open(options)
    await until(() => handled.length > 0)
    t.strictSame([handled.splice(0), ends], [[[user, 1]], []])
  }
  t.strictSame(logs, [])
})

void t.test('negotiates the subprotocol of a codec beside the login', async (t) => {
  const json = { opcode: 'text', encode: JSON.stringify, decode: JSON.parse }
  const quoted = {
    opcode: 'text',
    encode: (message: unknown) => `>${JSON.stringify(message)}`,
    decode: (text: string) => JSON.parse(text.slice(1))
  }
  const websocketOptions = { codec: { json, quoted } }
  const { handled, open, sign } = await startLogin(t, { websocketOptions })
  open({ ...ann(() => sign('ann')), codec: { quoted } })
  await until(() => handled.length > 0)
  t.strictSame(handled, [['ann', 1]])
})

void t.test('stops a client whose credential is wrong, and runs nothing', async (t) => {
  const { handled, http, logs, open, sign } = await startLogin(t)
  const pageOfBob = withHeaders({ origin: http(''), cookie: `token=${sign('bob')}` })
  const loggedOut = { code: 4401, reason: 'logged out' }
  const attempts: Array<[object, object, number]> = [
    [{}, REJECTED, 1],
    [ann(() => 'garbled'), REJECTED, 2],
    [ann(() => sign('ann', -60)), REJECTED, 2],
    [ann(() => sign('bob')), ANOTHER_USER, 1],
    [{ auth: { user: 'ann' }, WebSocket: pageOfBob }, ANOTHER_USER, 1],
    [{ WebSocket: pageOfBob }, { code: 4401, reason: 'pass auth.user to connect()' }, 1],
    [ann(() => null), loggedOut, 1],
    [{ auth: { user: '' }, WebSocket: pageOfBob }, loggedOut, 1]
  ]
  for (const [options, end, count] of attempts) {
    const { client, ends, reports } = open(options)
    t.strictSame([await untilClosed(client), ends.length, reports.length], [end, count, 1])
  }
  t.strictSame([handled, logs], [[], []])
})

void t.test('refreshes a stale token, also after getToken has failed', async (t) => {
  const { handled, open, sign } = await startLogin(t)
  const refreshes: boolean[] = []
  const { reports } = open(ann(({ refresh }) => {
    if (refreshes.push(refresh) === 2) throw new Error('the issuer is unavailable')
    return sign('ann', refresh ? 3600 : -1)
  }))
  await until(() => handled.length > 0)
  t.strictSame([refreshes, handled, reports], [[false, true, true], [['ann', 1]], []])
})

void t.test('a cache that lags behind an expiry does not end a new client either', async (t) => {
  const { now } = Date
  const stoppedAt = now()
  t.teardown(() => { Date.now = now })
  Date.now = () => stoppedAt
  const { handled, open, sign } = await startLogin(t)
  // The name has the two characters by which base64url differs.
  const stale = sign('ann', -1, { name: '???>>>' })
  let calls = 0
  const { ends } = open(ann(() => ++calls <= 3 ? stale : sign('ann')))
  await until(() => handled.length > 0)
  t.strictSame(ends, Array(3).fill('4401 login rejected'))
})

void t.test('undefined from getToken fails only that attempt', async (t) => {
  const { handled, open, sign } = await startLogin(t)
  let calls = 0
  const { ends } = open(ann(() => ++calls === 1 ? undefined : sign('ann')))
  await until(() => handled.length > 0)
  t.strictSame(ends, ['1006 failed'])
})

void t.test('a failure of the verifier forces no refresh', async (t) => {
  const refreshes: boolean[] = []
  const { handled, open, sign } = await startLogin(t, verifying(() => {
    if (refreshes.length < 3) throw new Error('the database is unavailable')
    return claimsOf('ann')
  }))
  open(ann(({ refresh }) => {
    refreshes.push(refresh)
    return sign('ann')
  }))
  await until(() => handled.length > 0)
  t.strictSame(refreshes, [false, false, false])
})

void t.test('only what a browser sends automatically needs a named user', async (t) => {
  const { app } = await startLogin(t, {
    // As a schema of the headers does, after the cookie has been parsed.
    prepare: (app) => app.addHook('preHandler', async ({ headers }) => { delete headers.cookie }),
    handler: {
      async init (_args, ws) {
        await ws.authenticate(() => claimsOf('ann'))
        return ws.stop('normal', [4000, 'admitted'])
      }
    }
  })
  const requests: Array<[object, number]> = [
    [{ 'x-api-key': 'secret' }, 4000],
    [{ authorization: 'ApiKey secret' }, 4000],
    [{ authorization: 'Bearer secret', cookie: 'balancer=1' }, 4000],
    [{ cookie: 'session=1' }, 4401],
    [{ cookie: 'session=1', authorization: 'ApiKey of-a-gateway' }, 4401],
    [{ authorization: 'Basic YTpi' }, 4401],
    [{ authorization: 'negotiate YTpi' }, 4401]
  ]
  for (const [credentials, code] of requests) {
    const headers = { host: 'example.com', origin: 'http://example.com', ...credentials }
    const client = await connectTest(app, '/', { headers })
    t.equal((await client.closed).code, code, JSON.stringify(credentials))
  }
})

void t.test('getToken can be a method of auth', async (t) => {
  const { handled, open, sign } = await startLogin(t)
  class Session {
    readonly user = 'ann'
    getToken (): string { return sign(this.user) }
  }
  const { ends } = open({ auth: new Session() })
  await until(() => handled.length > 0 || ends.length > 0)
  t.strictSame([handled, ends], [[['ann', 1]], []])
})

void t.test('getToken can refresh a cookie', async (t) => {
  const { handled, http, open, sign } = await startLogin(t)
  const headers = { origin: http(''), cookie: `token=${sign('ann', -1)}` }
  const options = ann(({ refresh }) => {
    if (refresh) headers.cookie = `token=${sign('ann')}`
    return ''
  })
  open({ ...options, WebSocket: withHeaders(headers) })
  await until(() => handled.length > 0)
  t.strictSame(handled, [['ann', 1]])
})

void t.test('shouldReconnect also decides about the attempt with a refreshed token', async (t) => {
  const { open } = await startLogin(t)
  const { client, ends } = open({ ...ann(() => 'garbled'), shouldReconnect: () => false })
  await untilClosed(client)
  t.strictSame(ends, ['4401 login rejected'])
})

void t.test('only the errors of a wrong credential are final', async (t) => {
  let outcome: () => unknown
  const { errors, logs, url } = await startLogin(t, verifying(() => outcome()))
  const throwing = (fields: object) => () => { throw Object.assign(new Error('no'), fields) }
  const outcomes: Array<[number, () => unknown]> = [
    [4401, () => undefined],
    [4401, () => claimsOf('ann', -1)],
    [4401, throwing({ statusCode: 403 })],
    [4401, throwing({ code: 'FAST_JWT_INVALID_ALGORITHM' })],
    [4401, throwing({ code: 'ERR_JWT_EXPIRED' })],
    [4401, throwing({ code: 'ERR_JWS_SIGNATURE_VERIFICATION_FAILED' })],
    [4401, throwing({ name: 'JsonWebTokenError' })],
    [4401, throwing({ name: 'TokenExpiredError' })],
    [3000, throwing({ code: 'FAST_JWT_INACTIVE' })],
    [3000, throwing({ name: 'NotBeforeError' })],
    [3000, throwing({
      code: 'ERR_JWT_CLAIM_VALIDATION_FAILED', claim: 'nbf', reason: 'check_failed'
    })],
    [1011, throwing({})],
    [1011, throwing({ code: 'FAST_JWT_KEY_FETCHING_ERROR' })],
    [1011, throwing({ code: 'ERR_JWKS_TIMEOUT' })],
    [1011, throwing({ name: 'JsonWebTokenError', message: 'no secret or public key' })],
    [1011, () => true],
    [1011, () => ({ sub: 'ann' })],
    [1011, () => ({ sub: 'ann', exp: Date.now() })],
    [1011, () => ({ sub: 'ann', exp: NaN })],
    [1011, () => ({ sub: '', exp: inSeconds(60) })]
  ]
  for (const [at, [code, next]] of outcomes.entries()) {
    outcome = next
    logs.length = 0
    const { closed } = await connect(t, url('/'))
    t.strictSame([(await closed).code, errors().length], [code, code === 1011 ? 1 : 0], `${at}`)
  }
})

void t.test('the token is in no header, log or response', async (t) => {
  const seen: unknown[] = []
  const { app, handled, logs, sign } = await startLogin(t, {
    level: 'trace',
    prepare (app) {
      for (const hook of ['onRequest', 'onResponse'] as const) {
        app.addHook(hook as 'onRequest', async ({ url, headers, raw }) => {
          seen.push(JSON.stringify([url, headers, raw.rawHeaders]))
        })
      }
    },
    ...verifying((token) => {
      if (token.endsWith('!')) throw Object.assign(new Error(`bad ${token}`), { statusCode: 401 })
      return claimsOf('ann')
    })
  })
  const token = sign('ann')
  const admitted = await connectTest(app, '/', { auth: { user: 'ann', token } })
  admitted.send({ value: 1 })
  const rejected = await connectTest(app, '/', { auth: { user: 'ann', token: `${token}!` } })
  t.strictSame(await rejected.closed, REJECTED)
  await until(() => seen.length === 4 && handled.length === 1)
  t.equal(admitted.subprotocol, null)
  t.equal(JSON.stringify([seen, logs, admitted.headers]).includes(token), false)
  t.strictSame(logs.flatMap(({ problem }: any) => problem ?? []), ['bad [token]'])
})

void t.test('responds with 400 to a malformed login', async (t) => {
  const { url } = await startLogin(t)
  for (const offer of ['websock-token.a', 'websock-user.a, websock-user.b', 'websock-user.a b']) {
    const headers = { 'sec-websocket-protocol': offer }
    t.equal((await refused(url('/'), { headers })).status, 400, offer)
  }
})

void t.test('a hook can leave a token to ws.authenticate, and opens no other route', async (t) => {
  const { handled, logs, open, sign, url } = await startLogin(t, {
    prepare (app) {
      app.addHook('onRequest', async (request) => {
        if (request.websockToken === undefined) await request.jwtVerify()
      })
      app.get('/plain', async () => 'private')
    }
  })
  open(ann(({ refresh }) => sign('ann', refresh ? 3600 : -1)))
  await until(() => handled.length > 0)
  const headers = { 'sec-websocket-protocol': 'websock-user.ann, websock-token.any' }
  t.equal((await refused(url('/plain'), { headers })).status, 401)
  t.strictSame(logs, [])
})

void t.test('a hook leaves an expired cookie to ws.authenticate too', async (t) => {
  const { handled, http, open, sign } = await startLogin(t, {
    prepare (app) {
      app.addHook('onRequest', async (request) => {
        if (request.websockToken === undefined) await request.jwtVerify()
      })
    }
  })
  const headers = { origin: http(''), cookie: `token=${sign('ann', -1)}` }
  const { ends } = open({
    ...ann(({ refresh }) => {
      if (refresh) headers.cookie = `token=${sign('ann')}`
      return ''
    }),
    WebSocket: withHeaders(headers)
  })
  await until(() => handled.length > 0)
  // A browser would not see the status of a 401, and so would never refresh its cookie.
  t.strictSame(ends, ['4401 login rejected'])
})

void t.test('explains the 401 of a hook that has ignored the token', async (t) => {
  const { logs, open, sign } = await startLogin(t, {
    prepare: (app) => app.addHook('onRequest', async (request) => { await request.jwtVerify() })
  })
  const { ends } = open(ann(() => sign('ann')))
  await until(() => ends.length >= 2)
  t.equal(logs.length, 1)
  t.match(logs[0]?.msg, /request\.websockToken/)
})
