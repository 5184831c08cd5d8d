// Runs the code and the statements of "From @fastify/websocket" on the migration page.
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { compileFunction } from 'node:vm'
import cors from '@fastify/cors'
import fastifyWebsocket from '@fastify/websocket'
import { transformSync } from 'esbuild'
import type { FastifyPluginAsync } from 'fastify'
import t, { type Test } from 'tap'
import websock, { type WebsockOptions } from '../../../src/index.ts'
import { connect as connectToApp } from '../../../src/testing/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { buildApp, listen, type App } from '../../helpers/server.ts'

const require = createRequire(import.meta.url)
const PAGE = 'docs/getting-started/migration.md'
const FRONTEND = 'https://app.example.com'
const MIB = 1024 * 1024
const SAY = { type: 'say', text: 'Hello' }
const SAID = { type: 'said', from: 'ann', text: 'Hello' }
const INVALID = { type: 'invalid' }

function loadRoute (name: string): FastifyPluginAsync {
  const { code } = transformSync(findCodeBlock(PAGE, `[${name}]`), { loader: 'ts', format: 'cjs' })
  const loaded = { exports: {} as { chat: FastifyPluginAsync } }
  compileFunction(code, ['module', 'require'])(loaded, require)
  return loaded.exports.chat
}

async function registerWithSharedOrigins (app: App): Promise<void> {
  const code = findCodeBlock(PAGE, 'checkOrigin').replace("import cors from '@fastify/cors'", '')
  const run = compileFunction(`return (async () => { ${code} })()`, ['app', 'cors', 'websock'])
  await run(app, cors, websock)
}

/** Serves the page's routes below /before and /after. */
async function start (t: Test, registerPlugins: (app: App) => unknown) {
  const { app } = buildApp(t)
  await registerPlugins(app)
  await app.register(loadRoute('before.ts'), { prefix: '/before' })
  await app.register(loadRoute('after.ts'), { prefix: '/after' })
  // This JSON Schema fails if the zod compilers of the ported route apply to it.
  app.get('/http', { schema: { querystring: { type: 'object' } } }, async () => 'ok')
  return listen(app)
}

function startWith (t: Test, options: WebsockOptions = {}) {
  return start(t, (app) => app.register(websock, options))
}

async function startOriginal (t: Test) {
  const { app } = buildApp(t)
  await app.register(fastifyWebsocket)
  await app.register(loadRoute('before.ts'), { prefix: '/before' })
  return listen(app)
}

for (const [name, startApp, path] of [
  ['the route on @fastify/websocket', startOriginal, '/before/chat'],
  ['the same route on this plugin', startWith, '/before/chat'],
  ['the ported route', startWith, '/after/chat']
] as const) {
  void t.test(`${name} broadcasts valid messages, and answers invalid ones`, async (t) => {
    const { url } = await startApp(t)
    const bob = await connect(t, url(`${path}/bob`))
    const ann = await connect(t, url(`${path}/ann`))
    for (const message of ['{', { type: 'shout' }, { type: 'say', text: 1 }]) {
      t.strictSame(await ann.askJson(message), INVALID)
    }
    t.strictSame(await ann.askJson(SAY), SAID)
    t.strictSame(await bob.nextJson(), SAID)
  })

  void t.test(`injectWS reaches ${name}`, async (t) => {
    const { app } = await startApp(t)
    const socket = await app.injectWS(`${path}/ann`)
    const received = once(socket, 'message', { signal: AbortSignal.timeout(20_000) })
    socket.send(JSON.stringify(SAY))
    const [data] = await received
    socket.terminate()
    t.strictSame(JSON.parse(String(data)), SAID)
  })
}

void t.test('every route rejects an origin that @fastify/cors allows', async (t) => {
  const { url } = await start(t, async (app) => {
    await app.register(cors, { origin: [FRONTEND] })
    await app.register(websock)
  })
  for (const path of ['/before/chat/ann', '/after/chat/ann']) {
    t.equal((await refused(url(path), { origin: FRONTEND })).status, 403)
    const withoutOrigin = await connect(t, url(path))
    t.strictSame(await withoutOrigin.askJson(SAY), SAID)
  }
})

void t.test('the shared list allows the same origins for HTTP and WebSockets', async (t) => {
  const { app, port } = await start(t, registerWithSharedOrigins)
  const ownOrigin = `http://127.0.0.1:${port}`
  for (const [origin, isAllowed] of [
    [FRONTEND, true],
    ['http://localhost:5173', true],
    ['https://other.example.com', false],
    [ownOrigin, false]
  ] as const) {
    const { body, headers } = await app.inject({ url: '/http', headers: { origin } })
    t.equal(body, 'ok')
    t.equal(headers['access-control-allow-origin'], isAllowed ? origin : undefined, origin)
    const options = { headers: { origin }, timeoutMs: 20_000 }
    const client = await connectToApp(app, '/after/chat/ann', options)
    t.equal(client.refused?.statusCode, isAllowed ? undefined : 403, origin)
  }
})

void t.test('checkOrigin accepts neither * nor a regular expression', async (t) => {
  for (const checkOrigin of ['*', ['*'], /example/, [/example/]]) {
    await t.rejects(startWith(t, { checkOrigin } as never), { message: /checkOrigin/ })
  }
})

void t.test('@fastify/websocket accepts 100 MiB, and shuts down without a code', async (t) => {
  const { app, url } = await startOriginal(t)
  t.equal(app.websocketServer.options.maxPayload, 100 * MIB)
  const client = await connect(t, url('/before/chat/ann'))
  await app.close()
  t.equal((await client.closed).code, 1005)
})

for (const [name, path] of [
  ['an unported route', '/before/chat/ann'],
  ['a ported route', '/after/chat/ann']
] as const) {
  void t.test(`${name} closes with 1009 above 1 MiB, and with 1012 at shutdown`, async (t) => {
    const { app, url } = await startWith(t)
    const sender = await connect(t, url(path))
    t.strictSame(await sender.askJson('x'.repeat(MIB)), INVALID)
    await t.rejects(sender.ask('x'.repeat(MIB + 1)), { message: /^closed 1009/ })
    const idle = await connect(t, url(path))
    await app.close()
    t.equal((await idle.closed).code, 1012)
  })

  void t.test(`${name} follows maxMessageBytes and shutdownCode`, async (t) => {
    const { app, url } = await startWith(t, { maxMessageBytes: 2 * MIB, shutdownCode: 1001 })
    const client = await connect(t, url(path))
    t.strictSame(await client.askJson('x'.repeat(MIB + 1)), INVALID)
    await app.close()
    t.equal((await client.closed).code, 1001)
  })

  void t.test(`a hook protects ${name}`, async (t) => {
    const { url } = await start(t, async (app) => {
      await app.register(websock)
      app.addHook('preHandler', async (_request, reply) => reply.code(401).send())
    })
    t.equal((await refused(url(path))).status, 401)
  })
}

for (const [option, status] of [['maxConnections', 503], ['maxConnectionsPerKey', 429]] as const) {
  void t.test(`${option} neither counts nor limits an unported route`, async (t) => {
    const { url } = await startWith(t, { [option]: 1 })
    await connect(t, url('/before/chat/bob'))
    await connect(t, url('/after/chat/bob'))
    t.equal((await refused(url('/after/chat/ann'))).status, status)
    const unported = await connect(t, url('/before/chat/ann'))
    t.strictSame(await unported.askJson(SAY), SAID)
  })
}

void t.test('rateLimit applies only to a ported route', async (t) => {
  const { url } = await startWith(t, { rateLimit: { messages: 1, intervalMs: 3_600_000 } })
  const unported = await connect(t, url('/before/chat/ann'))
  t.strictSame(await unported.askJson(SAY), SAID)
  t.strictSame(await unported.askJson(SAY), SAID)
  const ported = await connect(t, url('/after/chat/ann'))
  t.strictSame(await ported.askJson(SAY), SAID)
  await t.rejects(ported.ask(SAY), { message: /^closed 1008/ })
})
