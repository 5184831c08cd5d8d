import type { FastifyRequest } from 'fastify'
import fastifyPlugin from 'fastify-plugin'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import { z } from 'zod'
import { createCaller } from '../../src/index.ts'
import { loadBuilt } from '../helpers/built.ts'
import { connect } from '../helpers/client.ts'
import { apiOf, joinRoom, openClient } from '../helpers/client/open-client.ts'
import { loadPlugin } from '../helpers/example/plugins.ts'
import { findCodeBlock, readPage } from '../helpers/manual/pages.ts'
import { procedure } from '../helpers/manual/procedure-blocks.ts'
import { runBlock, runCode } from '../helpers/manual/run-block.ts'
import { buildApp, listen, startServer, type App, type Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { loadModule } from './published-code.ts'

const { asyncapi } = loadBuilt('fastify-websock/asyncapi')

const AUTH_OPTIONS = { secret: 'secret', checkPassword: async () => true }
const LOGIN = { method: 'POST', body: { name: 'ann', password: 'right' } } as const

for (const prefix of ['', '/api', '/api/']) {
  void t.test(`the console's hook protects only the console under '${prefix}'`, async (t) => {
    const isStaff = (request: FastifyRequest) => request.jwtVerify().then(() => true, () => false)
    const { app, url } = await startWithRecipes(t, (root) => root.register(async (app) => {
      await runBlock('guides/asyncapi', 'isStaff', { app, asyncapi, isStaff })
      await app.register(fastifyPlugin(loadPlugin('recipes/auth')), AUTH_OPTIONS)
      app.get('/docs-archive', async () => 'public')
    }, { prefix }))
    const base = prefix.replace(/\/$/, '')
    const statusOf = async (path: string, request = {}) =>
      (await app.inject({ url: base + path, ...request })).statusCode

    const { cookies } = await app.inject({ url: `${base}/login`, ...LOGIN })
    const headers = { cookie: `token=${cookies[0]!.value}` }

    for (const path of ['/docs', '/docs/', '/docs/json', '/docs/yaml', '/%64ocs/json']) {
      t.equal(await statusOf(path), 401, path)
      t.equal(await statusOf(path, { headers }), 200, path)
    }
    t.equal(await statusOf('/login', LOGIN), 204)
    t.equal(await statusOf('/docs-archive'), 200)
    t.equal(await statusOf('/missing'), 404)
    const auth = { user: 'ann', getToken: () => cookies[0]!.value }
    const client = openClient(t, url(`${base}/ws/me`), { auth })
    t.equal(await apiOf(client).whoami(), 'ann')
  })
}

for (const prefix of ['', '/ws', '/ws/']) {
  void t.test(`the console's hook protects a console at the root of '${prefix}'`, async (t) => {
    const block = findCodeBlock('docs/guides/asyncapi.md', 'isStaff').replace("'/docs'", "'/'")
    const { app } = await startServer(t, (root) => root.register(
      (app) => runCode(block, { app, asyncapi, isStaff: async () => false }), { prefix }
    ))
    for (const path of ['/', '/json', '/yaml']) {
      t.equal((await app.inject(prefix.replace(/\/$/, '') + path)).statusCode, 401, path)
    }
  })
}

void t.test("the cookie recipe works in an app with zod's compilers", async (t) => {
  const { app, url } = await startWithRecipes(t, async (app) => {
    useZod(app)
    await app.register(loadPlugin('recipes/auth'), AUTH_OPTIONS)
  })
  const { cookies } = await app.inject({ url: '/login', ...LOGIN })
  const headers = { cookie: `token=${cookies[0]!.value}` }
  const ann = await connect(t, url('/ws/me'), { headers })

  t.strictSame(await ann.askJson({ $call: 'whoami', ref: '1' }), { $reply: '1', result: 'ann' })
})

void t.test('ending a room removes the members who follow its history', async (t) => {
  const recipe = readPage('example/recipes/end-room.ts')
  const withHistory = recipe.replace(
    /call\.subscribe\((.*)\)/, 'call.follow(topic($1, { keep: { messages: 500, ms: 60_000 } }))'
  )
  t.not(withHistory, recipe)
  const { endRoom } = loadModule(`import { topic } from 'fastify-websock'\n${withHistory}`)
  const { app, url } = await startWithRecipes(t, async (app) => {
    await app.register(endRoom, { endedRooms: new Set() })
  })
  const room = await joinRoom(openClient(t, url('/ws/meetings')), { room: 'a' })

  await app.inject({ method: 'DELETE', url: '/rooms/a' })
  await until(() => room.errors.length > 0)
  t.match(room.errors[0], { statusCode: 410, code: 'ROOM_ENDED' })
})

void t.test('a REST retry stores its order once', async (t) => {
  const orders = new Map<string, unknown>()
  const insertOrder = async (): Promise<object> => ({ orderId: orders.size + 1 })
  async function writeOnce ({ state, ref }: any, _target: null, write: () => Promise<unknown>) {
    const key = JSON.stringify([state.user, ref])
    if (!orders.has(key)) orders.set(key, await write())
    return orders.get(key)
  }
  const { app } = await startServer(t, async (app) => {
    useZod(app)
    await runBlock('guides/server-side-calls', 'idempotency-key', {
      app, z, procedure, createCaller, writeOnce, insertOrder, authenticate: (user: string) => user
    })
  })
  const order = (cookie: string, key: string) => app.inject({
    method: 'POST',
    url: '/orders',
    headers: { cookie, 'idempotency-key': key },
    body: { item: 'book' }
  })

  t.strictSame((await order('ann', 'first')).json(), { orderId: 1 })
  t.strictSame((await order('ann', 'first')).json(), { orderId: 1 })
  t.strictSame((await order('ann', 'second')).json(), { orderId: 2 })
  t.strictSame((await order('bob', 'first')).json(), { orderId: 3 })
  t.equal((await order('ann', 'x'.repeat(65))).statusCode, 400)
})

/** Starts a server with the built package, which the recipes import. */
async function startWithRecipes (t: Teardown, addRoutes: (app: App) => unknown) {
  const { app } = buildApp(t)
  await app.register(loadBuilt('fastify-websock'))
  await addRoutes(app)
  return listen(app)
}

function useZod (app: App): void {
  app.setValidatorCompiler(validatorCompiler)
  app.setSerializerCompiler(serializerCompiler)
}
