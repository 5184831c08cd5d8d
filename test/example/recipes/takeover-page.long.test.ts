// Runs the page of the recipe "One connection per user".
import t from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { bundle, servePage } from '../../helpers/browser/bundle.ts'
import { startPlugin } from '../../helpers/example/plugins.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { until } from '../../helpers/until.ts'

void t.test('the page does not connect after a 500, and the next click works', {
  skip: skipWithout('chromium')
}, async (t) => {
  const script = findCodeBlock('example/recipes/one-connection-per-user.md', "fetch('/sessions'")
    .replace('`wss://example.com', "'ws://' + location.host + `")
  const sessions: string[] = []
  let isFailing = true
  const server = await startPlugin(t, 'recipes/takeover', {
    prepare (app) {
      servePage('<button>Play here</button>', bundle(script))(app)
      app.addHook<{ Querystring: { session?: string } }>('onRequest', async ({ url, query }) => {
        if (url === '/sessions' && isFailing) throw new Error('the database is unavailable')
        if (query.session !== undefined) sessions.push(query.session)
      })
    }
  })
  const { page, problems } = await openPage(t, server.http('/'))
  const button = page.locator('button')

  await button.click()
  await until(() => problems.includes('The server responded with 500') || sessions.length > 0)
  t.strictSame(sessions, [])
  t.equal(await button.isVisible(), true)

  isFailing = false
  await button.click()
  await button.waitFor({ state: 'hidden' })
  await until(() => sessions.length > 0)
  t.match(sessions.join(), /^[\da-f-]{36}$/, 'one connection, with the new session')
})
