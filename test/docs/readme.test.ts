import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { compileFunction } from 'node:vm'
import { transform } from 'esbuild'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { connect, until, type TestClient } from '../client/helpers.ts'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { startProgram } from '../helpers/example.ts'
import { startProxy } from '../helpers/proxy.ts'
import { firstTable, readPage, ROOT, tableUnder } from './pages.ts'

const skip = skipWithout('chromium')

const README = readPage('README.md')

void t.test('the chat of the README misses nothing, and has a console', async (t) => {
  const [server = '', page = ''] = [...README.matchAll(/```[jt]s\n([^]*?)```/g)]
    .map(([, block]) => block)
  const { code } = await transform(server, { loader: 'ts', format: 'esm' })
  const url = await serve(t, [{ name: 'server.mjs', text: code }])
  t.match(await (await fetch(`${url}/docs/`)).text(), '<title>')
  const proxy = await startProxy(t, Number(new URL(url).port))
  const join = async (port: number, text: string, shown: Array<string | undefined>) => {
    const run = compileFunction(
      `return (async () => { ${page.replace('hello', text)}; return chat })()`,
      ['connect', 'show']
    )
    return await run(
      (path: (state: object) => string, options: object) =>
        connect(t, (state) => `ws://localhost:${port}${path(state)}`, options),
      (line: { text?: string }) => { if (line.text !== undefined) shown.push(line.text) }
    ) as TestClient
  }
  const [ann, bob]: [string[], string[]] = [[], []]
  const client = await join(proxy.port, 'one', ann)
  proxy.disconnect()
  await until(client, 'waiting')
  await join(Number(new URL(url).port), 'two', bob)
  proxy.isClosed = false
  await client.request({ event: '', text: 'three' }, { retry: true })
  t.strictSame(ann, ['one', 'two', 'three'])
  t.strictSame(bob.slice(0, 2), ['one', 'two'])
})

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

void t.test('the figures of the README are those of docs/deployment/performance.md', async (t) => {
  const table = firstTable(readPage('docs/deployment/performance.md'))
  const measured = new Map(table.map(([name = '', ...cells]) => [name, cells.at(-1)]))
  const rows = tableUnder('Speed', README)
  t.equal(rows.length, 3)
  for (const [name = '', figure] of rows) t.equal(figure, measured.get(name), name)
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
