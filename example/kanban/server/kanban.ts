import type { FastifyPluginAsync } from 'fastify'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import { login, type LoginOptions } from './login.ts'
import { pageRoutes } from './page.ts'
import { restRoutes } from './rest.ts'
import { route } from './route.ts'
import { Store } from './store/store.ts'

/** A kanban board. Register fastify-websock before it. */
export const kanban: FastifyPluginAsync<LoginOptions> = async (app, { secret }) => {
  app.setValidatorCompiler(validatorCompiler)
  app.setSerializerCompiler(serializerCompiler)
  app.decorate('store', new Store())

  await app.register(login, { secret })
  await app.register(restRoutes)
  await app.register(pageRoutes)
  app.get('/ws/kanban', route)
}
