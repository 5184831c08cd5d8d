// Real browsers log in through real proxies, with a token of the size that the manual allows.
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { bundle, servePage } from '../../helpers/browser/bundle.ts'
import { Firefox } from '../../helpers/browser/firefox.ts'
import { skipSeconds, startLogin } from '../../helpers/login.ts'
import { startHaproxy } from '../../helpers/proxy/haproxy.ts'
import { startNginx } from '../../helpers/proxy/nginx.ts'

const USER = 'auth0|李 (1), 50%'
const UPGRADE = 'proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection "upgrade";'

const SCRIPT = bundle(`
  import { connect } from 'fastify-websock/client'
  import { PollingWebSocket } from 'fastify-websock/client/polling'

  const fetchToken = async () => (await fetch('/token')).text()
  const GET_TOKEN = {
    token: async ({ refresh }) => refresh ? (cached = await fetchToken()) : cached,
    cookie: ({ refresh }) => refresh ? fetch('/cookie').then(() => '') : ''
  }
  let client, ends, cached

  window.logIn = (user, kind, isPolling) => {
    client?.close()
    ends = []
    cached = 'stale'
    client = connect('ws://' + location.host + '/ws', {
      auth: { user, getToken: GET_TOKEN[kind] }, WebSocket: isPolling ? PollingWebSocket : undefined
    })
    client.subscribe(({ code, reason }) => code && ends.push(code + ' ' + reason))
  }
  window.whoami = async () => {
    const answer = await client.request({}, { timeoutMs: 1e8 }).catch(() => ({}))
    return JSON.stringify([answer.user ?? null, ends.splice(0)])
  }`)

type Evaluate = (expression: string) => Promise<unknown>

const BROWSERS: Record<string, (t: Test, url: string) => Promise<Evaluate>> = {
  async chromium (t, url) {
    const { page } = await openPage(t, url)
    return (expression) => page.evaluate(expression)
  },
  async 'firefox-esr' (t, url) {
    const firefox = await Firefox.start(t)
    const target = { context: (await firefox.open(url)).context }
    return async (expression) => {
      const params = { expression, target, awaitPromise: true }
      return (await firefox.call('script.evaluate', params)).result.value
    }
  }
}

const PROXIES: Record<string, (t: Test, port: number) => Promise<string>> = {
  nginx: async (t, port) => `http://127.0.0.1:${await startNginx(t, [port], UPGRADE)}`,
  haproxy: async (t, port) => (await startHaproxy(t, [port])).url
}

for (const [browser, open] of Object.entries(BROWSERS)) {
  for (const [proxy, startProxy] of Object.entries(PROXIES)) {
    const options = { skip: skipWithout(browser) || skipWithout(proxy), timeout: 200_000 }

    void t.test(`${browser} behind ${proxy}`, { ...options }, async (t) => {
      const server = await startLogin(t, {
        path: '/ws',
        websocketOptions: { longPolling: true },
        handler: { handleIn: ({ ref }, user, ws) => ws.push({ ref, user }) },
        prepare (app) {
          servePage('', SCRIPT)(app)
          app.get('/ready', async () => '')
          app.get('/token', async () => server.sign(USER, 60, { groups: 'x'.repeat(5500) }))
          app.get('/cookie', (_request, reply) => {
            reply.setCookie('token', server.sign(USER, 60), { httpOnly: true }).send('')
          })
        }
      })
      const evaluate = await open(t, await startProxy(t, server.port))
      const whoami = async (): Promise<unknown> => JSON.parse(String(await evaluate('whoami()')))
      const logIn = (...args: unknown[]) => evaluate(`logIn(...${JSON.stringify(args)})`)

      for (const isPolling of [false, true]) {
        for (const kind of ['token', 'cookie']) {
          const name = `a ${kind}, polling: ${isPolling}`
          await logIn(USER, kind, isPolling)
          t.strictSame(await whoami(), [USER, ['4401 login rejected']], `${name}: refreshes`)
          skipSeconds(t, 61)
          t.strictSame(await whoami(), [USER, ['3000 login expired']], `${name}: outlasts expiry`)
        }
        await logIn('bob', 'cookie', isPolling)
        t.strictSame(await whoami(), [null, ['4401 another user is logged in']])
        skipSeconds(t, 61)
      }
      t.strictSame(server.logs, [])
    })
  }
}
