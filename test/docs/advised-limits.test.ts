import cookie from '@fastify/cookie'
import jwt from '@fastify/jwt'
import t from 'tap'
import { connect, refused } from '../helpers/client.ts'
import { echo, startRoute, startServer } from '../helpers/server.ts'
import { test } from '../pubsub/frozen-clock.ts'
import { readChecklist, readPluginOptions, readRoute } from './published-code.ts'
import { runBlock } from './run-block.ts'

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

void t.test('the key of the checklist counts users, and strangers by address', async (t) => {
  const websock = await readPluginOptions('deployment/security', 'userOrAddress')
  const { app, url } = await startServer(t, async (app) => {
    await app.register(cookie)
    await app.register(jwt, { secret: 'secret', cookie: { cookieName: 'token', signed: false } })
    await runBlock('guides/authentication', 'jwtVerify', { app })
    app.get('/public', { websocketHandler: echo })
  }, { websock })
  const withToken = (token: string) => ({ headers: { cookie: `token=${token}` } })
  const sessionOf = (sub: string) => withToken(app.jwt.sign({ sub }, { expiresIn: '1h' }))

  for (let count = 0; count < websock.maxConnectionsPerKey.max; count++) {
    await connect(t, url('/ws?user=ann'), sessionOf('ann'))
    await connect(t, url('/public'), withToken(`invalid-${count}`))
  }

  t.equal((await refused(url('/ws?user=ann'), sessionOf('ann'))).status, 429)
  t.equal((await refused(url('/public'))).status, 429)
  const authorization = `Bearer ${app.jwt.sign({ sub: 'cleo' })}`
  await t.resolves(connect(t, url('/public'), { headers: { authorization } }))
  await t.resolves(connect(t, url('/ws?user=bob'), sessionOf('bob')))
})
