import Fastify, { type FastifyRequest } from 'fastify'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import { createClient } from 'redis'
import { loadBuilt } from '../helpers/built.ts'
import { readPage } from '../helpers/manual/pages.ts'
import {
  listen, type App, type LogLine, type Teardown, type TestServer
} from '../helpers/server.ts'
import { createChat, type Library } from './one-app-chat.ts'
import { inboxOf, loadModule, readChecklist, readRoute } from './published-code.ts'
import { logOut, readRevocableHandler } from './reference/kicking.ts'

// The login recipe imports the built package, so the rest of its app must too.
const { createProcedure, typed } = loadBuilt('fastify-websock')
const { redisEngine } = loadBuilt('fastify-websock/redis')

/** What the nodes of the app share. */
export interface Deployment {
  readonly library: Library
  readonly redisPort: number
  /** Stands for the database of sessions. */
  readonly loggedOut: Set<string>
  /** The errors that any node has logged. */
  readonly errors: LogLine[]
}

/**
 * Starts an app with the options of the security checklist. It has the login recipe, and `/ws`: a
 * chat and notifications, behind the examples of `ws.authenticate` and `ws.revokeOn`.
 */
export async function startNode (t: Teardown, deployment: Deployment): Promise<TestServer> {
  const { library, redisPort, loggedOut, errors } = deployment
  const stream = { write: (line: string) => errors.push(JSON.parse(line)) }
  const app: App = Fastify({ logger: { level: 'error', stream } })
  t.teardown(() => app.close())
  if (library === 'zod') {
    app.setValidatorCompiler(validatorCompiler)
    app.setSerializerCompiler(serializerCompiler)
  }
  const engine = redisEngine(createClient({ url: `redis://127.0.0.1:${redisPort}` }))
  await app.register(loadBuilt('fastify-websock'), { ...await readChecklist(), engine })

  // Not registered as a plugin, because the authenticated routes must be in its context.
  const { auth } = loadModule(readPage('example/recipes/auth.ts'))
  await auth(app, { secret: 'the secret of both nodes', checkPassword: async () => true })

  const cookieRoute = await readRoute('guides/authentication', 'jwtVerify')
  const kicking = await addKicking(app, loggedOut)
  app.get('/ws', {
    websocketHandler: {
      async init (args: unknown, ws: unknown) {
        await cookieRoute.websocketHandler.init(args, ws)
        return kicking.init(args, ws)
      },
      procedures: { ...createChat(library), notifications }
    }
  })

  const server = await listen(app)
  await app.websock.engineReady()
  return { ...server, logs: errors }
}

/** Lets `POST /logout` remove its user, and returns the handler whose connections that closes. */
function addKicking (app: App, loggedOut: Set<string>): Promise<any> {
  const sessions = {
    isActive: async (session: string) => !loggedOut.has(session),
    endAll: async (user: string) => { loggedOut.add(user) }
  }
  app.addHook('preHandler', async (request) => {
    if (request.routeOptions.url === '/logout') {
      await request.jwtVerify()
      await logOut(app, sessions, loginOf(request).user)
    }
  })
  return readRevocableHandler(sessions, loginOf)
}

/** The state of a connection. Each user has one session, and the chat shows their id. */
function loginOf (request: FastifyRequest) {
  const { sub } = request.user as { sub: string }
  return { user: sub, session: sub, nick: sub }
}

const notifications = createProcedure().join({
  message: typed(),
  async handler (_input: unknown, call: any) {
    await call.subscribe(inboxOf(call.state.user))
  }
})
