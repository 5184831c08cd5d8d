// Where the manual compares a call with an HTTP request, these tests check how far that holds for
// two parallel calls on a connection that is already in use.
import cookie from '@fastify/cookie'
import createError from '@fastify/error'
import rateLimit from '@fastify/rate-limit'
import { asyncLocalStorage, fastifyRequestContext } from '@fastify/request-context'
import session from '@fastify/session'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { z } from 'zod'
import { PollingWebSocket } from '../../../src/client/polling/index.ts'
import { connect } from '../../helpers/client.ts'
import { apiOf, openClient } from '../../helpers/client/open-client.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { startServer, type App, type Handler } from '../../helpers/server.ts'
import { errorOf, gate, until } from '../../helpers/until.ts'

const STRING = { type: 'string' }
const Forbidden = createError('FORBIDDEN', 'Not for %s', 403)
const ping = procedure.query({ handler: () => 'pong' })
t.teardown(() => asyncLocalStorage.disable())

interface Setup {
  readonly prepare?: (app: App) => unknown
  readonly init?: Handler['init']
  readonly clientOptions?: object
}

/** Serves a procedure as `api.run`, and resolves when an earlier call has finished. */
async function start (t: Test, run: object, { prepare, init, clientOptions }: Setup = {}) {
  const server = await startServer(t, async (app) => {
    await prepare?.(app)
    app.get('/', { websocketHandler: { init, procedures: { ping, run } } } as never)
  }, { websock: { longPolling: true } })
  const api = apiOf(openClient(t, server.url('/'), clientOptions))
  await api.ping()
  return { ...server, api }
}

/** Returns middleware that delays the first call until the second has reached it. */
function overlap (): () => Promise<void> {
  const both = gate()
  let calls = 0
  return () => {
    if (++calls === 2) both.open()
    return both.opened
  }
}

void t.test("parallel calls overwrite each other's request context", async (t) => {
  const run = procedure
    .use((project) => { Object.assign(asyncLocalStorage.getStore()!, { project }) })
    .use(overlap())
    .query({ input: STRING, handler: () => asyncLocalStorage.getStore() })
  const { api } = await start(t, run, { prepare: (app) => app.register(fastifyRequestContext) })
  const stores = await Promise.all([api.run('a'), api.run('b')])
  t.strictSame(stores, [{ project: 'b' }, { project: 'b' }])
})

void t.test('each call is authorized once, and has its own call.context', async (t) => {
  const checked: string[] = []
  const revoked = gate()
  let isMember = true
  const member = procedure.use((board) => {
    checked.push(board)
    if (!isMember) throw new Forbidden(board)
    return { board }
  })
  const { api } = await start(t, member.query({
    input: STRING, handler: (_input, call) => revoked.opened.then(() => call.context.board)
  }))
  const running = Promise.all([api.run('a'), api.run('b')])
  await until(() => checked.length === 2)
  isMember = false
  revoked.open()
  t.strictSame(await running, ['a', 'b'])
  t.hasStrict(await errorOf(api.run('c')), { statusCode: 403 })
  t.strictSame(checked, ['a', 'b', 'c'])
})

void t.test('a 4xx error has the status, code and message of its HTTP response', async (t) => {
  const fail = (name: string): never => { throw new Forbidden(name) }
  const run = procedure.use(overlap()).query({ input: STRING, handler: fail })
  const { app, api } = await start(t, run, {
    prepare: (app) => app.get('/:name', async ({ url }) => fail(url))
  })
  await Promise.all(['/a', '/b'].map(async (name) => {
    const { statusCode, code, message } = (await app.inject(name)).json()
    await t.rejects(api.run(name), { statusCode, code, message })
  }))
})

const SCHEMAS = {
  'JSON Schema': {
    type: 'object',
    required: ['name'],
    properties: { name: { ...STRING, maxLength: 3 }, role: { ...STRING, default: 'guest' } }
  },
  zod: z.object({ name: z.string().max(3), role: z.string().default('guest') })
}

for (const [library, schema] of Object.entries(SCHEMAS)) {
  void t.test(`${library} validates and serializes a call like a REST request`, async (t) => {
    const handler = (user: unknown) => ({ ...user as object, password: 'secret' })
    const run = procedure.use(overlap()).query({ input: schema, output: schema, handler })
    const { app, api } = await start(t, run, {
      prepare (app) {
        if (library === 'zod') {
          app.setValidatorCompiler(validatorCompiler)
          app.setSerializerCompiler(serializerCompiler)
        }
        const options = { schema: { body: schema, response: { 200: schema } } }
        app.post('/rest', options, async ({ body }) => handler(body))
      }
    })
    const post = (body: object) => app.inject({ method: 'POST', url: '/rest', body })
    await Promise.all([{ name: 'ann' }, { name: 'bob', role: 'admin' }].map(async (user) => {
      t.strictSame(await api.run(user), (await post(user)).json())
    }))
    await Promise.all([{ name: 'too long' }, { role: 'admin' }].map(async (user) => {
      t.hasStrict(await errorOf(api.run(user)), { statusCode: 400 })
      t.equal((await post(user)).statusCode, 400)
    }))
  })
}

void t.test('JSON with a __proto__ key reaches no handler', async (t) => {
  const run = procedure.query({ input: {}, handler: () => t.fail('the handler has run') })
  const { url } = await start(t, run)
  const client = await connect(t, url('/'))
  client.send('{"$call":"run","ref":"1","input":{"__proto__":{"isAdmin":true}}}')
  t.equal((await client.closed).code, 1007)
})

const TRANSPORTS = { 'a WebSocket': {}, 'long polling': { WebSocket: PollingWebSocket } }

for (const [transport, clientOptions] of Object.entries(TRANSPORTS)) {
  void t.test(`@fastify/rate-limit counts no calls over ${transport}`, async (t) => {
    const { app, api } = await start(t, ping, {
      clientOptions, prepare: (app) => app.register(rateLimit, { max: 1, timeWindow: '1 day' })
    })
    t.strictSame(await Promise.all([api.run(), api.run()]), ['pong', 'pong'])
    t.equal((await app.inject('/')).statusCode, 429, 'the connection has counted')
  })
}

void t.test('a session is neither reloaded nor saved for a call', async (t) => {
  const stored = new Map<string, any>()
  const run = procedure.use(overlap()).query({
    handler (_input, { state }) {
      state.theme = 'dark'
      return state.role
    }
  })
  const { app, api } = await start(t, run, {
    async prepare (app) {
      await app.register(cookie)
      await app.register(session, {
        secret: 'a secret of at least 32 characters',
        cookie: { secure: false },
        // Its type has no constructor.
        store: new (session.MemoryStore as any)(stored)
      })
      app.addHook('preHandler', async ({ session }) => {
        Object.assign(session, { role: 'admin', theme: 'light' })
      })
    },
    init: ({ request }, ws) => ws.ok(request.session)
  })
  // A copy, as in a database: MemoryStore holds the very object that the connection has.
  for (const [id, value] of stored) stored.set(id, { ...value, role: 'guest' })
  t.strictSame(await Promise.all([api.run(), api.run()]), ['admin', 'admin'])
  await app.close()
  t.strictSame([...stored.values()].map(({ role, theme }) => [role, theme]), [['guest', 'light']])
})
