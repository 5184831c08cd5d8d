// Runs the routes of the guide "Authentication", and the examples that follow them.
import jwt from '@fastify/jwt'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { z } from 'zod'
import { apiOf, openClient, startPlugin } from '../example/helpers.ts'
import { connect, refused } from '../helpers/client.ts'
import { buildApp, startRoute, startServer, type TestServer } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'
import { test } from '../pubsub/frozen-clock.ts'
import { runBlock } from './run-block.ts'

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
    const client = openClient(t, url(`${path}?user=ann`), {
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
      const client = await connect(t, url(`${path}?user=ann`), { headers })
      t.strictSame(await client.closed, { code: 4401, reason: 'unauthorized' })
    }
    t.strictSame(logs, [])
  })
}

void t.test("under zod's compilers, the cookie route needs its schema in zod", async (t) => {
  const start = (scope: object) => startServer(t, async (app) => {
    app.setValidatorCompiler(validatorCompiler)
    app.setSerializerCompiler(serializerCompiler)
    await app.register(jwt, { secret: SECRET })
    await runBlock(GUIDE, 'jwtVerify', { app, ...scope })
  })
  const headers = await sign(t, SECRET, 3600)

  const unchanged = await start({})
  t.equal((await refused(unchanged.url('/ws?user=ann'), { headers })).status, 500)

  const { app, url, logs } = await start({ Type: { Object: z.object, String: z.string } })
  await connect(t, url('/ws?user=ann'), { headers })
  await until(() => countAccepted(app) === 1)
  t.strictSame(logs, [])
})

const TOKEN_ROUTES = {
  'the guide': ['/ws', (t: Test) => startTokenRoute(t, async () => undefined)],
  'the kanban app': ['/ws/kanban', (t: Test) =>
    startPlugin(t, 'kanban/server/kanban', { options: { secret: SECRET } })]
} as const

for (const [name, [path, start]] of Object.entries(TOKEN_ROUTES)) {
  /** Connects a client, which receives the question and does not answer. */
  async function startSilent (t: Test) {
    const server = await start(t)
    const client = await connect(t, server.url(path))
    await client.next()
    return { ...server, client }
  }

  test(`${name}: a client that sends no token gets 3008, and is no failure`, async (t, clock) => {
    const { client, logs } = await startSilent(t)
    await clock.advance(9900)
    t.strictSame(await client.closed, { code: 3008, reason: 'no token in time' })
    t.strictSame(logs, [])
  })

  test(`${name}: a client that disconnects before it answers is no failure`, async (t, clock) => {
    const { app, client, logs } = await startSilent(t)
    client.socket.terminate()
    await until(() => app.websock.connections.size === 0)
    await clock.runUntilSettled(app.websock.drain())
    t.strictSame(logs, [])
  })

  test(`${name}: a shutdown lets a client that has not answered reconnect`, async (t, clock) => {
    const { app, client, logs } = await startSilent(t)
    void app.websock.drain()
    await clock.advance(1100)
    t.equal((await client.closed).code, 3008)
    t.strictSame(logs, [])
  })
}

void t.test('a failure of verifyToken is logged, and the client reconnects', async (t) => {
  const failOnce = () => {
    let checks = 0
    return async (sub: string) => {
      if (++checks === 1) throw new Error(OUTAGE)
      return { sub, exp: Date.now() / 1000 + 3600 }
    }
  }
  const guide = await startTokenRoute(t, failOnce())
  openClient(t, guide.url('/ws')).answer('authenticate', () => ({ token: 'ann' }))
  await until(() => countAccepted(guide.app) === 1)
  t.strictSame(errorsOf(guide.logs), [OUTAGE])

  const options = { verifyToken: failOnce() }
  const recipe = await startPlugin(t, 'recipes/token-auth', { options })
  const client = openClient(t, recipe.url('/ws/token'))
  client.answer('authenticate', () => ({ token: 'ann' }))
  t.equal(await apiOf(client).whoami(undefined, { retry: true }), 'ann')
  t.strictSame(errorsOf(recipe.logs), [OUTAGE])
})

void t.test("closeAt aborts a running callback's signal, and discards its reply", async (t) => {
  const stored = gate()
  let isAborted: boolean | undefined
  const { url } = await startRoute(t, {
    async handleIn (_order, _state, ws) {
      ws.closeAt(Date.now() + 1, 4403, 'the session has expired')
      await stored.opened
      isAborted = ws.signal.aborted
      return ws.push('confirmed')
    }
  })
  const client = await connect(t, url('/'))
  client.send('order')
  t.equal((await client.closed).code, 4403)
  stored.open()
  await until(() => isAborted !== undefined)
  t.strictSame([isAborted, client.received], [true, []])
})

function startTokenRoute (t: Test, verifyToken: (token: string) => unknown): Promise<TestServer> {
  return startServer(t, (app) => {
    app.setValidatorCompiler(validatorCompiler)
    app.setSerializerCompiler(serializerCompiler)
    return runBlock(GUIDE, 'verifyToken', { app, z, verifyToken })
  })
}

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
