import { runInThisContext } from 'node:vm'
import { diContainer, fastifyAwilixPlugin } from '@fastify/awilix'
import { asFunction } from 'awilix'
import t, { type Test } from 'tap'
import { createProcedure } from '../../src/index.ts'
import { apiOf, openClient } from '../helpers/client/open-client.ts'
import { findCodeBlock } from '../helpers/manual/pages.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { startServer, type Handler } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

const fromState = procedure.query({ handler: (_input, { state }) => state.resolve('service') })

/** The scoped service is a number, which counts the instances. */
async function start (t: Test, service: object, callbacks: Handler = {}) {
  let created = 0
  const disposed: number[] = []
  diContainer.register({
    service: asFunction(() => ++created).scoped().disposer((number) => disposed.push(number))
  })
  const { app, url } = await startServer(t, async (app) => {
    await app.register(fastifyAwilixPlugin)
    app.get('/', { websocketHandler: { ...callbacks, procedures: { service } } } as never)
  })
  return { app, disposed, api: apiOf(openClient(t, url('/'))) }
}

void t.test("the plugin disposes of the request's scope after init", async (t) => {
  const readState = procedure.query({ handler: (_input, { state }) => state })
  const { api, disposed } = await start(t, readState, {
    async init ({ request }, ws) {
      const service = request.diScope.resolve('service')
      await turns()
      return ws.ok({ service, disposedDuringInit: [...disposed] })
    }
  })
  t.strictSame(await api.service(), { service: 1, disposedDuringInit: [] })
  await until(() => disposed.length > 0)
  t.strictSame(disposed, [1])
})

void t.test("the recipe's scope lasts as long as the connection", async (t) => {
  const block = findCodeBlock('example/recipes/call-scope.md', 'withScope')
  const build = runInThisContext(`(diContainer) => (${block.slice(block.indexOf('= {') + 1)})`)
  const { app, api, disposed } = await start(t, fromState, build(diContainer))
  t.strictSame([await api.service(), await api.service(), disposed], [1, 1, []])
  await app.close()
  t.strictSame(disposed, [1])
})

void t.test("the recipe's middleware creates and disposes of a scope for each call", async (t) => {
  const block = findCodeBlock('example/recipes/call-scope.md', 'export const scoped')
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
