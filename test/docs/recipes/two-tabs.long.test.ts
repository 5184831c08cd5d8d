// Runs the clients of the framework recipes against the cookie route of "Authentication".
import { createRequire } from 'node:module'
import type { Socket } from 'node:net'
import { compileFunction } from 'node:vm'
import fastifyCookie from '@fastify/cookie'
import jwt from '@fastify/jwt'
import { transformSync } from 'esbuild'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { createProcedure, typed } from '../../../src/index.ts'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { bundle } from '../../helpers/browser/bundle.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { runBlock } from '../../helpers/manual/run-block.ts'
import { startServer } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

const require = createRequire(import.meta.url)
const skip = skipWithout('chromium')
const GUIDE = 'docs/guides/react.md'
const REACT = 'example/recipes/react-app.md'
const OTHERS = 'example/recipes/vue-svelte-angular.md'
/** An id that needs escaping in HTML, in a URL and in a replacement string. */
const ANN = 'ann+1 "><b> &amp; $& #%2F é'

/** Stands in for Angular, which is too large to be a dependency. */
const ANGULAR = `
  const NgZone = { runOutsideAngular: (run) => run() }
  const DestroyRef = { onDestroy () {} }
  const inject = (service) => service
  function InjectionToken (name, { factory }) { return factory() }`

interface Recipe {
  /** The source of a module that declares `api`. */
  readonly source: string
  /** Returns the HTML that precedes the page's script. */
  readonly render: (cookie: string) => string | Promise<string>
}

const RECIPES: Record<string, Recipe> = {
  React: { source: findCodeBlock(GUIDE, '[api.ts]'), render: renderStatic },
  'React with sessions': {
    source: `${findCodeBlock(GUIDE, '[session.tsx]')}
      const { api } = startSession(localStorage.user ?? '')`,
    render: () => ''
  },
  'Next.js': { source: findCodeBlock(GUIDE, '[ssr-api.ts]'), render: renderNext },
  SvelteKit: { source: findCodeBlock(OTHERS, '[ssr-api.ts]'), render: renderSvelteKit },
  Angular: {
    source: `${findCodeBlock(OTHERS, '[backend.ts]').replace(/.*@angular.*/, ANGULAR)}
      const { api } = BACKEND`,
    render: renderStatic
  }
}

for (const [name, recipe] of Object.entries(RECIPES)) {
  void t.test(`${name}: an old tab does not write as the next user`, { skip }, async (t) => {
    const site = await startSite(t, recipe)
    const { page: oldTab } = await openPage(t, site.http('/'))
    await t.rejects(oldTab.evaluate('api.notes.add("early")'), /4401, logged out/)

    await site.logIn(oldTab, ANN)
    await oldTab.evaluate('api.notes.add("first")')
    const newTab = await oldTab.context().newPage()
    await newTab.goto(site.http('/'))
    await site.logIn(newTab, 'bob')
    await newTab.evaluate('api.notes.add("second")')

    const reconnect = site.disconnect()
    for (const tab of [oldTab, newTab]) {
      await tab.waitForFunction('closes.length > 0')
      await tab.evaluate('window.queued = api.notes.add("queued"); undefined')
    }
    reconnect()
    await t.rejects(oldTab.evaluate('queued'))
    await newTab.evaluate('queued')
    t.equal(await oldTab.evaluate('closes.at(-1)'), '4401 another user is logged in')
    t.strictSame(site.stored, [[ANN, 'first'], ['bob', 'second'], ['bob', 'queued']])
  })

  if (name === 'React with sessions') continue
  void t.test(`${name}: the client works in an app without a login`, { skip }, async (t) => {
    const site = await startSite(t, { ...recipe, render: () => '' }, '/public')
    const { page } = await openPage(t, site.http('/'))
    await page.evaluate('api.notes.add("milk")')
    t.strictSame(site.stored, [['guest', 'milk']])
  })
}

void t.test('a server render calls as the user of its request', async (t) => {
  const { app, url, stored } = await startSite(t, RECIPES['Next.js']!)
  const cookieOf = (sub: string) => `csrf_token=a.b; token=${app.jwt.sign({ sub })}; theme=dark`

  async function add (cookie: string): Promise<void> {
    const after = (close: () => void) => t.teardown(close)
    const { getApi } = loadBlock(REACT, 'get-api.ts', { cookie, url: url('/ws'), after })
    const api = await getApi()
    await api.notes.add('milk')
  }

  await add(cookieOf(ANN))
  await add(cookieOf('bob'))
  const unsigned = cookieOf('bob').replace(/[\w-]+; theme/, '; theme')
  for (const cookie of ['', 'token=not.a.token', unsigned]) {
    await t.rejects(add(cookie), /4401/)
  }
  t.strictSame(stored, [[ANN, 'milk'], ['bob', 'milk']])
})

/** Serves a page whose client connects to `path`: the cookie route, or `/public`. */
async function startSite (t: Test, { source, render }: Recipe, path = '/ws') {
  const stored: string[][] = []
  const add = createProcedure<{ State: { user: string } }>().mutation({
    input: typed<string>(),
    handler (text, { state }) { stored.push([state.user, text]) }
  })
  const procedures = { notes: { add } }
  const sockets = new Set<Socket>()
  let online: Promise<unknown> | undefined
  let script = ''

  const server = await startServer(t, async (app) => {
    await app.register(fastifyCookie)
    await app.register(jwt, {
      secret: 'a secret of more than 32 characters',
      cookie: { cookieName: 'token', signed: false },
      sign: { expiresIn: '1h' }
    })
    app.addHook('onRequest', async ({ socket }) => {
      sockets.add(socket)
      await online
    })

    function get (url: string, route: any): void {
      app.get(url, { ...route, websocketHandler: { ...route.websocketHandler, procedures } })
    }
    await runBlock('guides/authentication', 'jwtVerify', { app: { get } })
    app.get('/public', {
      websocketHandler: { init: (_args, ws) => ws.ok({ user: 'guest' }), procedures }
    })
    app.get('/page.js', (_request, reply) => reply.type('text/javascript').send(script))
    app.get('/', async ({ headers }, reply) => {
      const html = await render(headers.cookie ?? '')
      return reply.type('text/html; charset=utf-8').send(`${html}<script src="/page.js"></script>`)
    })
  })
  script = bundlePage(source.replace('ws://localhost:3000/ws', server.url(path)))

  async function logIn (tab: Page, sub: string): Promise<void> {
    const cookie = { name: 'token', value: server.app.jwt.sign({ sub }), url: server.http('/') }
    await tab.context().addCookies([cookie])
    await tab.evaluate(`localStorage.user = ${JSON.stringify(sub)}`)
    await tab.reload()
  }

  /** Drops all connections. New ones wait until the returned function is called. */
  function disconnect (): () => void {
    const { opened, open } = gate()
    online = opened
    t.teardown(open)
    for (const socket of sockets) {
      socket.destroy()
    }
    return open
  }

  return { ...server, stored, logIn, disconnect }
}

/** Returns a script with the globals `api` and `closes`, the codes and reasons of its sockets. */
function bundlePage (source: string): string {
  return bundle(`
    window.closes = []
    window.WebSocket = class extends WebSocket {
      constructor (...args) {
        super(...args)
        this.addEventListener('close', ({ code, reason }) => closes.push(code + ' ' + reason))
      }
    }
    ${transformSync(source, { loader: 'tsx' }).code}
    window.api = api`)
}

function renderStatic (): string {
  return findCodeBlock(REACT, 'localStorage')
}

async function renderNext (cookie: string): Promise<string> {
  const { default: Layout } = loadBlock(REACT, 'layout.tsx', { cookie })
  return require('react-dom/server').renderToString(await Layout({}))
}

function renderSvelteKit (cookie: string): string {
  const html = '<html data-user="%user%">'
  return loadBlock(OTHERS, 'hooks.server.ts', { cookie }).handle({
    event: { request: { headers: new Headers({ cookie }) } },
    resolve: (_event: unknown, { transformPageChunk }: any) => transformPageChunk({ html })
  })
}

interface Render {
  readonly cookie: string
  readonly url?: string
  readonly after?: (task: () => void) => void
}

/** Returns the exports of a named block, with stand-ins for what Next.js provides. */
function loadBlock (page: string, name: string, render: Render): any {
  const { cookie, url = '', after } = render
  function load (path: string): unknown {
    if (path === 'react') {
      return { cache: (compute: unknown) => compute }
    }
    if (path.startsWith('next/')) {
      return { after, headers: async () => new Headers({ cookie }) }
    }
    return path.startsWith('./') ? loadBlock(REACT, `${path.slice(2)}.ts`, render) : require(path)
  }
  const source = findCodeBlock(page, `[${name}]`).replace('ws://localhost:3000/ws', url)
  const { code } = transformSync(source, { loader: 'tsx', format: 'cjs', jsx: 'automatic' })
  const loaded = { exports: {} }
  compileFunction(code, ['module', 'require'])(loaded, load)
  return loaded.exports
}
