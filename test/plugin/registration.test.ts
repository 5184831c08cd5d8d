import type { FastifyInstance } from 'fastify'
import fastifyWebsocket from '@fastify/websocket'
import t from 'tap'
import websock from '../../src/index.ts'
import { buildApp, echo as websocketHandler, type App } from '../helpers/server.ts'

const echo = { websocketHandler }
const plain = (): string => 'plain'

const child = (...plugins: unknown[]) => async (app: FastifyInstance): Promise<void> => {
  for (const plugin of plugins) await app.register(plugin as typeof websock)
}

void t.test('a runtime without the built-ins of Node 26 is rejected at startup', async (t) => {
  const { app } = buildApp(t)
  const builtIn = Object.getOwnPropertyDescriptor(WeakMap.prototype, 'getOrInsertComputed')!
  Reflect.deleteProperty(WeakMap.prototype, 'getOrInsertComputed')
  t.teardown(() => Reflect.defineProperty(WeakMap.prototype, 'getOrInsertComputed', builtIn))
  await t.rejects(child(websock)(app as never), {
    code: 'FST_WEBSOCK_UNSUPPORTED_RUNTIME', statusCode: 500, message: /requires Node 26/
  })
})

void t.test('a second registration is rejected at startup', async (t) => {
  for (const [name, plugins] of Object.entries({
    'on the same instance': [websock, websock],
    'in a child': [websock, child(websock)],
    'in a sibling': [child(websock), child(websock)]
  })) {
    const { app } = buildApp(t)
    await t.rejects(child(...plugins)(app as never), {
      code: 'FST_WEBSOCK_ALREADY_REGISTERED', statusCode: 500, message: /register it once/
    }, name)
  }
})

void t.test('@fastify/websocket registered by the app is rejected at startup', async (t) => {
  for (const [name, plugins] of Object.entries({
    'before this plugin': [fastifyWebsocket, websock],
    'after this plugin': [websock, fastifyWebsocket],
    'after this plugin, as a module': [websock, { default: fastifyWebsocket }],
    'after this plugin, in a child': [websock, child(fastifyWebsocket)],
    'before this plugin, in a sibling': [child(fastifyWebsocket), child(websock)],
    'in a child, before this plugin': [child(fastifyWebsocket), websock]
  })) {
    const { app } = buildApp(t)
    const error = { code: 'FST_WEBSOCK_FOREIGN_PLUGIN', message: /register fastify-websock before/ }
    await t.rejects(child(...plugins)(app as never), { ...error, statusCode: 500 }, name)
  }
  const { app } = buildApp(t)
  const siblings = app.register(child(websock) as never).register(child(fastifyWebsocket) as never)
  await t.rejects(async () => { await siblings.ready() }, { code: 'FST_WEBSOCK_FOREIGN_PLUGIN' })
})

void t.test('an invalid route is rejected where it is declared', async (t) => {
  const { app } = buildApp(t)
  await app.register(websock)
  const method = { code: 'FST_WEBSOCK_ROUTE_METHOD', message: /must be GET/ }
  const conflict = { code: 'FST_WEBSOCK_ROUTE_CONFLICT', message: /keep one of them/ }
  app.addHttpMethod('PURGE')
  const { post, head, all, get, route, purge } = app as unknown as
    Record<'post' | 'head' | 'all' | 'get' | 'route' | 'purge', (...args: unknown[]) => unknown>
  for (const [name, call, args, error] of [
    ['its method is POST', post, [{ ...echo }], method],
    ['its method is POST, and it has a handler', post, [{ ...echo, handler: plain }], method],
    ['its method is POST, and a handler follows', post, [{ ...echo }, plain], method],
    ['its method is HEAD', head, [{ ...echo }], method],
    ['it is for all methods', all, [{ ...echo }], method],
    ['its method is PUT in lower case', route, { method: 'put' }, method],
    ['its methods are GET and POST', route, { method: ['GET', 'POST'] }, method],
    ['its methods are HEAD only', route, { method: ['HEAD'] }, method],
    ['it has no method', route, {}, method],
    ['its methods are empty', route, { method: [] }, method],
    ['it has `websocket: true`', get, [{ ...echo, websocket: true }], conflict],
    ['it has that and a handler', get, [{ ...echo, websocket: true }, plain], conflict],
    ['it has a wsHandler too', get, [{ ...echo, wsHandler: plain, handler: plain }], conflict],
    ['it has websocketOptions only', get, [{ websocketOptions: {}, handler: plain }], {
      code: 'FST_WEBSOCK_INVALID_HANDLER', message: /GET:\/1/
    }],
    ['its method was added by addHttpMethod', purge, [{ ...echo, handler: plain }], method]
  ] as const) {
    const all = Array.isArray(args) ? ['/1', ...args] : [{ url: '/1', ...echo, ...args }]
    t.throws(() => call.apply(app, all), { ...error, statusCode: 500 }, name)
  }
  t.notOk(app.hasRoute({ method: 'GET', url: '/1' }), 'the route is not declared')
})

void t.test('a malformed handler is rejected with an error that names its route', async (t) => {
  const { app } = buildApp(t)
  await app.register(websock)
  for (const [websocketHandler, part, rule] of [
    ...[null, () => {}, 'echo', false].map((wrong) => [wrong, '', 'an object'] as const),
    [{ handleIn: 1 }, '.handleIn', 'a function'],
    [{ init: null }, '.init', 'a function'],
    [{ handleMessage () {} }, '.handleMessage', 'one of init, '],
    [{ guard: true, handleIn () {} }, '.guard', 'a function'],
    [{ handleInfo: {} }, '.handleInfo', 'a function'],
    [{ handleControl: 'x' }, '.handleControl', 'a function'],
    [{ handleInvalid: [] }, '.handleInvalid', 'a function'],
    [{ terminate: true }, '.terminate', 'a function'],
    [{ on: () => {} }, '.on', 'an object'],
    [{ on: { event: null } }, '.on.event', 'an object'],
    [{ on: { event: { say: 1 } } }, '.on.event.say', 'a function']
  ] as const) {
    const message = `Route GET:/x: \`websocketHandler${part}\` must be ${rule}`
    t.throws(() => app.route({ method: 'GET', url: '/x', websocketHandler } as never), {
      code: 'FST_WEBSOCK_INVALID_HANDLER', message
    }, message)
  }
})

void t.test('a route declared before the plugin has loaded throws immediately', async (t) => {
  const error = {
    code: 'FST_WEBSOCK_NOT_REGISTERED',
    statusCode: 500,
    message: /GET:\/early.*await app\.register\(websock\)/
  }
  const cases: Record<string, (app: App) => unknown> = {
    'by get': (app) => app.get('/early', { ...echo }),
    'by get, with a handler as option': (app) => app.get('/early', { ...echo, handler: plain }),
    'by get, with a handler as last argument': (app) =>
      (app as FastifyInstance).get('/early', { ...echo } as object, plain),
    'by route': (app) => app.route({ method: 'GET', url: '/early', ...echo }),
    'by route, with a handler': (app) =>
      app.route({ method: 'GET', url: '/early', ...echo, handler: plain })
  }
  for (const [name, declare] of Object.entries(cases)) {
    const { app: never } = buildApp(t)
    t.throws(() => declare(never), error, `${name}, without register`)
    const { app: notYet } = buildApp(t)
    void notYet.register(websock)
    t.throws(() => declare(notYet), error, `${name}, register without await`)
    await notYet.ready()
  }
})
