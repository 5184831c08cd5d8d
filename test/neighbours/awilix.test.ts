import { runInThisContext } from 'node:vm'
import { diContainer, fastifyAwilixPlugin } from '@fastify/awilix'
import { asFunction } from 'awilix'
import t, { type Test } from 'tap'
import { createProcedure } from '../../src/index.ts'
import { apiOf, findCodeBlock, openClient } from '../example/helpers.ts'
import { startServer, type Handler } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { procedure } from '../procedures/server.ts'

const fromState = procedure.query({ handler: (_input, { state }) => state.resolve('service') })

/** The scoped service is a number, which counts the instances. */
async function start (t: Test, service: object, callbacks: Handler = {}) {
  let created = 0
  const disposed: number[] = []
  diContainer.register({
    service: asFunction(() => ++created).scoped().disposer((number) => disposed.push(number))
  })
  const handler: Handler = { init: ({ request }, ws) => ws.ok(request.diScope), ...callbacks }
  const { app, url } = await startServer(t, async (app) => {
    await app.register(fastifyAwilixPlugin)
    app.get('/http', async ({ diScope }) => diScope.resolve('service'))
    app.get('/', { websocketHandler: { ...handler, procedures: { service } } } as never)
  })
  return { app, disposed, api: apiOf(openClient(t, url('/'))) }
}

void t.test("calls share a connection's scope, which the plugin never disposes of", async (t) => {
  const { app, api, disposed } = await start(t, fromState)
  t.strictSame(await Promise.all([api.service(), api.service()]), [1, 1])
  await app.inject('/http')
  await app.close()
  t.strictSame(disposed, [2], 'only the scope of the HTTP request')
})

void t.test('terminate can dispose of the scope', async (t) => {
  const { app, api, disposed } = await start(t, fromState, {
    terminate: (_reason, diScope) => diScope.dispose()
  })
  await api.service()
  await app.close()
  t.strictSame(disposed, [1])
})

void t.test("the recipe's middleware creates and disposes of a scope for each call", async (t) => {
  const block = findCodeBlock('example/recipes/call-scope.md', 'createScope')
  const [, expression] = block.split('export const scoped =')
  const build = runInThisContext(`(createProcedure, diContainer) => ${expression}`)
  const scoped: typeof procedure = build(createProcedure, diContainer)
  const { api, disposed } = await start(t, scoped.query({
    handler: (_input, { context }) => context.diScope.resolve('service')
  }))
  t.strictSame(await Promise.all([api.service(), api.service()]), [1, 2])
  await until(() => disposed.length === 2)
  t.strictSame(disposed, [1, 2])
})
