// Runs the pages of the recipe "Login providers" in Chromium.
import cookie from '@fastify/cookie'
import jwt from '@fastify/jwt'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { bundle, servePage } from '../../helpers/browser/bundle.ts'
import { inSeconds, SECRET, skipSeconds } from '../../helpers/login.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { startServer } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

const RECIPE = 'example/recipes/login-providers.md'
const USER = 'auth0|李 (1)'
const TABS = 3
const skip = skipWithout('chromium')

for (const carrier of ['body', 'cookie'] as const) {
  void t.test(`tabs share a single-use refresh token, for a ${carrier}`, { skip }, async (t) => {
    const { provider, tabs, logins, connections } = await startTabs(t, carrier)
    await untilWaiting(tabs[0]!)
    provider.responds.open()
    await until(() => logins.length === TABS)

    skipSeconds(t, 3601)
    provider.failures = 2
    for (const ws of connections.splice(0)) ws.post('a message shows the expiry')
    await until(() => logins.length === 2 * TABS)
    t.strictSame([new Set(logins), provider.reuses, provider.failures], [new Set([USER]), 0, 0])

    provider.isOver = true
    skipSeconds(t, 3601)
    for (const ws of connections.splice(0)) ws.post('a message shows the expiry')
    for (const tab of tabs) await tab.waitForFunction('client.getSnapshot().code === 4401')
  })
}

void t.test('a plain WebSocket logs in with a cookie, only as its user', { skip }, async (t) => {
  const script = `window.logIn = (user) => {
    ${readBlock('encodeURIComponent')}
    return new Promise((resolve) => {
      socket.onmessage = ({ data }) => resolve(data)
      socket.onclose = ({ code }) => resolve(code)
    })
  }`
  const { app, http } = await startSite(t, script, (ws, user) => ws.send(user))
  const { page } = await openPage(t, http('/'))
  const logIn = (user: string) => page.evaluate(`logIn(${JSON.stringify(user)})`)
  t.equal(await logIn(USER), 4401)
  const value = app.jwt.sign({ sub: USER, exp: inSeconds(3600) })
  await page.context().addCookies([{ name: 'token', value, url: http('/'), httpOnly: true }])
  t.strictSame([await logIn(USER), await logIn('bob')], [USER, 4401])
})

/** Waits until one tab is refreshing, and all others wait for their turn. */
async function untilWaiting (tab: Page): Promise<void> {
  await tab.evaluate(`(async () => {
    while ((await navigator.locks.query()).pending.length < ${TABS - 1});
  })()`)
}

function readBlock (marker: string): string {
  return findCodeBlock(RECIPE, marker)
    .replace(/^declare .*$/gm, '')
    .replace("'wss://example.com/ws'", "'ws://' + location.host + '/ws'")
}

function startSite (
  t: Test, script: string, onLogin: (ws: any, user: string) => void, addRoutes = (_app: any) => {}
) {
  return startServer(t, async (app) => {
    await app.register(cookie)
    await app.register(jwt, { secret: SECRET, cookie: { cookieName: 'token', signed: false } })
    servePage('', bundle(script))(app)
    addRoutes(app)
    app.get('/ws', {
      websocketHandler: {
        async init ({ request }, ws) {
          const { sub } =
            await ws.authenticate(() => request.jwtVerify<{ sub: string, exp: number }>())
          onLogin(ws, sub)
        },
        handleInfo () {}
      }
    })
  })
}

/** Opens tabs whose refresh cookie works once. `carrier` is what brings them the access token. */
async function startTabs (t: Test, carrier: 'body' | 'cookie') {
  const provider = { current: 0, reuses: 0, failures: 0, isOver: false, responds: gate() }
  const logins: string[] = []
  const connections: any[] = []
  const script = `import { connect } from 'fastify-websock/client'
    const user = ${JSON.stringify(USER)}
    ${readBlock('navigator.locks')}
    window.client = client`
  function onLogin (ws: unknown, user: string): void {
    connections.push(ws)
    logins.push(user)
  }
  const { http } = await startSite(t, script, onLogin, (app) => {
    app.post('/refresh', async ({ cookies: { refresh = '0' } }: any, reply: any) => {
      if (provider.failures > 0) {
        provider.failures--
        return reply.code(503).send()
      }
      if (Number(refresh) !== provider.current) provider.reuses++
      if (provider.reuses > 0 || provider.isOver) return reply.code(401).send()
      reply.setCookie('refresh', String(++provider.current), { httpOnly: true })
      await provider.responds.opened
      const token = app.jwt.sign({ sub: USER, exp: inSeconds(3600) })
      if (carrier === 'body') return token
      return reply.setCookie('token', token, { httpOnly: true }).code(204).send()
    })
  })
  const { page } = await openPage(t, http('/'))
  t.teardown(provider.responds.open)
  const tabs = [page]
  while (tabs.length < TABS) {
    const tab = await page.context().newPage()
    await tab.goto(http('/'))
    tabs.push(tab)
  }
  return { provider, tabs, logins, connections }
}
