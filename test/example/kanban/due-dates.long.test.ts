import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { startExample, type ExampleServer } from '../../helpers/example.ts'

const skip = skipWithout('chromium')

void t.test("a card is overdue from the viewer's next day on", { skip }, async (t) => {
  const server = await startExample(t)
  const author = await openBoard(t, server, 'UTC', '2030-01-01T12:00Z')
  await author.getByRole('button', { name: 'New card' }).click()
  await author.getByLabel('Title').fill('Due soon')
  await author.getByLabel('Due date').fill('2030-01-15')
  await author.getByRole('button', { name: 'Add card' }).click()

  for (const [timezoneId, now, badge] of [
    ['America/Los_Angeles', '2030-01-15T16:30-08:00', 'Jan 15'],
    ['America/Los_Angeles', '2030-01-16T00:00-08:00', 'Jan 15, overdue'],
    ['Asia/Kolkata', '2030-01-15T23:59+05:30', 'Jan 15'],
    ['Asia/Kolkata', '2030-01-16T00:00+05:30', 'Jan 15, overdue']
  ] as const) {
    const page = await openBoard(t, server, timezoneId, now)
    t.equal(await page.textContent('.card:has-text("Due soon") .due'), badge, now)
  }
})

void t.test('the demo board has an overdue card where the date is behind UTC', {
  skip
}, async (t) => {
  const server = await startExample(t)
  const midnightUtc = new Date().setUTCHours(0, 0, 0, 0)
  const page = await openBoard(t, server, 'America/Los_Angeles', midnightUtc)
  t.equal(await page.locator('.card .overdue').count(), 1)
})

async function openBoard (
  t: Test, server: ExampleServer, timezoneId: string, now: string | number
): Promise<Page> {
  const { page } = await openPage(t, server.http('/kanban'), { timezoneId })
  await page.clock.setFixedTime(now)
  await page.getByRole('button', { name: 'Ann' }).click()
  await page.waitForSelector('.board[data-live=true]')
  return page
}
