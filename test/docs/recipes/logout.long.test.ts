// After a logout, the Back button must not restore the previous user's page or client.
import { transformSync } from 'esbuild'
import t, { type Test } from 'tap'
import { skipWithout } from '../../helpers/browser.ts'
import { bundle, servePage } from '../../helpers/browser/bundle.ts'
import { visit, withCache } from '../../helpers/browser/cached-page.ts'
import { startExample } from '../../helpers/example.ts'
import { startPlugin } from '../../helpers/example/plugins.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { startServer } from '../../helpers/server.ts'
import { untilAnswered } from '../../helpers/until.ts'

/** The blocks that create a client, and the code that logs out of each. */
const MODULES = [
  ['example/recipes/login.md', '[login.ts]', `
    window.leave = () => logOut().then(() => location.replace('/login'))`],
  ['docs/guides/react.md', '[api.ts]', 'window.leave = () => loadPage("/login")'],
  ['docs/guides/react.md', '[ssr-api.ts]', 'window.leave = () => loadPage("/login")'],
  ['docs/guides/react.md', '[session.tsx]', `
    const { client } = startSession('ann')
    window.leave = () => history.replaceState(null, '', '/login')`]
] as const

const LOGIN_PAGE = `
  <form><input name="name" value="ann"><input name="password"><button>Log in</button></form>
  <button id="log-out">Log out</button><p role="alert"></p>`
const LOGGED_IN_PAGE = `
  <html data-user="ann"><body>${LOGIN_PAGE}<script>localStorage.user = user = 'ann'</script>`
const BOARD_IS_LIVE = 'document.querySelector(".board[data-live=true]") !== null'

void t.test('the Back button', { skip: skipWithout('chromium'), timeout: 460_000 }, async (t) => {
  for (const [page, name, setup] of MODULES) {
    const title = `${name} hides the previous user's page, and drops its queue`
    await t.test(title, (t) => withCache(async () => {
      const { code } = transformSync(findCodeBlock(page, name), { loader: 'tsx' })
      const script = bundle(`
        ${code.replace(/["`]wss?:.*?["`]/, "'ws://' + location.host + '/ws'")}
        ${setup}
        window.client = client`)
      const received: string[] = []
      const { http } = await startServer(t, (app) => {
        servePage(LOGGED_IN_PAGE, script)(app)
        app.get('/login', async () => 'Log in')
        app.post('/logout', async () => '')
        app.get('/ws*', {
          websocketHandler: {
            async init (_args, ws) { await ws.authenticate(() => ({ sub: 'ann', exp: Infinity })) },
            handleIn ({ data }) { received.push(JSON.parse(String(data))) }
          }
        })
      })

      const tab = await openTab(t, http('/'))
      await tab.until('client.getSnapshot().status === "open"')
      await tab.run(`
        document.addEventListener('freeze', () => client.send('draft of the previous user'))
        addEventListener('pageshow', () => { sessionStorage.status = client.getSnapshot().status })
      `)
      await tab.openSecondPage()
      await tab.run('leave()')
      await tab.until('location.pathname === "/login"')

      t.equal(await tab.goBack(), 'hidden')
      t.equal(await tab.read('sessionStorage.status'), 'closed')
      await tab.until('client.getSnapshot().status === "open"')
      await tab.run('client.send("new")')
      t.strictSame(await untilAnswered(async () => received, ({ length }) => length > 0), ['new'])
    }))
  }

  await t.test('the login recipe shows its form', (t) => withCache(async () => {
    const script = bundle(findCodeBlock('example/recipes/login.md', '[login.ts]'))
    const { http } = await startPlugin(t, 'recipes/auth', {
      options: { secret: 'a secret of more than 32 characters', checkPassword: async () => true },
      prepare: servePage(LOGIN_PAGE, script)
    })
    const tab = await openTab(t, http('/'))
    await tab.click('Log in')
    await tab.until('document.forms[0].hidden')
    await tab.openSecondPage()
    await tab.run('window.isBeforeLogout = true')
    await tab.click('Log out')
    await tab.until('!window.isBeforeLogout')
    t.strictSame(await tab.cookies(), [])

    t.equal(await tab.goBack(), 'hidden')
    await tab.until('document.forms[0].checkVisibility()')
  }))

  await t.test('the kanban restores a page only until a logout', (t) => withCache(async () => {
    const example = await startExample(t)
    const tab = await openTab(t, example.http('/kanban'))
    await tab.click('Ann')
    await tab.until(BOARD_IS_LIVE)
    await tab.openSecondPage()
    t.equal(await tab.goBack(), 'visible')
    await tab.until(BOARD_IS_LIVE)

    await tab.openSecondPage()
    await tab.click('Log out')
    t.equal(await tab.goBack(), 'hidden')
    await tab.until('document.querySelector(".login") !== null')
  }))
})

async function openTab (t: Test, url: string) {
  const visited = await visit(t, url)
  const { page, run } = visited

  async function read (expression: string): Promise<unknown> {
    const { result } = await run(expression) as { result: { value?: unknown } }
    return result.value
  }

  async function until (condition: string): Promise<void> {
    const expression = `document.readyState === 'complete' && ${condition}`
    // A read can fail during a navigation. If that lasts, the timeout reports the error.
    const ask = async () => ({ condition, value: await read(expression).catch(String) })
    await untilAnswered(ask, ({ value }) => value === true, 60_000)
  }

  async function click (label: string): Promise<void> {
    const button = `[...document.querySelectorAll('button')]
      .find(({ textContent }) => textContent.includes('${label}'))`
    await until(`${button} !== undefined`)
    await run(`${button}.click()`)
  }

  /** Loads the app again in a new history entry, which moves this page into the cache. */
  async function openSecondPage (): Promise<void> {
    await run(`
      delete sessionStorage.restored
      addEventListener('pageshow', () => {
        sessionStorage.restored = document.body.checkVisibility() ? 'visible' : 'hidden'
      })`)
    await visited.leaveFor('?second')
    await until('location.search === "?second"')
  }

  /** Resolves with how the first page was restored. Rejects if it was not in the cache. */
  async function goBack (): Promise<unknown> {
    await visited.goBack()
    await until('"restored" in sessionStorage && document.body.checkVisibility()')
    return read('sessionStorage.restored')
  }

  const cookies = () => page.context().cookies()
  return { run, read, until, click, openSecondPage, goBack, cookies }
}
