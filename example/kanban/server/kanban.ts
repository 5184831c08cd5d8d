import type { FastifyPluginAsync } from 'fastify'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import { z } from 'zod'
import type { UserId } from '../shared/users.ts'
import { login, type LoginOptions } from './login.ts'
import { pageRoutes } from './page.ts'
import { restRoutes } from './rest.ts'
import { route, Token } from './route.ts'
import { Store } from './store/store.ts'

interface KanbanOptions extends LoginOptions {
  /** Publishes a token of this user in the AsyncAPI document, for its console. Only for a demo. */
  readonly consoleUser?: UserId
}

/** A kanban board. Register fastify-websock before it. */
export const kanban: FastifyPluginAsync<KanbanOptions> = async (app, { secret, consoleUser }) => {
  app.setValidatorCompiler(validatorCompiler)
  app.setSerializerCompiler(serializerCompiler)
  app.decorate('store', new Store())

  await app.register(login, { secret })
  await app.register(restRoutes)
  await app.register(pageRoutes)
  if (consoleUser === undefined) {
    app.get('/ws/kanban', route)
  } else {
    const token = app.jwt.sign({ sub: consoleUser }, { expiresIn: '7d' })
    const answer = z.object({ token: Token.meta({ examples: [token] }) })
    const websocket = { ...route.schema?.websocket, answer }
    app.get('/ws/kanban', { ...route, schema: { ...route.schema, websocket } } as typeof route)
  }
}
