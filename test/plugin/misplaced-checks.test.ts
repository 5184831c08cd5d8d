import rateLimit from '@fastify/rate-limit'
import swagger from '@fastify/swagger'
import type { FastifyReply } from 'fastify'
import t, { type Test } from 'tap'
import websock, { createProcedure } from '../../src/index.ts'
import { ask, refused } from '../helpers/client.ts'
import { buildApp, echo, listen, startServer, startUntyped, type App } from '../helpers/server.ts'

const check = async (): Promise<void> => {}
const other = async (): Promise<void> => {}
const deny = async (_request: unknown, reply: FastifyReply) => reply.code(401).send()
const origins = ['https://app.example.com']

const BESIDE = "among the route's own options"
const INSIDE = 'inside `websocketHandler`'
const MISPLACED = { code: 'FST_WEBSOCK_MISPLACED_OPTION' }

const beside = (options: object): object => ({ ...options, websocketHandler: echo })
const inside = (members: object): object => ({ websocketHandler: { ...echo, ...members } })

type Mistake = [name: string, route: object, place: string, remedy: string]

const MISTAKES: Mistake[] = [
  ...['init', 'guard', 'terminate'].map((name): Mistake =>
    [name, beside({ [name]: check }), BESIDE, `Write \`websocketHandler: { ${name} }\``]),
  ...['preParsing', 'preValidation', 'preHandler'].map((name): Mistake =>
    [name, inside({ [name]: [check] }), INSIDE, `Write \`{ ${name}, websocketHandler }\``]),
  ...Object.entries({
    checkOrigin: origins, maxMessageBytes: 100, compress: true, rateLimit: { messages: 5 }
  }).map(([name, value]): Mistake =>
    [name, beside({ [name]: value }), BESIDE, `Write \`websocketOptions: { ${name} }\``]),
  ['maxConnections', beside({ maxConnections: 5 }), BESIDE,
    'Write `app.register(websock, { maxConnections })`'],
  ['verifyClient', beside({ verifyClient: check }), BESIDE,
    'Move its check into an `onRequest` hook'],
  ['checkOrigin', inside({ checkOrigin: origins }), INSIDE,
    'Write `{ websocketOptions: { checkOrigin }, websocketHandler }`'],
  ['websocketOptions', inside({ websocketOptions: { checkOrigin: origins } }), INSIDE,
    'Write `{ websocketOptions, websocketHandler }`'],
  ['receive', beside({ schema: { receive: { type: 'object' } } }), 'outside `schema.websocket`',
    'Write `schema: { websocket: { receive } }`']
]

for (const [name, route, place, remedy] of MISTAKES) {
  void t.test(`\`${name}\` ${place} fails the startup with the remedy`, async (t) => {
    const message = `Route GET:/: \`${name}\` has no effect ${place}. ${remedy}`
    await t.rejects(startUntyped(t, route as never), { ...MISPLACED, message })
  })
}

for (const [name, route] of Object.entries({
  'a `guard` beside a handler that has another': { guard: check, ...inside({ guard: other }) },
  'a `guard` beside a handler whose own is unset':
    { guard: check, ...inside({ guard: undefined }) },
  'a misplaced `checkOrigin` with an invalid value': beside({ checkOrigin: origins[0] }),
  '`checkOrigin` beside `websocket`': { websocket: true, checkOrigin: origins, handler: check },
  '`verifyClient` beside `wsHandler`': { wsHandler: check, verifyClient: check, handler: check }
})) {
  void t.test(`${name} fails the startup`, (t) =>
    t.rejects(startUntyped(t, route as never), MISPLACED))
}

for (const order of ['before', 'after']) {
  const startBeside = async (t: Test, neighbour: (app: App) => unknown, route: object) => {
    const { app, logs } = buildApp(t)
    if (order === 'before') await neighbour(app)
    await app.register(websock)
    if (order === 'after') await neighbour(app)
    app.register(async (child) => { child.get('/', route as never) })
    return { logs, ...await listen(app) }
  }
  const onRoute = (hook: (route: any) => void) => (app: App) => { app.addHook('onRoute', hook) }

  void t.test(`an option of a plugin that is registered ${order} this one works`, async (t) => {
    for (const hook of [
      (route: any) => { route.preHandler = route.guard },
      (route: any) => { route.preHandler = route.guard; route.copy = { ...route } },
      (route: any) => { route.preHandler = deny; delete route.guard },
      (route: any) => { route.guard = deny; route.preHandler = route.guard }
    ]) {
      const { url, logs } = await startBeside(t, onRoute(hook), beside({ guard: deny }))
      t.equal((await refused(url('/'))).status, 401)
      t.strictSame(logs, [])
    }
  })

  void t.test(`an onRoute hook ${order} this plugin can move a hook into place`, async (t) => {
    const move = onRoute((route) => { route.preHandler = route.websocketHandler.preHandler })
    const { url, logs } = await startBeside(t, move, inside({ preHandler: deny }))
    t.equal((await refused(url('/'))).status, 401)
    t.strictSame(logs, [])
  })

  void t.test(`plugins that are registered ${order} this one hide no mistake`, async (t) => {
    const neighbours = async (app: App) => {
      await app.register(swagger)
      await app.register(rateLimit, { hook: 'preHandler' })
    }
    for (const route of [beside({ guard: check }), inside({ preHandler: check })]) {
      await t.rejects(startBeside(t, neighbours, route), MISPLACED)
    }
  })

  void t.test(`an option that a hook ${order} this plugin copies logs a warning`, async (t) => {
    const copy = onRoute((route) => { route.copy = { ...route } })
    const { logs } = await startBeside(t, copy, beside({ guard: check }))
    t.strictSame(logs.map(({ msg }) => msg), [
      `GET:/: \`guard\` has no effect ${BESIDE}, unless your own code or another plugin uses ` +
      'it. Write `websocketHandler: { guard }`'
    ])
  })
}

void t.test('a handler class with helpers that are named like hooks starts', async (t) => {
  class Handler {
    readonly preHandler = (text: string): string => `${text}!`
    onRequest (text: string): string { return text.toUpperCase() }
    handleIn ({ data }: { data: string }, _state: unknown, ws: any): unknown {
      return ws.push({ opcode: 'text', data: this.preHandler(this.onRequest(data)) })
    }
  }
  const { url, logs } = await startUntyped(t, { websocketHandler: new Handler() as never })
  t.equal(await ask(t, url('/'), 'hi'), 'HI!')
  t.strictSame(logs.map(({ msg }) => msg.split(' ')[1]), ['`onRequest`', '`preHandler`'])
})

for (const [name, route] of Object.entries({
  checkOrigin: inside({ checkOrigin: check }),
  verifyClient: inside({ verifyClient: check }),
  preHandler: { preHandler: () => check(), ...inside({ preHandler: check }) },
  compress: beside({ compress: { threshold: 10 } })
})) {
  void t.test(`a \`${name}\` that may have another purpose logs a warning`, async (t) => {
    const { logs } = await startUntyped(t, route as never)
    t.equal(logs.length, 1)
    t.match(logs[0], { level: 40, msg: `GET:/: \`${name}\` has no effect` })
  })
}

void t.test('a check that is in both places is no mistake', async (t) => {
  const both = { guard: check, preHandler: check, websocketOptions: { checkOrigin: origins } }
  const route = { ...both, ...inside({ ...both, checkOrigin: origins }) }
  const { logs } = await startUntyped(t, route as never)
  t.strictSame(logs, [])
})

void t.test('a route without a `websocketHandler` may have options of its own', async (t) => {
  const { logs } = await startServer(t, (app) => {
    app.get('/http', { guard: check, checkOrigin: origins } as {}, check)
    app.get('/raw', { websocket: true, guard: check, maxConnections: 5 } as {}, check)
  })
  t.strictSame(logs, [])
})

void t.test('a middleware after the only argument of a method throws', async (t) => {
  const procedure = createProcedure() as any
  const code = 'FST_WEBSOCK_INVALID_PROCEDURE'
  for (const others of [[other], [[other]], [undefined, other]]) {
    t.throws(() => procedure.use(check, ...others), {
      code, message: 'Write `use(first).use(second)`'
    })
  }
  t.throws(() => procedure.query({ handler: check }, other), {
    code, message: 'Write `use(middleware).query(definition)`'
  })
  t.doesNotThrow(() => [check, other].map(procedure.use))
})
