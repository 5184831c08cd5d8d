// Runs the advice of the page "Hooks and the upgrade request".
import jwt from '@fastify/jwt'
import t, { type Test } from 'tap'
import websock from '../../../src/index.ts'
import { connect as connectTest } from '../../../src/testing/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { openClient } from '../../helpers/client/open-client.ts'
import { findCodeBlock, readPage } from '../../helpers/manual/pages.ts'
import { runCode } from '../../helpers/manual/run-block.ts'
import { buildApp, echo, listen, startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

interface Claims { sub: string, exp: number }

const GUIDE = 'docs/reference/hooks.md'
const ON_SEND = findCodeBlock(GUIDE, 'onSend')
const ORIGINS = findCodeBlock(GUIDE, 'checkOrigin')

void t.test('the global hook admits a token only to ws.authenticate', async (t) => {
  const users: string[] = []
  const { app, url } = await startServer(t, async (app) => {
    await app.register(jwt, { secret: 'a secret of more than 32 characters' })
    await runCode(findCodeBlock(GUIDE, 'websockToken'), { app })
    app.get('/ws', {
      websocketHandler: {
        async init ({ request }, ws) {
          const { sub } = await ws.authenticate(() => request.jwtVerify<Claims>())
          users.push(sub)
        }
      }
    })
    app.get('/unported', { websocketHandler: echo })
  })
  const token = app.jwt.sign({ sub: 'ann' }, { expiresIn: '1h' })
  openClient(t, url('/ws'), { auth: { user: 'ann', getToken: () => token } })
  await until(() => users.includes('ann'))

  const protocols = ['websock-user.ann', 'websock-token.unchecked']
  // Its `init` relies on the hook, so it must not run for a stranger.
  t.equal((await refused(url('/unported'), { protocols })).status, 401)
  t.equal((await refused(url('/ws'))).status, 401)
})

void t.test("the first path's login rejects a token that `trusted` denies", async (t) => {
  const route = findCodeBlock('docs/guides/hooks-and-origin.md', '/rooms/:id')
    .replace(/^await app\.register.*/m, '')
  const { app } = await startServer(t, async (app) => {
    await app.register(jwt, {
      secret: 'a secret of more than 32 characters',
      sign: { expiresIn: '1h' },
      trusted: (_request, { jti }) => jti !== 'stolen'
    })
    await runCode(route, { app })
  })
  const visit = (jti: string) => connectTest(app, '/rooms/lobby', {
    auth: { user: 'ann', token: app.jwt.sign({ sub: 'ann', jti }) }
  })
  t.strictSame(await (await visit('stolen')).closed, { code: 4401, reason: 'login rejected' })
  t.strictSame(await (await visit('other')).next(), { event: 'welcome' })
})

void t.test('a plain client is advised to resend what the rate limit has dropped', async (t) => {
  const { url } = await startServer(t, (app) => {
    const rateLimit = { messages: 1, intervalMs: 3_600_000 }
    app.get('/ws', { websocketOptions: { rateLimit }, websocketHandler: echo })
  })
  const client = await connect(t, url('/ws'))
  client.send('first')
  client.send('valid, but never handled')
  const { code, reason } = await client.closed
  const rows = readPage('docs/guides/hooks-and-origin.md').split('\n')
  t.match(rows.find((row) => row.startsWith(`| ${code} \`${reason}\` |`)), '| Resend')
})

void t.test('the onSend hook wraps HTTP responses, and lets upgrades pass', async (t) => {
  const { app, url } = await startWithHook(t, ON_SEND)
  t.strictSame((await app.inject('/')).json(), { data: { ok: true } })
  t.equal(await (await connect(t, url('/'))).ask('hello'), 'hello')
})

void t.test('without its check, the onSend hook rejects upgrades with 500', async (t) => {
  const { url } = await startWithHook(t, ON_SEND.replace('reply.statusCode === 101', 'false'))
  t.equal((await refused(url('/'))).status, 500)
})

void t.test("the origin list accepts the frontend and the server's own pages", async (t) => {
  const { url } = await startWithOrigins(t, ORIGINS)
  await t.resolves(connect(t, url('/'), from('https://app.example.com')))
  await t.resolves(connect(t, url('/'), from('https://api.example.com')))
  t.equal((await refused(url('/'), from('https://example.org'))).status, 403)
})

void t.test("a list without the server's own origin rejects its pages", async (t) => {
  const { url } = await startWithOrigins(t, ORIGINS.replace(", 'https://api.example.com'", ''))
  t.equal((await refused(url('/'), from('https://api.example.com'))).status, 403)
})

function startWithHook (t: Test, hook: string) {
  return startServer(t, async (app) => {
    await runCode(hook, { app })
    app.get('/', { websocketHandler: echo, handler: async () => ({ ok: true }) })
  })
}

async function startWithOrigins (t: Test, registration: string) {
  const { app } = buildApp(t)
  await runCode(registration, { app, websock })
  app.get('/', { websocketHandler: echo })
  return listen(app)
}

/** Returns the options of a request from a page of this origin, with the server's public host. */
function from (origin: string) {
  return { origin, headers: { host: 'api.example.com' } }
}
