import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { startProgram } from '../helpers/example.ts'
import { startProxy } from '../helpers/proxy.ts'
import { readPage, ROOT } from './pages.ts'

const skip = skipWithout('chromium')

void t.test('with the recipe its chat misses and loses nothing', { skip }, async (t) => {
  const recipe = readPage('docs/guides/message-history.md')
  const url = await serve(t, filesOf(recipe))
  const proxy = await startProxy(t, Number(new URL(url).port))
  const { page: ann } = await openPage(t, `http://localhost:${proxy.port}/?nick=ann`)
  const { page: bob } = await openPage(t, url)
  for (const page of [ann, bob]) {
    await page.waitForFunction('socket.getSnapshot().status === "open"')
  }
  await say(bob, 'one')
  await ann.getByText('one').waitFor()
  proxy.disconnect()
  await ann.waitForFunction('socket.getSnapshot().status !== "open"')
  await say(bob, 'two')
  await say(ann, 'three')
  await bob.getByText('two').waitFor()
  t.equal(await ann.textContent('#waiting'), 'three', 'it is on its way')
  proxy.reconnect()
  for (const page of [ann, bob]) await page.getByText('ann: three').waitFor()
  proxy.isMute = true
  await say(ann, 'four')
  await bob.getByText('ann: four').waitFor()
  t.equal(await ann.textContent('#waiting'), 'four', 'it has arrived, and its answer has not')
  proxy.isMute = false
  proxy.cut()
  await ann.reload()
  await ann.waitForSelector('#waiting:empty', { state: 'attached' })
  for (const page of [ann, bob]) {
    await page.getByText('ann: four').waitFor()
    t.equal(
      (await page.innerText('body')).trim(),
      'The newest lines:\nguest: one\nguest: two\nann: three\nann: four',
      'all lines, once'
    )
  }
})

async function say (page: Page, text: string): Promise<void> {
  await page.locator('input').fill(text)
  await page.locator('input').press('Enter')
}

/** The files of a page: a name in backquotes above a block. */
function filesOf (page: string): Array<{ name: string, text: string }> {
  return [...page.matchAll(/`([\w.]+)`:\n\n```\w+\n([^]*?)```/g)]
    .map(([, name = '', text = '']) => ({ name, text }))
}

/** Writes the files, and runs server.mjs. Returns the URL. */
async function serve (t: Test, files: ReturnType<typeof filesOf>): Promise<string> {
  const cwd = await mkdtemp(join(ROOT, 'readme-'))
  t.teardown(() => rm(cwd, { recursive: true, force: true }))
  for (const { name, text } of files) {
    await writeFile(join(cwd, name), text.replace(/port: 3(000|e3)/, 'port: 0'))
  }
  return (await startProgram(t, ['node', 'server.mjs'], cwd)).http('')
}
