// Runs the servers of the recipe "Login providers", and the gateway of "Reverse proxies".
import cookie from '@fastify/cookie'
import jwt from '@fastify/jwt'
import { errors, exportJWK, generateKeyPair, jwtVerify, SignJWT } from 'jose'
import jsonwebtoken from 'jsonwebtoken'
import t, { type Test } from 'tap'
import { connect, refused } from '../../helpers/client.ts'
import { openClient, untilClosed } from '../../helpers/client/open-client.ts'
import { ANOTHER_USER, inSeconds, REJECTED, SECRET, withHeaders } from '../../helpers/login.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { runBlock, runBlockWithImports, runCode } from '../../helpers/manual/run-block.ts'
import { buildApp, listen, startServer, type App, type TestServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const RECIPE = 'example/recipes/login-providers.md'
const FAILED = { code: 1011, reason: '' }

const sign = (claims: object = {}, secret = SECRET): string =>
  jsonwebtoken.sign({ sub: 'ann', exp: inSeconds(3600), ...claims }, secret)

void t.test('jose admits only the tokens that its provider has issued for this app', async (t) => {
  const { server, issue } = await startJose(t)
  t.strictSame(await visit(t, server, await issue()), { user: 'ann' })
  for (const token of [
    '',
    'garbled',
    sign(),
    await issue({ aud: 'another app' }),
    await issue({ iss: 'another provider' }),
    await issue({ exp: inSeconds(-60) }),
    await issue({ exp: undefined }),
    await issue({ sub: undefined }),
    await issue({}, (await generateKeyPair('ES256')).privateKey)
  ]) {
    t.strictSame(await visit(t, server, token), REJECTED)
  }
  t.strictSame(server.logs, [])
})

void t.test("an outage of jose's key server logs nobody out", async (t) => {
  const { server, issue, keyServer } = await startJose(t)
  keyServer.isDown = true
  t.strictSame(await visit(t, server, await issue()), FAILED)
  keyServer.isDown = false
  t.strictSame(await visit(t, server, await issue()), { user: 'ann' })
})

void t.test('jsonwebtoken admits only a valid token', async (t) => {
  const server = await startVerifier(t, 'jsonwebtoken.verify', { jsonwebtoken, secret: SECRET })
  t.strictSame(await visit(t, server, sign()), { user: 'ann' })
  const unsigned = jsonwebtoken.sign({ sub: 'ann', exp: inSeconds(60) }, '', { algorithm: 'none' })
  for (const token of ['', 'garbled', unsigned, sign({}, 'another'), sign({ exp: 1 })]) {
    t.strictSame(await visit(t, server, token), REJECTED)
  }
  t.strictSame(server.logs, [])
})

void t.test('an unknown verifier tells a wrong token from an outage', async (t) => {
  class InvalidTokenError extends Error {}
  let isDown = false
  async function verifyToken (token: string) {
    if (isDown) throw new Error('the provider is unavailable')
    const { payload } = await jwtVerify(token, Buffer.from(SECRET)).catch((error: unknown) => {
      throw error instanceof errors.JOSEError ? new InvalidTokenError() : error
    })
    return { uid: payload.sub, exp: payload.exp }
  }
  const sdk = { verifyToken, InvalidTokenError }
  const server = await startVerifier(t, 'sdk.verifyToken', { sdk })
  t.strictSame(await visit(t, server, sign()), { user: 'ann' })
  t.strictSame(await visit(t, server, sign({}, 'another')), REJECTED)
  isDown = true
  t.strictSame(await visit(t, server, sign()), FAILED)
})

void t.test('a guest has no user, and a wrong token makes nobody a guest', async (t) => {
  const server = await startServer(t, async (app) => {
    await registerJwt(app)
    await runBlockWithImports(RECIPE, 'request.websockToken', { app: withWhoami(app) })
  })
  const session = { cookie: `token=${sign()}` }
  t.strictSame(await visit(t, server, sign()), { user: 'ann' })
  t.strictSame(await visit(t, server, '', session), { user: 'ann' })
  t.strictSame(await visit(t, server, undefined, { authorization: `Bearer ${sign()}` }),
    { user: 'ann' })
  t.strictSame(await visit(t, server, undefined), { user: null })
  t.strictSame(await visit(t, server, undefined, session), { user: null })
  t.strictSame(await visit(t, server, undefined, { authorization: 'Basic YTpi' }), { user: null })
  t.strictSame(await visit(t, server, 'garbled'), REJECTED)
  t.strictSame(await visit(t, server, ''), REJECTED)
})

void t.test('the gateway passes on a token, a cookie and their user', async (t) => {
  const gateway = await startGateway(t)
  const origin = gateway.http('')
  t.strictSame(await visit(t, gateway, sign(), { origin }), { user: 'ann' })
  t.strictSame(await visit(t, gateway, '', { origin, cookie: `token=${sign()}` }), { user: 'ann' })
  t.strictSame(await visit(t, gateway, undefined, { authorization: `Bearer ${sign()}` }),
    { user: 'ann' })
  t.strictSame(await visit(t, gateway, sign({ sub: 'bob' })), ANOTHER_USER)
  t.strictSame(await visit(t, gateway, sign({}, 'another')), REJECTED)
})

void t.test('the gateway admits no foreign page, and survives a malformed token', async (t) => {
  const gateway = await startGateway(t)
  const headers = { origin: 'https://other.example.com', cookie: `token=${sign()}` }
  t.equal((await refused(gateway.upstream.url('/ws'), headers)).status, 403)
  t.notHas(await visit(t, gateway, '', headers), { user: 'ann' })
  for (const token of ['%', '%0D%0Ax']) {
    const client = await connect(t, gateway.url('/ws'), {
      protocols: ['websock-user.ann', `websock-token.${token}`]
    })
    await client.closed
    t.strictSame(client.received, [])
  }
  t.strictSame(await visit(t, gateway, sign()), { user: 'ann' })
})

void t.test('a client refreshes its token through the gateway, until that fails', async (t) => {
  const gateway = await startGateway(t)
  const auth = { user: 'ann', getToken: ({ refresh }: any) => refresh ? sign() : 'stale' }
  const client = openClient(t, gateway.url('/ws'), { auth })
  t.hasStrict(await client.request({}), { user: 'ann' })
  const stranger = openClient(t, gateway.url('/ws'), { auth: { ...auth, getToken: () => 'no' } })
  t.strictSame(await untilClosed(stranger), REJECTED)
})

/** Connects once as Ann, or without `auth` for no token. Returns the state, or else the close. */
async function visit (
  t: Test, { url }: Pick<TestServer, 'url'>, token: string | undefined, headers = {}
): Promise<unknown> {
  const outcomes: unknown[] = []
  const client = openClient(t, url('/ws'), {
    ...token !== undefined && { auth: { user: 'ann', getToken: () => token } },
    WebSocket: withHeaders(headers),
    shouldReconnect: () => false
  })
  client.subscribe((state) => {
    if ('code' in state) outcomes.push({ code: state.code, reason: state.reason })
  })
  client.request({}).then(({ user }: any) => outcomes.push({ user }), () => {})
  await until(() => outcomes.length > 0)
  client.close()
  return outcomes[0]
}

/** Stands in for `app`, and lets its route answer each request with the user of the state. */
function withWhoami (app: App) {
  return {
    get: (path: string, { websocketHandler }: any) => app.get(path, {
      schema: { websocket: { receive: {}, send: {} } },
      websocketHandler: {
        ...websocketHandler,
        handleIn: ({ ref }: any, { user }: any, ws: any) => ws.push({ ref, user })
      }
    } as never)
  }
}

async function registerJwt (app: App): Promise<void> {
  await app.register(cookie)
  await app.register(jwt, { secret: SECRET, cookie: { cookieName: 'token', signed: false } })
}

async function startJose (t: Test) {
  const { publicKey, privateKey } = await generateKeyPair('ES256')
  const keys = [{ ...await exportJWK(publicKey), kid: 'first' }]
  const keyServer = { isDown: false }
  const { http } = await startServer(t, (app) => {
    app.get('/keys', (_request, reply) => reply.code(keyServer.isDown ? 503 : 200).send({ keys }))
  }, { fastify: { forceCloseConnections: true } })
  const provider = { issuer: 'the provider', jwksUri: http('/keys'), audience: 'this app' }
  const server = await startServer(t, (app) =>
    runBlockWithImports(RECIPE, 'createRemoteJWKSet', { app: withWhoami(app), provider }))
  const valid = { sub: 'ann', exp: inSeconds(3600), iss: provider.issuer, aud: provider.audience }
  const issue = (claims = {}, key = privateKey): Promise<string> =>
    new SignJWT({ ...valid, ...claims })
      .setProtectedHeader({ alg: 'ES256', kid: 'first' })
      .sign(key)
  return { server, issue, keyServer }
}

/** Serves a route with the function `verify` of a block. */
function startVerifier (t: Test, marker: string, scope: object): Promise<TestServer> {
  const route = `app.get('/ws', {
    websocketHandler: {
      init: async (_args, ws) => ws.ok({ user: (await ws.authenticate(verify)).sub })
    }
  })`
  return startServer(t, (app) =>
    runCode(findCodeBlock(RECIPE, marker) + route, { app: withWhoami(app), ...scope }))
}

/** The app behind the gateway has another host name, as in a real deployment. */
async function startGateway (t: Test) {
  const upstream = await startServer(t, async (app) => {
    await registerJwt(app)
    await runBlock('guides/authentication', 'jwtVerify', { app: withWhoami(app) })
  }, { fastify: { trustProxy: '127.0.0.1' } })
  const { app } = buildApp(t)
  await runBlockWithImports('docs/deployment/reverse-proxies.md', 'rewriteRequestHeaders', {
    upstream: `http://localhost:${upstream.port}`
  }, { fastify: () => app })
  return { ...await listen(app), upstream }
}
