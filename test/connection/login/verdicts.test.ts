// What the errors of real verifiers mean for the client.
import { createRemoteJWKSet, exportJWK, generateKeyPair, jwtVerify, SignJWT } from 'jose'
import jsonwebtoken from 'jsonwebtoken'
import t from 'tap'
import { connect } from '../../../src/testing/index.ts'
import { untilClosed } from '../../helpers/client/open-client.ts'
import { inSeconds, REJECTED, SECRET, skipSeconds, startLogin } from '../../helpers/login.ts'
import { startServer, type App, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const EARLY = { code: 3000, reason: 'login not yet valid' }

type Verify = (token: string, app: App) => unknown

async function startWith (t: Teardown, verify: Verify) {
  const server = await startLogin(t, {
    handler: {
      async init (_args, ws) {
        const { sub } = await ws.authenticate((token: string) => verify(token, ws.server))
        return ws.ok(sub)
      }
    }
  })
  const closeFor = async (token: string) =>
    (await connect(server.app, '/', { auth: { user: 'ann', token } })).closed
  return { ...server, closeFor }
}

const VERIFIERS: Record<string, Verify> = {
  'app.jwt.verify': (token, app) => app.jwt.verify(token),
  jose: async (token) => (await jwtVerify(token, Buffer.from(SECRET))).payload,
  jsonwebtoken: (token) => jsonwebtoken.verify(token, SECRET)
}

for (const [name, verify] of Object.entries(VERIFIERS)) {
  void t.test(`${name}: a missing or wrong token is no error of the server`, async (t) => {
    const { closeFor, logs, sign } = await startWith(t, verify)
    const forged = jsonwebtoken.sign({ sub: 'ann', exp: inSeconds(60) }, 'another secret')
    for (const token of ['', 'garbled', 'a.b.c', forged, sign('ann', -60)]) {
      t.strictSame(await closeFor(token), REJECTED, token)
    }
    t.strictSame(await closeFor(sign('ann', 120, { nbf: inSeconds(60) })), EARLY)
    t.strictSame(logs, [])
  })
}

void t.test('an unknown error is a rejection only for an expired JWT', async (t) => {
  const { closeFor, errors, sign } = await startWith(t, () => { throw new Error('unknown') })
  t.strictSame([await closeFor(sign('ann', -1)), errors()], [REJECTED, []])

  const withPayload = (json: string): string => `a.${Buffer.from(json).toString('base64url')}.c`
  const payloads = ['null', '7', '{', '{}', '{"exp":null}', '{"exp":"1"}']
  for (const token of [sign('ann'), 'opaque', ...payloads.map(withPayload)]) {
    t.equal((await closeFor(token)).code, 1011, token)
  }
})

void t.test('behind an unknown verifier, a stale cache heals and an old login ends', async (t) => {
  const { handled, logs, open, sign } = await startWith(t, (token, app) => {
    try {
      return app.jwt.verify(token)
    } catch {
      throw new Error('unknown')
    }
  })
  const getToken = ({ refresh }: { refresh: boolean }) => sign('ann', refresh ? 60 : -60)
  open({ auth: { user: 'ann', getToken } })
  const { client } = open({ auth: { user: 'bob', getToken: () => sign('bob', -60) } })
  await until(() => handled.length > 0)
  t.strictSame([await untilClosed(client), handled, logs], [REJECTED, [['ann', 1]], []])
})

void t.test('a key that jose lacks is awaited only for a new token', async (t) => {
  const { privateKey, publicKey } = await generateKeyPair('ES256')
  const keys: object[] = []
  const issuer = await startServer(t, (app) => app.get('/keys', async () => ({ keys })))
  const keySet = createRemoteJWKSet(new URL(issuer.http('/keys')))
  const { closeFor, handled, logs, open } =
    await startWith(t, async (token) => (await jwtVerify(token, keySet)).payload)
  const issue = (ageSeconds: number): Promise<string> =>
    new SignJWT({ sub: 'ann', iat: inSeconds(-ageSeconds), exp: inSeconds(3600) })
      .setProtectedHeader({ alg: 'ES256', kid: 'new' })
      .sign(privateKey)

  t.strictSame(await closeFor(await issue(600)), REJECTED)
  t.strictSame(await closeFor(await issue(-600)), REJECTED)

  keys.push({ ...await exportJWK(publicKey), kid: 'new' })
  const token = await issue(0)
  const { ends } = open({ auth: { user: 'ann', getToken: () => token }, maxWaitMs: 10 })
  await until(() => ends.length >= 3)
  // That is how long jose waits before it fetches the keys again.
  skipSeconds(t, 31)
  await until(() => handled.length > 0)
  t.strictSame([new Set(ends), logs], [new Set(['3000 login not yet valid']), []])
})
