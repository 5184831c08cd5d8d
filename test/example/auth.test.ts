import jwt from '@fastify/jwt'
import t from 'tap'
import { connect } from '../helpers/client.ts'
import { startProxy } from '../helpers/proxy.ts'
import { buildApp, type Teardown } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'
import { apiOf, errorOf, openClient, sendJson, startPlugin, untilClosed } from './helpers.ts'

const SECRET = 'a secret of more than 32 characters'
const WHOAMI = { $call: 'whoami', ref: '1' }

const inSeconds = (seconds: number): number => Math.floor(Date.now() / 1000) + seconds

async function startWithCookies (t: Teardown) {
  const checkPassword = async (_name: string, password: string) => password === 'right'
  const server = await startPlugin(t, 'recipes/auth', {
    options: { secret: SECRET, checkPassword }
  })
  const { app: signer } = buildApp(t)
  await signer.register(jwt, { secret: SECRET })
  return {
    ...server,
    cookieFor: (claims: object) => `token=${signer.jwt.sign(claims)}`,
    connectAs: (user: string, cookie: string) =>
      connect(t, server.url(`/ws/me?user=${user}`), { headers: { cookie } })
  }
}

void t.test('cookies: the cookie from the login opens the connection', async (t) => {
  const { http, connectAs } = await startWithCookies(t)
  const logIn = (password: string) => sendJson(http('/login'), 'POST', { name: 'ann', password })
  t.equal((await logIn('wrong')).status, 401)

  const header = (await logIn('right')).headers.get('set-cookie') ?? ''
  t.match(header, /^token=[^;]+;.*HttpOnly/)
  const ann = await connectAs('ann', header.split(';')[0]!)
  t.strictSame(await ann.askJson(WHOAMI), { $reply: '1', result: 'ann' })
})

void t.test('cookies: closes with 4401 without a valid session', async (t) => {
  const { cookieFor, connectAs } = await startWithCookies(t)
  const cookies = {
    missing: '',
    malformed: 'token=x',
    expired: cookieFor({ sub: 'ann', exp: inSeconds(-1) }),
    'without an expiry': cookieFor({ sub: 'ann' })
  }
  for (const [name, cookie] of Object.entries(cookies)) {
    const client = await connectAs('ann', cookie)
    t.strictSame(await client.closed, { code: 4401, reason: 'unauthorized' }, name)
  }
})

void t.test("cookies: handles nothing from a page that has another user's cookie", async (t) => {
  const { cookieFor, connectAs } = await startWithCookies(t)
  const ann = await connectAs('ann', cookieFor({ sub: 'bob', exp: inSeconds(60) }))
  ann.send(WHOAMI)
  t.strictSame(await ann.closed, { code: 4401, reason: 'another user is logged in' })
  t.strictSame(ann.received, [])
})

void t.test('cookies: handles no message after the session has expired', async (t) => {
  const { cookieFor, connectAs } = await startWithCookies(t)
  const ann = await connectAs('ann', cookieFor({ sub: 'ann', exp: inSeconds(60) }))
  // This expiry is later than the longest timer that Node allows.
  const bob = await connectAs('bob', cookieFor({ sub: 'bob', exp: inSeconds(60 * 86_400) }))
  await ann.ask(WHOAMI)

  const { now } = Date
  t.teardown(() => { Date.now = now })
  Date.now = () => now() + 61_000
  ann.send(WHOAMI)

  t.strictSame(await ann.closed, { code: 4403, reason: 'the session has expired' })
  t.equal(ann.received.length, 1)
  t.strictSame(await bob.askJson(WHOAMI), { $reply: '1', result: 'bob' })
})

/** Starts the token recipe, and a client that answers with `tokens` in turn. */
async function startWithTokens (t: Teardown, tokens: string[]) {
  const verified: string[] = []
  async function verifyToken (token: string) {
    verified.push(token)
    if (token === 'crash') throw new Error('the identity provider is down')
    if (token === 'invalid') return undefined
    return { sub: token.split(' ')[0], exp: inSeconds(token.endsWith('expired') ? -1 : 60) }
  }
  const server = await startPlugin(t, 'recipes/token-auth', { options: { verifyToken } })
  const proxy = await startProxy(t, server.port)
  const client = openClient(t, `ws://127.0.0.1:${proxy.port}/ws/token`)
  client.answer('authenticate', async () => {
    await turns()
    return { token: tokens.shift() }
  })
  const whoami = () => apiOf(client).whoami(undefined, { retry: true })
  const renew = (token: string) => apiOf(client).renew(token)
  return { client, proxy, verified, whoami, renew }
}

void t.test('tokens: a queued request waits for an async token, on every connection', async (t) => {
  const { proxy, verified, whoami } = await startWithTokens(t, ['ann 1', 'ann 2'])
  t.equal(await whoami(), 'ann')
  proxy.cut()
  t.equal(await whoami(), 'ann')
  t.strictSame(verified, ['ann 1', 'ann 2'])
})

void t.test('tokens: an invalid token closes the client and fails its requests', async (t) => {
  const { client, whoami } = await startWithTokens(t, ['invalid'])
  t.match(await errorOf(whoami()), { code: 'closed' })
  t.strictSame(await untilClosed(client), { code: 4401, reason: 'unauthorized' })
})

void t.test('tokens: the client reconnects if the verification crashes', async (t) => {
  const { verified, whoami } = await startWithTokens(t, ['crash', 'ann'])
  await until(() => verified.length === 2)
  t.equal(await whoami(), 'ann')
})

void t.test('tokens: a failed renewal leaves the connection open', async (t) => {
  const { verified, whoami, renew } = await startWithTokens(t, ['ann'])
  t.match(await errorOf(renew('invalid')), { statusCode: 401 })
  t.match(await errorOf(renew('bob')), { statusCode: 401 })
  t.match(await errorOf(renew('crash')), { statusCode: 500 })
  t.equal(await whoami(), 'ann')
  t.strictSame(verified, ['ann', 'invalid', 'bob', 'crash'])
})

void t.test('tokens: a renewal replaces the deadline', async (t) => {
  const { client, verified, whoami, renew } = await startWithTokens(t, ['ann 1', 'ann 2'])
  await whoami()
  const states: object[] = []
  client.subscribe((state) => { states.push(state) })
  // The connection may close before the reply.
  await Promise.allSettled([renew('ann expired')])
  await until(() => verified.includes('ann 2'))
  t.match(states[1], { status: 'waiting', code: 3000, reason: 'the token has expired' })
})
