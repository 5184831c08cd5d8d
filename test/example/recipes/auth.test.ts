import jwt from '@fastify/jwt'
import t from 'tap'
import { connect, sendJson } from '../../helpers/client.ts'
import { startPlugin } from '../../helpers/example/plugins.ts'
import { buildApp, type Teardown } from '../../helpers/server.ts'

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
      connect(t, server.url('/ws/me'), { headers: { cookie }, protocols: [`websock-user.${user}`] })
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
    t.strictSame(await client.closed, { code: 4401, reason: 'login rejected' }, name)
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

  t.strictSame(await ann.closed, { code: 3000, reason: 'login expired' })
  t.equal(ann.received.length, 1)
  t.strictSame(await bob.askJson(WHOAMI), { $reply: '1', result: 'bob' })
})
