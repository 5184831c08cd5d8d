// An app may edit or copy a route after its onRoute hooks, until all plugins are loaded.
import swagger from '@fastify/swagger'
import type { FastifyReply, FastifyRequest } from 'fastify'
import t, { type Test } from 'tap'
import websock from '../../src/index.ts'
import { ask, connect, refused } from '../helpers/client.ts'
import { statusError } from '../helpers/procedures/server.ts'
import { buildApp, echo, listen, startServer, type App } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

const MEMBER = { headers: { 'x-key': 'k' } }
const FOREIGN = { ...MEMBER, origin: 'https://a.example' }

async function check ({ headers }: FastifyRequest): Promise<void> {
  if (headers['x-key'] !== 'k') throw statusError(401)
}

async function audit (): Promise<void> {}

/** Declares `/`, and passes its options to `edit` when the declaration has ended. */
function start (t: Test, options: object, edit: (route: any, app: App) => unknown) {
  return startServer(t, async (app) => {
    const routes: object[] = []
    app.addHook('onRoute', (route) => { routes.push(route) })
    app.get('/', { handler: async () => 'page', ...options })
    await app.after()
    edit(routes[0], app)
  })
}

const KINDS = { websocketHandler: { websocketHandler: echo }, wsHandler: { wsHandler () {} } }

const EDITS: Record<string, (route: any) => void> = {
  'a default onRequest hook': (route) => { route.onRequest ??= check },
  'a default preHandler hook': (route) => { route.preHandler ??= check },
  'a default hook after a copy': (route) => {
    const copy = { ...route }
    if (copy.onRequest === undefined) route.onRequest ??= check
  },
  'a hook after the others were wrapped': (route) => {
    for (const name of ['onTimeout', 'onRequest', 'preHandler', 'onSend', 'onRequestAbort']) {
      route[name] = [route[name] ?? []].flat().map((hook) => (...args: unknown[]) => hook(...args))
    }
    route.preHandler.push(check)
  }
}

for (const [kind, options] of Object.entries(KINDS)) {
  for (const [name, edit] of Object.entries(EDITS)) {
    void t.test(`${name} protects a ${kind} route`, async (t) => {
      const { app, url } = await start(t, options, edit)
      t.equal((await app.inject('/')).statusCode, 401)
      t.equal((await refused(url('/'))).status, 401)
      t.equal((await refused(url('/'), FOREIGN)).status, 403)
      await connect(t, url('/'), MEMBER)
    })
  }

  void t.test(`a ${kind} route follows the app's array, and does not change it`, async (t) => {
    const onRequest: unknown[] = [audit]
    const { app, url } = await start(t, { ...options, onRequest }, () => onRequest.push(check))
    t.equal((await app.inject('/')).statusCode, 401)
    t.equal((await refused(url('/'))).status, 401)
    t.strictSame(onRequest, [audit, check])
  })

  void t.test(`a ${kind} route fails if Fastify does not read onTimeout first`, async (t) => {
    const { url } = await start(t, options, (route) => delete route.onTimeout)
    const { status, body } = await refused(url('/'), FOREIGN)
    t.equal(status, 500)
    t.match(body, 'cannot add its checks')
  })

  void t.test(`a response that a hook does not return is final on a ${kind} route`, async (t) => {
    const { url } = await start(t, {
      ...options,
      async preHandler (_request: FastifyRequest, reply: FastifyReply) { reply.code(401).send() },
      onSend: () => turns()
    }, () => {})
    t.equal((await refused(url('/'))).status, 401)
  })

  void t.test(`an error handler cannot accept the client of a ${kind} route`, async (t) => {
    const { url } = await start(t, {
      ...options,
      onRequest: check,
      errorHandler: (_error: Error, request: any, reply: FastifyReply) =>
        request.routeOptions.handler(request, reply)
    }, () => {})
    t.match((await refused(url('/'))).body, 'FST_WEBSOCK_ALREADY_REJECTED')
  })
}

void t.test('the onSend hook of a copy runs before the 101', async (t) => {
  const { url } = await start(t, KINDS.websocketHandler, (route, app) => {
    app.route({ ...route, url: '/copy', onSend: [route.onSend ?? [], check].flat() })
  })
  t.equal((await refused(url('/copy'))).status, 401)
  t.equal(await ask(t, url('/'), 'hello'), 'hello')
})

void t.test('a copy uses its own websocketHandler, inside its own wrapper', async (t) => {
  const original = { websocketHandler: {}, handler: undefined }
  const { url } = await start(t, original, (route, app) => {
    app.route({
      ...route,
      url: '/copy',
      websocketHandler: echo,
      async handler (request: any, reply: any) {
        await check(request)
        return route.handler.call(this, request, reply)
      }
    })
  })
  t.equal((await refused(url('/copy'))).status, 401)
  const member = await connect(t, url('/copy'), MEMBER)
  t.equal(await member.ask('hello'), 'hello')
})

void t.test('a copy keeps the wrappers that the route had when it was copied', async (t) => {
  const { url } = await startServer(t, (app) => {
    const copies: any[] = []
    for (const hook of [check, audit]) {
      app.addHook('onRoute', (route) => {
        if (route.url !== '/') return
        const { handler } = route
        route.handler = async function (request, reply) {
          await hook(request)
          return handler.call(this, request, reply)
        }
        copies.push({ ...route })
      })
    }
    app.get('/', { websocketHandler: echo })
    app.route({ ...copies[0], url: '/copy' })
  })
  t.equal((await refused(url('/copy'))).status, 401)
  await connect(t, url('/copy'), MEMBER)
})

void t.test('a route is hidden from API docs that an earlier onReady hook generates', async (t) => {
  const { app } = buildApp(t)
  let paths: string[] = []
  await app.register(swagger, { openapi: {} })
  app.addHook('onReady', async () => { paths = Object.keys(app.swagger().paths ?? {}) })
  await app.register(async (child) => {
    await child.register(websock)
    child.get('/ws', { websocketHandler: echo })
    child.get('/page', async () => 'page')
  })
  await listen(app)
  t.strictSame(paths, ['/page'])
})

void t.test('request.ws stays true in onResponse hooks', async (t) => {
  const seen: boolean[] = []
  const { app, url } = await start(t, {
    websocketHandler: echo,
    onRequest: check,
    async onResponse (request: FastifyRequest) { seen.push(request.ws) }
  }, () => {})
  await refused(url('/'))
  const client = await connect(t, url('/'), MEMBER)
  await until(() => seen.length === 2)
  await app.inject({ path: '/', ...MEMBER })
  t.strictSame(seen, [true, true, false])
  t.equal(await client.ask('hello'), 'hello')
})
