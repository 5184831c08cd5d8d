// Mercurius drops its `verifyClient` if @fastify/websocket is already registered.
import mercurius from 'mercurius'
import t from 'tap'
import websock from '../../src/index.ts'
import { ask, connect, refused } from '../helpers/client.ts'
import { test } from '../helpers/frozen-clock.ts'
import {
  buildApp, echo, HTTPS, listen, startServer, type App, type ServerOptions, type Teardown
} from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

type Check = (info: any, next: (...verdict: any[]) => void) => unknown

const stranger = { protocols: ['graphql-transport-ws'] }
const member = { ...stranger, headers: { 'x-key': 'right' } }
const checkKey: Check = ({ req }, next) => next(req.headers['x-key'] === 'right')

const optionsWith = (verifyClient: Check) => ({
  schema: 'type Query { a: Int }',
  subscription: { verifyClient, wsDefaultSubprotocol: 'graphql-ws' as const }
})

function start (t: Teardown, check: Check, options?: ServerOptions) {
  return startServer(t, (app) => app.register(mercurius, optionsWith(check)), options)
}

async function startWithoutPlugin (t: Teardown, check: Check, options?: ServerOptions) {
  const { app } = buildApp(t, options)
  await app.register(mercurius, optionsWith(check))
  return listen(app)
}

const REGISTRATIONS: Record<string, (app: App) => unknown> = {
  directly: (app) => app.register(mercurius, optionsWith(checkKey)),
  'as a promise': (app) =>
    app.register(Promise.resolve({ default: mercurius }), optionsWith(checkKey)),
  'with a function as its options': (app) => app.register(mercurius, () => optionsWith(checkKey)),
  'under a prefix': (app) => app.register(async (child) => {
    child.register(mercurius, { ...optionsWith(checkKey), path: '/' })
  }, { prefix: '/graphql' })
}

for (const [name, register] of Object.entries(REGISTRATIONS)) {
  void t.test(`checks only the upgrades of Mercurius, registered ${name}`, async (t) => {
    const { app, logs } = buildApp(t)
    app.register(websock)
    register(app)
    app.register(async (child) => {
      child.get('/ours', { websocketHandler: echo })
      child.get('/raw', { websocket: true }, (socket) => socket.send('welcome'))
    })
    const { url, http } = await listen(app)

    t.equal((await refused(url('/graphql'), stranger)).status, 401)
    const client = await connect(t, url('/graphql'), member)
    t.strictSame(await client.askJson({ type: 'connection_init' }), { type: 'connection_ack' })
    t.equal(await ask(t, url('/ours'), 'hi'), 'hi')
    t.equal(await (await connect(t, url('/raw'))).next(), 'welcome')
    t.strictSame(await (await fetch(http('/graphql?query={a}'))).json(), { data: { a: null } })
    t.strictSame(logs, [])
  })
}

const REJECTING: Record<string, Check> = {
  'a status': (_info, next) => next(false, 403),
  'a body and headers': (_info, next) => next(false, 429, 'später', { 'Retry-After': 7 }),
  'a JSON body': (_info, next) => next(0, 400, '{"a":1}', { 'Content-Type': 'application/json' }),
  'a Buffer': (_info, next) => next(null, 0, Buffer.from('bytes')),
  'a later callback, after a truthy result': (_info, next) => setImmediate(next, false),
  'the result false': () => false,
  'no result': (_info) => {}
}

for (const [name, check] of Object.entries(REJECTING)) {
  void t.test(`rejects as Mercurius alone does, with ${name}`, async (t) => {
    const responses = []
    for (const { url } of [await start(t, check), await startWithoutPlugin(t, check)]) {
      const { status, body, headers } = await refused(url('/graphql'), stranger)
      responses.push({ status, body, retryAfter: headers['retry-after'] })
    }
    t.strictSame(responses[0], responses[1])
  })
}

void t.test('passes the same arguments as Mercurius alone', async (t) => {
  for (const [scheme, fastify] of [['ws', {}], ['wss', { https: HTTPS }]] as const) {
    const calls: unknown[] = []
    const check: Check = (...args) =>
      calls.push({ ...args[0], req: args[0].req.url, count: args.length })
    const origin = 'https://app.example.com'
    for (const startOne of [start, startWithoutPlugin]) {
      const { port } =
        await startOne(t, check, { fastify: fastify as {}, websock: { checkOrigin: [origin] } })
      const options = { ...stranger, origin, rejectUnauthorized: false }
      await connect(t, `${scheme}://127.0.0.1:${port}/graphql?a`, options)
    }
    const expected = { origin, secure: scheme === 'wss', req: '/graphql?a', count: 1 }
    t.strictSame(calls, [expected, expected])
  }
})

for (const result of [false, undefined, null, 0, '']) {
  const findSession = async ({ req }: any) => req.headers['x-key'] === 'right' ? {} : result
  for (const [how, check] of Object.entries<Check>({
    returned: findSession,
    'passed to the callback': (info, next) => next(findSession(info))
  })) {
    void t.test(`a promise of ${JSON.stringify(result)} that is ${how} rejects`, async (t) => {
      const { url, logs } = await start(t, check)
      await connect(t, url('/graphql'), member)
      t.equal((await refused(url('/graphql'), stranger)).status, 401)
      t.strictSame(logs, [])
    })
  }
}

const fail = () => { throw new Error('no table sessions') }
const FAILING: Record<string, Check> = {
  throws: fail,
  rejects: async () => fail(),
  'throws before its callback': (_info, next) => next(fail()),
  'rejects before its callback': async (_info, next) => next(fail()),
  'passes a rejected promise': (_info, next) => next(Promise.reject(new Error('no table'))),
  'gives an invalid status': (_info, next) => next(false, 4401),
  'gives an invalid header': (_info, next) => next(false, 401, 'no', { 'x-why': 'a\r\nb' })
}

for (const [name, check] of Object.entries(FAILING)) {
  void t.test(`a check that ${name} gives 500, and does not flood the log`, async (t) => {
    const { url, logs } = await start(t, check)
    for (let i = 0; i < 2; i++) {
      t.hasStrict(await refused(url('/graphql')), { status: 500, body: 'Internal Server Error' })
    }
    t.strictSame(logs.map(({ msg }) => msg), ['the `verifyClient` of Mercurius failed'])
    t.type(logs[0]?.err?.message, 'string')
  })
}

void t.test('an error in place of the body is not sent', async (t) => {
  const { url } = await start(t, (_info, next) => next(false, 403, new Error('no table sessions')))
  t.hasStrict(await refused(url('/graphql')), { status: 403, body: 'Forbidden' })
})

void t.test('the first verdict counts, and a later error is logged', async (t) => {
  const { url, logs } = await start(t, (_info, next) => {
    next(false)
    next(true)
    fail()
  })
  t.equal((await refused(url('/graphql'))).status, 401)
  t.strictSame(logs.map(({ err }) => err?.message), ['no table sessions'])
})

for (const isAllowed of [true, false]) {
  test(`a check that answers ${isAllowed} too late ends at the timeout`, async (t, clock) => {
    let answer: ((isAllowed: boolean) => void) | undefined
    const { app, url, logs } =
      await start(t, (_info, next) => { answer = next }, { websock: { upgradeTimeoutMs: 1000 } })
    const response = refused(url('/graphql'), stranger)
    await until(() => answer !== undefined)
    await clock.advance(1500)
    t.hasStrict((await response).json(), { statusCode: 503, code: 'FST_WEBSOCK_UPGRADE_TIMEOUT' })
    answer?.(isAllowed)
    await turns()
    t.equal(app.websocketServer.clients.size, 0)
    t.strictSame(logs, [])
  })
}

void t.test("runs after the app's hooks, even if an onRoute hook replaces them", async (t) => {
  const order: string[] = []
  const { url } = await startServer(t, (app) => {
    app.addHook('onRoute', (route) => { route.preHandler = async () => { order.push('hook') } })
    app.register(mercurius, optionsWith(() => order.push('check')))
  })
  await connect(t, url('/graphql'), stranger)
  t.strictSame(order, ['hook', 'check'])
})

void t.test('each of two registrations has its own check', async (t) => {
  const { url } = await startServer(t, (app) => {
    for (const status of [402, 403]) {
      app.register(async (child) => {
        child.register(mercurius, optionsWith((_info, next) => next(false, status)))
      }, { prefix: `/${status}` })
    }
  })
  t.equal((await refused(url('/402/graphql'))).status, 402)
  t.equal((await refused(url('/403/graphql'))).status, 403)
})

void t.test('`injectWS` is checked only if it is given a socket', async (t) => {
  const { app } = await start(t, ({ req }) => req.socket.remoteAddress !== 'banned', {
    websock: { closeTimeoutMs: 1, drain: { timeoutMs: 1 } }
  })
  for (const request of [{}, { socket: null as never }]) {
    const client = await app.injectWS('/graphql', request)
    t.equal(client.readyState, client.OPEN)
    client.terminate()
  }
  await t.rejects(app.injectWS('/graphql', { socket: { remoteAddress: 'banned' } as never }), /401/)
})
