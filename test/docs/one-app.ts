import type { FastifyRequest } from 'fastify'
import { createClient } from 'redis'
import {
  listen, type App, type LogLine, type Teardown, type TestServer
} from '../helpers/server.ts'
import { addGuide } from './kicking-guide.ts'
import { readPage } from './pages.ts'
import {
  inboxOf, loadModule, readChecklist, readRoute
} from './published-code.ts'
import { filesByStep, type Library } from './tutorial-steps.ts'

// The tutorial imports the built package, so the rest of its app must too.
const { createProcedure, typed } = require('fastify-websock')
const { redisEngine } = require('fastify-websock/redis')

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
 * Starts the tutorial's finished app with the options of the security checklist. It adds the cookie
 * recipe, and `/ws`: the chat and notifications, behind the guides on authentication and kicking.
 */
export async function startNode (t: Teardown, deployment: Deployment): Promise<TestServer> {
  const { library, redisPort, loggedOut, errors } = deployment
  const files = filesByStep(readPage('docs/getting-started/tutorial.md'), library).at(-1)!
  const tutorial = loadModule(files.get('app.ts')!, files)
  const engine = redisEngine(createClient({ url: `redis://127.0.0.1:${redisPort}` }))
  const app: App = await tutorial.buildApp(
    { ...await readChecklist(), engine },
    { level: 'error', stream: { write: (line: string) => errors.push(JSON.parse(line)) } }
  )
  t.teardown(() => app.close())

  // Not registered as a plugin, because the authenticated routes must be in its context.
  const { auth } = loadModule(readPage('example/recipes/auth.ts'))
  await auth(app, { secret: 'the secret of both nodes', checkPassword: async () => true })

  const cookieRoute = await readRoute('guides/authentication', 'jwtVerify')
  const kicking = addKicking(app, loggedOut)
  app.get('/ws', {
    websocketHandler: {
      async init (args: unknown, ws: unknown) {
        await cookieRoute.websocketHandler.init(args, ws)
        return kicking.init(args, ws)
      },
      procedures: { ...tutorial.route.websocketHandler.procedures, notifications }
    }
  })

  const server = await listen(app)
  await app.websock.engineReady()
  return { ...server, logs: errors }
}

/** Lets `POST /logout` call the `logOut` of the kicking guide, and returns its handler. */
function addKicking (app: App, loggedOut: Set<string>): any {
  const sessions = {
    isActive: async (session: string) => !loggedOut.has(session),
    endAll: async (user: string) => { loggedOut.add(user) }
  }
  let handler
  const get = (_path: string, route: any): void => { handler = route.websocketHandler }
  const { logOut } = addGuide({ websock: app.websock, get }, loginOf, sessions)

  app.addHook('preHandler', async (request) => {
    if (request.routeOptions.url === '/logout') {
      await request.jwtVerify()
      await logOut(loginOf(request).user)
    }
  })
  return handler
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
