// The header of the kanban app in Chromium, which `useRefetchOn` keeps current.
import t from 'tap'
import { skipWithout } from '../../helpers/browser.ts'
import { startExample } from '../../helpers/example.ts'
import { openAs } from '../../helpers/example/kanban-tab.ts'

const LINKS = 'nav[data-live=true] a'

void t.test('the boards and counts of one user follow the changes of another', {
  skip: skipWithout('chromium')
}, async (t) => {
  const server = await startExample(t)
  const ann = await openAs(t, server.port, 'Ann')
  const dee = await openAs(t, server.port, 'Dee')
  const mobile = await dee.page.locator(`${LINKS}:has(small)`).textContent() as string

  await ann.button('Members').click()
  await ann.button('Add Dee Moreau').click()
  await dee.shows(t, LINKS, ['Website launch6 open', mobile])
  await ann.closeDialog()

  await ann.card('Choose a typeface').getByLabel('Move to In progress').click()
  await dee.shows(t, LINKS, ['Website launch7 open', mobile])

  dee.network.disconnect()
  await dee.shows(t, LINKS, [])
  await ann.card('Choose a typeface').getByLabel('Move to Done').click()
  await ann.shows(t, 'nav [aria-current] small', ['6 open'])
  await dee.goOnline()
  await dee.shows(t, LINKS, ['Website launch6 open', mobile])

  await ann.button('Members').click()
  await ann.button('Remove Dee Moreau').click()
  await dee.shows(t, LINKS, [mobile])
  t.strictSame(ann.problems, [])
})
