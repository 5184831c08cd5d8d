// The checklist's rate limit allows 100 messages per second. Its long interval tolerates a network
// stall of about 5 s, but also allows a burst of 1 MB per connection.
import { compileFunction } from 'node:vm'
import cookie from '@fastify/cookie'
import jwt from '@fastify/jwt'
import t from 'tap'
import { connect, refused } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { echo, startRoute, startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'
import { readChecklist, readRoute } from '../published-code.ts'

const STALL_MS = 5000

const RATE_LIMITED = {
  'the checklist': readChecklist,
  'the backpressure guide': async () =>
    (await readRoute('guides/backpressure', 'rateLimit')).websocketOptions
}

for (const [name, readOptions] of Object.entries(RATE_LIMITED)) {
  test(`the rate limit of ${name} tolerates a stall, and stops a flood`, async (t) => {
    const { rateLimit } = await readOptions()
    const { url } = await startRoute(t, echo, { rateLimit })
    const client = await connect(t, url('/'))
    const text = 'x'.repeat(rateLimit.bytes / rateLimit.messages)
    const delayedAtHalfTheRate = rateLimit.messages / rateLimit.intervalMs * STALL_MS / 2

    // The clock is frozen, so the messages arrive at the same time.
    async function sendBurst (count: number): Promise<void> {
      for (let sent = 0; sent < count; sent++) await client.ask(text)
    }
    await t.resolves(sendBurst(delayedAtHalfTheRate))
    await t.rejects(sendBurst(rateLimit.messages))
    t.strictSame(await client.closed, { code: 1008, reason: 'rate limit' })
  })
}

void t.test('the upload route accepts its largest file beside the checklist', async (t) => {
  const { websocketOptions } = await readRoute('reference/options', '/upload')
  const { url } = await startRoute(t, {
    handleIn: ({ data }, _state, ws) => ws.push(`${data.length}`)
  }, websocketOptions, { websock: await readChecklist() })
  const client = await connect(t, url('/'))

  t.equal(await client.ask(Buffer.alloc(websocketOptions.maxMessageBytes)), '5000000')
})

void t.test('the printed key counts the users of a hook, and others by address', async (t) => {
  const [, expression] = /by address.*: `(.*)`/.exec(readPage('docs/deployment/security.md'))!
  const key = compileFunction(`return ${expression}`, ['request']) as () => string
  const { app, url } = await startServer(t, async (app) => {
    await app.register(cookie)
    const secret = async () => 'secret'
    await app.register(jwt, { secret, cookie: { cookieName: 'token', signed: false } })
    app.get('/hook', { onRequest: (request) => request.jwtVerify(), websocketHandler: echo })
    app.get('/ws', {
      websocketHandler: {
        async init ({ request }, ws) {
          await ws.authenticate(() => request.jwtVerify<{ sub: string, exp: number }>())
        }
      }
    })
  }, { websock: { maxConnectionsPerKey: { max: 1, key } } })
  const sessionOf = (sub: string | number, exp = Math.floor(Date.now() / 1000) + 3600) =>
    ({ headers: { cookie: `token=${app.jwt.sign({ sub, exp } as any, { key: 'secret' })}` } })

  // A user's id must not use up the limit of the address that it spells.
  for (const sub of ['ann', 42, '127.0.0.1']) {
    await connect(t, url('/hook'), sessionOf(sub))
    t.equal((await refused(url('/hook'), sessionOf(sub))).status, 429, `${sub} is counted alone`)
  }
  t.equal((await refused(url('/hook'), sessionOf('cleo', 1))).status, 401)
  const expired = await connect(t, url('/ws'), sessionOf('cleo', 1))
  t.equal((await expired.closed).code, 4401)
  await until(() => app.websock.connections.size === 3)

  await connect(t, url('/ws'), sessionOf('cleo'))
  t.equal((await refused(url('/ws'), sessionOf('dan'))).status, 429, 'by address')
})
