import { join } from 'node:path'
import { setTimeout as later } from 'node:timers/promises'
import type { FastifyPluginAsync } from 'fastify'
import type { Page } from 'playwright-core'
import t from 'tap'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { connect, connectAndSend } from '../helpers/client.ts'
import { startProxy } from '../helpers/proxy.ts'
import { FUZZ_SEED, pick, randomFrom } from '../helpers/random.ts'
import { buildApp, listen, type Teardown, type TestServer } from '../helpers/server.ts'

const EXAMPLE = join(__dirname, '../../example')
type Confirm = (text: string) => Promise<boolean>
type Model = (prompt: string, signal: AbortSignal, confirm: Confirm) => AsyncIterable<string>
interface Options { model?: Model, folder?: string }

async function start (t: Teardown, model: Model): Promise<TestServer> {
  const { app, logs } = buildApp(t)
  const load = (name: string): FastifyPluginAsync<Options> =>
    (require(join(EXAMPLE, 'dist', name)) as Record<string, FastifyPluginAsync<Options>>)[name]!
  await app.register(require('fastify-websock') as FastifyPluginAsync)
  await app.register(load('answer'), { model })
  await app.register(load('pages'), { folder: join(EXAMPLE, 'pages') })
  return { logs, ...await listen(app) }
}

const ID = '0123456789abcdef'

void t.test('an answer is written without its reader, and only once', async (t) => {
  const asked: string[] = []
  const { url } = await start(t, async function * (prompt) {
    asked.push(prompt)
    yield 'one '
    yield 'two'
  })
  const ann = await connectAndSend(t, url(`/ws/answers/${ID}`), { event: 'ask', prompt: 'count' })
  const first = await ann.nextJson<{ position: string }>()
  t.match(first, { event: 'text', from: 0, text: 'one ' })
  ann.socket.terminate()
  for (const [since, texts] of [[first.position, ['two']], ['', ['one ', 'two']]] as const) {
    const again = await connect(t, url(`/ws/answers/${ID}?since=${since}`))
    again.send({ event: 'ask', prompt: 'count' })
    for (const text of texts) t.match(await again.nextJson(), { event: 'text', text })
    t.match(await again.nextJson(), { event: 'end', failed: false })
  }
  t.strictSame(asked, ['count'])
})

void t.test('a model that fails ends the answer, and nothing else', async (t) => {
  const { url, logs } = await start(t, async function * () {
    yield 'one'
    throw new Error('no money')
  })
  const ann = await connect(t, url(`/ws/answers/${ID}`))
  t.match(await ann.askJson({ event: 'ask', prompt: 'count' }), { event: 'text', text: 'one' })
  t.match(await ann.nextJson(), { event: 'end', failed: true })
  t.match(logs, [{ err: { message: 'no money' } }])
})

void t.test('the model asks first: the page is reloaded, and another one answers', {
  skip: skipWithout('chromium')
}, async (t) => {
  const server = await start(t, async function * (_prompt, _signal, confirm) {
    yield 'Three files. '
    yield await confirm('Delete them?') ? 'Gone.' : 'Kept.'
  })
  const { page } = await openPage(t, server.http('/answer'))
  await page.fill('#prompt', 'Tidy up!')
  await page.press('#prompt', 'Enter')
  await page.waitForSelector('#asked >> text=Delete them?')
  await page.reload()
  const phone = await page.context().newPage()
  await phone.goto(server.http('/answer'))
  await page.waitForSelector('#asked >> text=Delete them?')
  await phone.click('#confirm >> text=Allow')
  await page.waitForSelector('#state[data-state=closed]')
  t.equal(await page.textContent('#text'), 'Three files. Gone.')
  t.notOk(await page.isVisible('#confirm'))
  t.strictSame(server.logs, [])
})

void t.test('a server that closes does not wait for a decision', async (t) => {
  const { app, url, logs } = await start(t, async function * (_prompt, _signal, confirm) {
    yield String(await confirm('Delete them?'))
  })
  const ann = await connect(t, url(`/ws/answers/${ID}`))
  ann.send({ event: 'ask', prompt: 'Tidy up!' })
  t.match(await ann.nextJson(), { event: 'question', text: 'Delete them?' })
  await app.close()
  t.match(logs, [{ err: { name: 'AbortError' } }])
})

void t.test('the page has the whole text after reloads, cuts and restarts', {
  skip: skipWithout('chromium')
}, async (t) => {
  const faults = new AbortController()
  const written: string[] = []
  const asked: string[] = []
  const server = await start(t, async function * (prompt) {
    asked.push(prompt)
    while (!faults.signal.aborted) {
      written.push(`${written.length} `)
      yield written.at(-1) ?? ''
      await later(20)
    }
  })
  const proxy = await startProxy(t, server.port)
  const url = `http://127.0.0.1:${proxy.port}/answer`
  let { page } = await openPage(t, url)
  await page.fill('#prompt', 'Will it survive?')
  await page.press('#prompt', 'Enter')
  const random = randomFrom(FUZZ_SEED)
  const actions = [
    async () => { await page.reload() },
    async () => { proxy.cut() },
    async () => {
      proxy.disconnect()
      await page.waitForSelector('#state[data-state=waiting]')
      proxy.reconnect()
    },
    async () => {
      const opened: Page = await page.context().newPage()
      await page.close()
      page = opened
      await page.goto(url)
    }
  ]
  for (let fault = 0; fault < 20; fault++) {
    const seen = written.length + random(30)
    if (random(3) > 0) await page.waitForSelector(`#text >> text=/ ${seen} /`)
    await pick(random, actions)()
    // The client tries at once then: its waits become longer with each cut.
    await page.evaluate("dispatchEvent(new Event('online'))")
  }
  faults.abort()
  await page.waitForSelector('#state[data-state=closed]')
  t.equal(await page.textContent('#text'), written.join(''))
  await page.reload()
  await page.waitForSelector('#state[data-state=closed]')
  t.equal(await page.textContent('#text'), written.join(''), 'it is stored')
  t.strictSame(asked, ['Will it survive?'])
})
