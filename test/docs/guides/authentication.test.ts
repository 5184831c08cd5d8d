// Runs the routes of "Login and removal", the login recipe, and the reference's other verifier.
import jwt from '@fastify/jwt'
import { Registry } from 'prom-client'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { websockMetrics } from '../../../src/metrics/index.ts'
import { drive } from '../../../src/testing/index.ts'
import { connect } from '../../helpers/client.ts'
import { openClient } from '../../helpers/client/open-client.ts'
import { startPlugin } from '../../helpers/example/plugins.ts'
import { runBlock, startBlock } from '../../helpers/manual/run-block.ts'
import { buildApp, startServer, type TestServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const GUIDE = 'guides/authentication'
const SECRET = 'a secret of more than 32 characters'
const OUTAGE = 'the key server is unavailable'

type FetchKey = () => Promise<string>

const SESSION_ROUTES = {
  'the guide': ['/ws', (t: Test, secret: FetchKey) => startServer(t, async (app) => {
    await app.register(jwt, { secret })
    await runBlock(GUIDE, 'jwtVerify', { app })
  })],
  'the recipe': ['/ws/me', (t: Test, secret: FetchKey) =>
    startPlugin(t, 'recipes/auth', { options: { secret } })]
} as const

for (const [name, [path, start]] of Object.entries(SESSION_ROUTES)) {
  void t.test(`${name}: a failed key server is logged, and the client reconnects`, async (t) => {
    let fetches = 0
    const { app, url, logs } = await start(t, async () => {
      if (++fetches === 1) throw new Error(OUTAGE)
      return SECRET
    })
    const headers = await sign(t, SECRET, 3600)
    const client = openClient(t, url(path), {
      WebSocket: class extends WebSocket {
        constructor (address: string) { super(address, { headers }) }
      }
    })
    await until(() => fetches === 2 && countAccepted(app) === 1)
    await until(() => client.getSnapshot().status === 'open')
    t.strictSame(errorsOf(logs), [OUTAGE])
  })

  void t.test(`${name}: invalid credentials get 4401, and are no failure`, async (t) => {
    const { url, logs } = await start(t, async () => SECRET)
    for (const headers of [
      {},
      { authorization: 'Bearer garbled' },
      { authorization: 'Bearer two words' },
      { authorization: `Bearer ${Buffer.from('{"alg":"RS256"}').toString('base64url')}.e30.c2ln` },
      await sign(t, 'another secret', 3600),
      await sign(t, SECRET, -3600)
    ]) {
      const client = await connect(t, url(path), { headers })
      t.strictSame(await client.closed, { code: 4401, reason: 'login rejected' })
    }
    t.strictSame(logs, [])
  })
}

void t.test('the route of the guide renews a login until its role changes', async (t) => {
  const registry = new Registry()
  let route: any
  const { app } = await startServer(t, async (app) => {
    await app.register(jwt, { secret: SECRET })
    await app.register(websockMetrics, { registry })
    const get = (url: string, options: never): unknown => app.get(url, (route = options))
    await runBlock(GUIDE, 'renewForMs', { app: { get } })
  })
  const roles = ['admin', 'admin', 'admin', 'guest']
  const getToken = (): string =>
    app.jwt.sign({ sub: 'ann', fva: roles.length, role: roles.shift() }, { expiresIn: '10m' })
  await using driven = await drive(route, { app, auth: { user: 'ann', getToken } })
  await driven.advance(3_000_000)
  t.strictSame(await driven.closed, { code: 3000, reason: 'login expired' })
  const { values } = await registry.getSingleMetric('websocket_login_renewals_total')!.get()
  t.strictSame(Object.fromEntries(values.map(({ labels, value }) => [labels.result, value])), {
    renewed: 2, changed: 1, rejected: 0, failed: 0, unanswered: 0
  })
})

void t.test('the client of the guide refreshes its token for another verifier', async (t) => {
  const expiresAt = new Date(Date.now() + 3_600_000)
  const findSession = async (token: string) =>
    token === 'fresh' ? { userId: 7, role: 'cook', expiresAt } : undefined
  const { app, logs, url } =
    await startBlock(t, 'reference/server-api', 'findSession', { findSession })
  await runBlock(GUIDE, 'getAccessToken', {
    connect: (_url: string, options: object) => openClient(t, url('/ws'), options),
    getAccessToken: async (refresh: boolean) => refresh ? 'fresh' : 'stale',
    user: '7'
  })
  await until(() => countAccepted(app) === 1)
  t.strictSame(logs, [])
})

/** Returns the headers of Ann, with a token that expires in this many seconds. */
async function sign (t: Test, secret: string, seconds: number) {
  const { app } = buildApp(t)
  await app.register(jwt, { secret })
  const exp = Math.floor(Date.now() / 1000) + seconds
  return { authorization: `Bearer ${app.jwt.sign({ sub: 'ann', exp })}` }
}

/** Counts the connections whose `init` has accepted them. */
function countAccepted (app: TestServer['app']): number | undefined {
  return Object.values(app.websock.stats().routes)[0]?.connections.open
}

function errorsOf (logs: TestServer['logs']): unknown[] {
  return logs.map(({ err }) => err?.message)
}
