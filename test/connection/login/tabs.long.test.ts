// The tabs of a real browser renew their logins with a refresh token that works only once.
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { bundle, servePage } from '../../helpers/browser/bundle.ts'
import { Firefox } from '../../helpers/browser/firefox.ts'
import { LIFE_SECONDS, startRenewing, UNTIL_ASKED_MS } from '../../helpers/login.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'
import { gate, until } from '../../helpers/until.ts'

const TABS = 4

// The tokens are in the Cache API, because `localStorage` reaches other tabs only after a while.
const SCRIPT = bundle(`
  import { connect } from 'fastify-websock/client'
  import { PollingWebSocket } from 'fastify-websock/client/polling'

  async function getToken ({ refresh }) {
    const cache = await caches.open('login')
    let tokens = await (await cache.match('/tokens'))?.json()
    window.isRefreshing = refresh
    if (refresh || tokens === undefined) {
      tokens = await (await fetch('/refresh/' + (tokens?.refresh ?? 0), { method: 'POST' })).json()
      await cache.put('/tokens', Response.json(tokens))
    }
    window.isRefreshing = false
    return tokens.access
  }

  window.ends = []
  const client = connect('ws://' + location.host + '/ws', {
    auth: { user: 'ann', getToken },
    WebSocket: location.search === '?polling' ? PollingWebSocket : undefined
  })
  client.subscribe(({ code, reason }) => code && ends.push(code + ' ' + reason))
  client.send({ value: 1 })`)

interface Tab {
  readonly evaluate: (expression: string) => Promise<unknown>
  readonly close: () => Promise<unknown>
}

/** Each returns a function that opens one more tab of the same profile. */
const BROWSERS: Record<string, (t: Test) => Promise<(url: string) => Promise<Tab>>> = {
  async chromium (t) {
    const context = (await openPage(t, 'about:blank')).page.context()
    return async (url) => {
      const page = await context.newPage()
      await page.goto(url)
      return { evaluate: (expression) => page.evaluate(expression), close: () => page.close() }
    }
  },
  async 'firefox-esr' (t) {
    const firefox = await Firefox.start(t)
    return async (url) => {
      const { context } = await firefox.call('browsingContext.create', { type: 'tab' })
      await firefox.call('browsingContext.navigate', { context, url, wait: 'complete' })
      return {
        async evaluate (expression) {
          const params = { expression, target: { context }, awaitPromise: true }
          return (await firefox.call('script.evaluate', params)).result.value
        },
        close: () => firefox.call('browsingContext.close', { context })
      }
    }
  }
}

const browser = CAMPAIGN ? 'firefox-esr' : 'chromium'
const options = { skip: skipWithout(browser), timeout: 200_000 }

void t.test(`${browser}: tabs take turns, also if one closes`, { ...options }, async (t) => {
  const spent: number[] = []
  let issuer = gate()
  const server = await startRenewing(t, {
    path: '/ws',
    renewForMs: Infinity,
    websocketOptions: { longPolling: true },
    prepare (app) {
      servePage('', SCRIPT)(app)
      app.post('/refresh/:token', async ({ params }: any) => {
        const refresh = spent.push(Number(params.token))
        await issuer.opened
        const claims = { jti: `${refresh}`, groups: 'x'.repeat(5000) }
        return { refresh, access: server.sign('ann', LIFE_SECONDS, claims) }
      })
    }
  })
  const openTab = await BROWSERS[browser]!(t)
  const tabs: Tab[] = []
  issuer.open()
  for (let count = 1; count <= TABS; count++) {
    tabs.push(await openTab(server.http(count === TABS ? '/?polling' : '/')))
    await until(() => server.handled.length === count)
  }

  /** The fake clock asks all tabs at once. Resolves when one refreshes, and the others wait. */
  async function askAll (): Promise<void> {
    const before = spent.length
    issuer = gate()
    await server.advance(UNTIL_ASKED_MS)
    const waiting = 'navigator.locks.query().then(({ pending }) => pending.length)'
    await until(async () => spent.length > before && await tabs[0]!.evaluate(waiting) === TABS - 1)
  }

  for (const round of [1, 2, 3]) {
    await askAll()
    issuer.open()
    await until(() => server.results()['renewed'] === round * TABS)
  }
  t.strictSame(spent, [0, 1, 2, 3], 'each refresh token is used once')

  await askAll()
  const isRefreshing = await Promise.all(tabs.map((tab) => tab.evaluate('isRefreshing')))
  await tabs.splice(isRefreshing.indexOf(true), 1)[0]!.close()
  await until(() => spent.length === 6)
  issuer.open()
  await until(() => server.results()['renewed'] === 4 * TABS - 1)
  const ends = await Promise.all(tabs.map((tab) => tab.evaluate('ends.join()')))
  t.strictSame([ends, server.logs], [['', '', ''], []])
})
