// A tab is offline with a queued call, while somebody else logs in to the same browser.
import { randomBytes } from 'node:crypto'
import jwt from '@fastify/jwt'
import { transformSync } from 'esbuild'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { z } from 'zod'
import { createProcedure, errorCodes } from '../../src/index.ts'
import { startProxy } from '../helpers/proxy.ts'
import { startServer, type App, type TestServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import {
  apiOf, errorOf, findCodeBlock, openClient, startPlugin, untilClosed, type AnyClient
} from './helpers.ts'

const RECIPE = 'example/recipes/login.md'
const GUIDE = 'docs/guides/authentication.md'

interface Browser { user: string }
type Connect = (url: Parameters<typeof openClient>[1], options?: object) => AnyClient

interface Method {
  readonly start: (t: Test) => Promise<TestServer>
  /** Runs the client that is shown, as the user of the browser. */
  readonly open: (connect: Connect, browser: Browser, server: TestServer) => AnyClient
}

/** A token is the name of its user. */
const verifyToken = async (sub: string) => ({ sub, exp: Date.now() / 1000 + 3600 })

/** Runs a block without its imports and exports, and returns the value of `result`. */
function run (block: string, scope: object, result = 'undefined'): any {
  const source = block.replace(/^import .*|^export /gm, '')
  const { code } = transformSync(source, { loader: 'ts' })
  // eslint-disable-next-line no-new-func -- the code is a block of the manual
  return new Function(...Object.keys(scope), `${code}; return ${result}`)(...Object.values(scope))
}

/** Adds the routes of a block, with a procedure that returns the connection's user. */
function addRoutes (app: App, block: string, scope: object): void {
  const whoami = createProcedure<{ State: { user: string } }>()
    .mutation({ handler: (_input, { state }) => state.user })
  const source = block.replace('websocketHandler: {', '$& procedures: { whoami },')
  run(source, { app, whoami, ...scope })
}

/** Runs the part of a block that creates a client and answers with the browser's token. */
const openWithToken = (page: string): Method['open'] => (connect, browser) => {
  const [block = ''] = findCodeBlock(page, 'getAccessToken').split('const api =')
  const getAccessToken = async () => browser.user
  return run(block, { connect, getAccessToken, user: browser.user }, 'client')
}

const METHODS: Record<string, Method> = {
  'the token recipe': {
    start: (t) => startPlugin(t, 'recipes/token-auth', { options: { verifyToken } }),
    open: openWithToken(RECIPE)
  },
  'the token example of the guide': {
    start: (t) => startServer(t, (app) => {
      app.setValidatorCompiler(validatorCompiler)
      app.setSerializerCompiler(serializerCompiler)
      addRoutes(app, findCodeBlock(GUIDE, 'verifyToken'), { errorCodes, z, verifyToken })
    }),
    open: openWithToken(GUIDE)
  },
  'the ticket recipe': {
    start: (t) => startServer(t, async (app) => {
      await app.register(jwt, { secret: 'a secret of more than 32 characters' })
      addRoutes(app, findCodeBlock(RECIPE, "app.post('/ticket'"), { Type, randomBytes })
    }),
    open (connect, browser, { app }) {
      async function fetchTicket (): Promise<string> {
        const token = app.jwt.sign({ sub: browser.user }, { expiresIn: '1h' })
        const headers = { authorization: `Bearer ${token}` }
        return (await app.inject({ method: 'POST', url: '/ticket', headers })).body
      }
      const block = findCodeBlock(RECIPE, '[ticket-client.ts]')
      return run(block, { connect, fetchTicket }, 'openClient')(browser.user)
    }
  }
}

/** Opens Ann's tab behind a proxy. `edit` can change the URL that the shown client has built. */
async function openTab (t: Test, { start, open }: Method, edit = (_url: URL): void => {}) {
  const server = await start(t)
  const proxy = await startProxy(t, server.port)
  const connect: Connect = (shown, options) => openClient(t, async (attempt) => {
    const url = new URL(typeof shown === 'function' ? await shown(attempt) : shown)
    edit(url)
    return `ws://127.0.0.1:${proxy.port}${url.pathname}${url.search}`
  }, options)
  const browser = { user: 'ann & co' }
  const client = open(connect, browser, server)
  t.equal(await apiOf(client).whoami(), 'ann & co')

  async function goOffline (): Promise<void> {
    proxy.disconnect()
    await until(() => client.getSnapshot().status !== 'open')
  }
  return { server, proxy, browser, client, goOffline }
}

for (const [name, method] of Object.entries(METHODS)) {
  void t.test(`${name}: a queued call does not run as the next user`, async (t) => {
    const { proxy, browser, client, goOffline } = await openTab(t, method)
    await goOffline()
    const failure = errorOf(apiOf(client).whoami())
    browser.user = 'bob'
    proxy.reconnect()
    t.hasStrict(await failure, { code: 'closed', sent: false })
    t.strictSame(await untilClosed(client), { code: 4401, reason: 'another user is logged in' })
  })

  void t.test(`${name}: a queued call runs if the user is the same`, async (t) => {
    const { server, proxy, client, goOffline } = await openTab(t, method)
    await goOffline()
    const result = apiOf(client).whoami()
    proxy.reconnect()
    t.equal(await result, 'ann & co')
    t.strictSame(server.logs, [])
  })

  void t.test(`${name}: accepts a client that does not name its user`, async (t) => {
    await openTab(t, method, (url) => url.searchParams.delete('user'))
  })
}
