import t from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { bundle, servePage } from '../../helpers/browser/bundle.ts'
import { startPlugin } from '../../helpers/example/plugins.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { until } from '../../helpers/until.ts'

const FORM = `
  <form><input name="name"><input name="password"><button>Log in</button></form>
  <button id="log-out">Log out</button><p role="alert"></p>`

void t.test('the login page connects, stays logged in, and returns to the form after 4403', {
  skip: skipWithout('chromium')
}, async (t) => {
  const { app, http } = await startPlugin(t, 'recipes/auth', {
    options: {
      secret: 'a secret of more than 32 characters',
      checkPassword: async (name: string) => name !== ''
    },
    prepare: servePage(FORM, bundle(findCodeBlock('example/recipes/login.md', '[login.ts]')))
  })
  const addresses = () => [...app.websock.connections].map(({ ref }) => ref.address)
  const { page } = await openPage(t, http('/'))

  await page.click('form button')
  t.equal(await page.textContent('[role=alert]:not(:empty)'), 'The server responded with 401')

  await page.fill('[name=name]', 'ann & co')
  await page.click('form button')
  await until(() => addresses().length === 1)
  const [first] = addresses()

  await page.reload()
  await until(() => addresses().length === 1 && addresses()[0] !== first)
  t.equal(await page.isVisible('form'), false)

  app.websock.ref(addresses()[0]!).close(4403, 'the session has expired')
  await page.waitForSelector('form')
})
