import Fastify from 'fastify'
import t from 'tap'
import websock, { type WebsocketHandler, type WebsocketOptions } from '../../src/index.ts'
import { resolvePluginOptions } from '../../src/server/plugin/options.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connectAndSend } from '../helpers/client.ts'
import { buildApp, startRoute, startServer, type Teardown } from '../helpers/server.ts'
import { circle, MIB, ROWS } from './option-values.ts'

const handler: WebsocketHandler = { handleIn: (message, _state, ws) => ws.push(message) }
const names = Object.keys(ROWS) as Array<keyof typeof ROWS>
const routeNames = names.filter((name) => ROWS[name].pluginOnly !== true)

/** Registers the plugin with these options on a new instance. */
async function register (t: Teardown, options: object): Promise<void> {
  const app = Fastify()
  t.teardown(() => app.close())
  await app.register(websock, options)
  await app.ready()
}

/** Calls a function that must throw, and returns its error. */
async function failure (
  attempt: () => unknown
): Promise<{ code?: string, message: string, statusCode?: number }> {
  try { await attempt() } catch (error) { return error as Error }
  return { message: 'it did not fail' }
}

/** Extracts the option names from an error message. */
const namesIn = (message: string, start: RegExp): string[] =>
  message.replace(start, '').replace(/^ Known are: /, '').split(', ').sort()

void t.test('the errors name the unknown option, and all known options', async (t) => {
  const ofPlugin = await failure(() => register(t, { maxMesageBytes: 1 }))
  t.equal(ofPlugin.code, 'FST_WEBSOCK_UNKNOWN_OPTION')
  t.ok(ofPlugin instanceof TypeError)
  const known = namesIn(ofPlugin.message, /^Unknown option `maxMesageBytes` of fastify-websock\./)
  t.strictSame(known, [...names].sort(), 'the error lists the options that have a row')
  const { app } = buildApp(t)
  await app.register(websock)
  const websocketOptions = { maxMesageBytes: 1 } as WebsocketOptions
  const route = { websocketOptions, websocketHandler: handler }
  const ofRoute = await failure(() => app.get('/x', route))
  t.equal(ofRoute.code, 'FST_WEBSOCK_UNKNOWN_OPTION')
  const place = /^Unknown option `maxMesageBytes` in the websocketOptions of GET:\/x\./
  t.strictSame(namesIn(ofRoute.message, place), [...routeNames].sort())
})

void t.test('a route that requires a subprotocol must have one', async (t) => {
  const { app } = buildApp(t)
  await app.register(websock, { requireSubprotocol: true })
  t.throws(() => app.get('/none', { websocketHandler: handler }), {
    code: 'FST_WEBSOCK_INVALID_OPTION',
    message: /`requireSubprotocol` of GET:\/none must be false when `subprotocols` is empty/
  })
  const websocketOptions = { subprotocols: ['v1'] }
  t.doesNotThrow(() => app.get('/some', { websocketOptions, websocketHandler: handler }))
})

for (const name of names) {
  const { accepted, refused, expected, pluginOnly } = ROWS[name]

  void t.test(`${name} of the plugin is checked at register`, async (t) => {
    await t.resolves(register(t, { [name]: accepted[0] }))
    await t.rejects(register(t, { [name]: refused[0] }), { code: 'FST_WEBSOCK_INVALID_OPTION' })
    for (const value of accepted) {
      t.doesNotThrow(() => resolvePluginOptions({ [name]: value }), String(JSON.stringify(value)))
    }
    for (const value of refused) {
      const { code, message } = await failure(() => resolvePluginOptions({ [name]: value }))
      const [, option, rule] =
        /^Option `(\w+)` of fastify-websock must be (.*), got /.exec(message) ?? []
      t.match([code, option, rule], ['FST_WEBSOCK_INVALID_OPTION', name, expected], message)
    }
  })

  void t.test(`${name} on routes is ${pluginOnly === true ? 'rejected' : 'checked'}`, async (t) => {
    const { app } = buildApp(t, { level: 'silent' })
    await app.register(websock)
    let last = 0
    const others: WebsocketOptions = name === 'requireSubprotocol' ? { subprotocols: ['v1'] } : {}
    const declare = (value: unknown): void => {
      const websocketOptions = { ...others, [name]: value }
      app.get(`/${++last}`, { websocketOptions, websocketHandler: handler } as never)
    }
    if (pluginOnly === true) {
      t.throws(() => declare(accepted[0]), {
        code: 'FST_WEBSOCK_UNKNOWN_OPTION',
        message: `Unknown option \`${name}\` in the websocketOptions of GET:/1`
      })
      return
    }
    for (const value of accepted) {
      t.doesNotThrow(() => declare(value), String(JSON.stringify(value)))
    }
    for (const value of refused) {
      t.match(await failure(() => declare(value)), {
        code: 'FST_WEBSOCK_INVALID_OPTION',
        message: `Option \`${name}\` in the websocketOptions of GET:/${last} must be `
      })
    }
    await app.ready()
  })
}

void t.test('the error shows the given value, shortened', async (t) => {
  const cases: Array<[value: unknown, shown: RegExp]> = [
    [10n, /got 10n$/],
    ['7', /got '7'$/],
    [circle, /got <ref \*1> \{ self: \[Circular \*1\] \}$/],
    [NaN, /got NaN$/],
    ['x'.repeat(1000), /got 'x{50,80}$/]
  ]
  for (const [value, shown] of cases) {
    const { message } = await failure(() => register(t, { maxMessageBytes: value }))
    t.match(message, shown)
  }
})

void t.test('websocketOptions that are not an object are rejected', async (t) => {
  const { app } = buildApp(t)
  await app.register(websock)
  for (const websocketOptions of [null, true, 5, 'x', [], ['compress'], () => {}]) {
    t.throws(() => app.get('/x', { websocketOptions, websocketHandler: handler } as never), {
      code: 'FST_WEBSOCK_INVALID_OPTION',
      message: /^Option `websocketOptions` of GET:\/x must be an object, got /
    })
  }
  t.notOk(app.hasRoute({ method: 'GET', url: '/x' }))
})

void t.test('undefined selects the default, or on a route the plugin option', async (t) => {
  for (const name of names) await t.resolves(register(t, { [name]: undefined }), name)
  const nested = { compress: { threshold: undefined }, drain: { timeoutMs: undefined } } as never
  const wanted = { compress: { threshold: 1024 }, drain: { timeoutMs: 30_000 } }
  t.match(resolvePluginOptions(nested), wanted)
  const byDefault = await startRoute(t, handler, {}, {
    websock: { maxMessageBytes: undefined } as never
  })
  const given: Record<string, WebsocketOptions | undefined> = {
    '/none': undefined,
    '/empty': {},
    '/undefined': { maxMessageBytes: undefined } as never,
    '/tighter': { maxMessageBytes: 5 },
    '/looser': { maxMessageBytes: 20 }
  }
  const tight = await startServer(t, (app) => {
    for (const [path, websocketOptions] of Object.entries(given)) {
      app.get(path, { websocketOptions, websocketHandler: handler } as never)
    }
  }, { websock: { maxMessageBytes: 10 } })

  const limits: Array<[url: string, bytes: number]> = [
    [byDefault.url('/'), MIB], [tight.url('/none'), 10], [tight.url('/empty'), 10],
    [tight.url('/undefined'), 10], [tight.url('/tighter'), 5], [tight.url('/looser'), 20]
  ]
  for (const [url, bytes] of limits) {
    const client = await connectAndSend(t, url, 'x'.repeat(bytes))
    t.equal(String(await client.next()).length, bytes, `${url} accepts ${bytes} bytes`)
    client.send('x'.repeat(bytes + 1))
    t.equal((await client.closed).code, 1009, `${url} refuses one more byte`)
  }
})

for (const [name, log] of [['a logger', console], ['null', null]] as const) {
  void t.test(`rejects an engine whose log is ${name}`, async (t) => {
    const app = Fastify()
    t.teardown(() => app.close())
    const engine = { ...new MemoryNetwork().createEngine(), log }
    await t.rejects(async () => { await app.register(websock, { engine: engine as never }) }, {
      code: 'FST_WEBSOCK_INVALID_OPTION',
      message: /whose log is absent or an EngineLog/
    })
  })
}
