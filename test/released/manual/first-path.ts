// The pages of the first path build one app, so each scenario uses the whole of it.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createFolder } from '../../helpers/brokers.ts'
import { connect, refused } from '../../helpers/client.ts'
import { SECRET } from '../../helpers/login.ts'
import { until } from '../../helpers/until.ts'
import type { Sandbox, Scenario } from './sandbox.ts'

const APP = 'docs/getting-started/quick-start.md 1'
const SERVER = 'docs/getting-started/quick-start.md 2'
const CLIENT = 'docs/getting-started/quick-start.md 3'
const PAGE = 'docs/getting-started/quick-start.md 4'
const CART = 'docs/guides/handlers.md 1'
const ROOMS = 'docs/guides/hooks-and-origin.md 1'
const TOKEN = 'docs/guides/hooks-and-origin.md 2'
const CHAT = 'docs/guides/hooks-and-origin.md 3'
const LIMITS = 'docs/guides/hooks-and-origin.md 4'
const QUIZ = 'docs/guides/background-jobs.md 1'
const SUPPORT = 'docs/guides/background-jobs.md 2'
const NEWS = 'docs/guides/background-jobs.md 3'
const APP_TEST = 'docs/guides/testing.md 1'
const SHUTDOWN = 'docs/deployment/graceful-shutdown.md 1'

export const FIRST_PATH_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async [APP] (sandbox) {
    await serve(sandbox)
    assert.equal((await refused(sandbox.url('/timer/admin'))).status, 403)
    assert.equal((await refused(sandbox.url('/timer/ann?start=soon'))).status, 400)
  },

  async [CLIENT] (sandbox) {
    await serve(sandbox)
    await sandbox.load(sandbox.pathOf(CLIENT))
    const ticks = () => sandbox.output.map((line) => JSON.parse(line))
    await until(() => ticks().some(({ seconds }) => seconds < 40), 'the stopwatch is reset')
    const [{ name, seconds }] = ticks()
    assert.equal(name, 'ann')
    assert.ok(seconds > 40, `the stopwatch starts at ${seconds}`)
  },

  async [PAGE] (sandbox) {
    const { app } = await serve(sandbox)
    const { body } = await app.inject('/')
    assert.equal(body, `<script type="module">${sandbox.textOf(CLIENT)}</script>`)
  },

  async [CART] (sandbox) {
    await serve(sandbox)
    const cart = await connect(sandbox, sandbox.url('/cart'))
    const addTea = { event: 'add', item: 'tea' }
    assert.deepEqual(await cart.askJson(addTea), { event: 'cart', items: ['tea'] })
    assert.deepEqual(await cart.askJson({ event: 'clear' }), { event: 'cart', items: [] })
    for (let count = 0; count <= 100; count++) cart.send(addTea)
    assert.deepEqual(await cart.closed, { code: 4000, reason: 'the cart is full' })
  },

  async [ROOMS] (sandbox) {
    const { app } = await serve(sandbox)
    const lobby = sandbox.url('/rooms/lobby')
    const token = app.jwt.sign({ sub: 'bob' })
    const bob = await connect(sandbox, lobby, { headers: { authorization: `Bearer ${token}` } })
    assert.deepEqual(await bob.nextJson(), { event: 'welcome' })

    const asAnn = await connect(sandbox, lobby, { protocols: protocolsOf('ann', token) })
    const anonymous = await connect(sandbox, lobby)
    for (const client of [asAnn, anonymous]) assert.equal((await client.closed).code, 4401)
    assert.equal((await refused(lobby, { origin: 'https://example.org' })).status, 403)
  },

  async [TOKEN] (sandbox) {
    const { app } = await serve(sandbox)
    sandbox.process.argv.push('ann')
    await sandbox.load(sandbox.pathOf(TOKEN))
    assert.equal(app.jwt.verify(sandbox.output[0]).sub, 'ann')
  },

  async [CHAT] (sandbox) {
    const { app } = await serve(sandbox)
    sandbox.process.argv.push('ann', app.jwt.sign({ sub: 'ann' }))
    await sandbox.load(sandbox.pathOf(CHAT))
    await until(() => sandbox.output.length >= 2)
    assert.deepEqual(sandbox.output.map((line) => JSON.parse(line)), [
      { event: 'welcome' }, { event: 'said', from: 'ann', text: 'Hello!' }
    ])
  },

  async [LIMITS] (sandbox) {
    await serve(sandbox)
    const large = await connect(sandbox, sandbox.url('/support'))
    large.send('x'.repeat(20_000))
    assert.equal((await large.closed).code, 1009)
    const fast = await connect(sandbox, sandbox.url('/support'))
    for (let count = 0; count < 2000; count++) fast.send('x')
    assert.deepEqual(await fast.closed, { code: 1008, reason: 'rate limit' })
  },

  async [QUIZ] (sandbox) {
    const { app } = await serve(sandbox)
    const quiz = await openQuiz(sandbox, app)
    assert.equal((await quiz.nextJson<any>()).event, 'time')
    assert.equal((await (await connect(sandbox, sandbox.url('/quiz'))).closed).code, 4401)
  },

  async [NEWS] (sandbox) {
    const { app } = await serve(sandbox)
    sandbox.respond = async (url) => new Response((await app.inject(new URL(url).pathname)).body)
    assert.equal(await (await connect(sandbox, sandbox.url('/news'))).next(), 'No news yet')
  },

  async [APP_TEST] (sandbox) {
    buildProject(sandbox)
    await sandbox.load(sandbox.pathOf(APP_TEST))
  },

  async [SHUTDOWN] (sandbox) {
    const { app, folder } = await serve(sandbox)
    const quiz = await openQuiz(sandbox, app)
    const answers = Array.from({ length: 100 }, (_, index) => `answer ${index}`)
    for (const answer of answers) quiz.send({ answer })

    sandbox.process.emit('SIGTERM')

    assert.equal((await quiz.closed).code, 1012)
    await until(() => !app.server.listening)
    const saved = readFileSync(join(folder, 'answers.jsonl'), 'utf8').trimEnd().split('\n')
    assert.deepEqual(saved, answers.map((answer) => JSON.stringify({ user: 'ann', answer })))
  }
}

async function serve (sandbox: Sandbox): Promise<{ app: any, folder: string }> {
  const folder = buildProject(sandbox)
  await sandbox.load(sandbox.pathOf(SERVER))
  return { app: sandbox.apps[0], folder }
}

/** Pastes each block where its page says. Returns the folder of the files that the app opens. */
function buildProject (sandbox: Sandbox): string {
  const folder = createFolder(sandbox)
  writeFileSync(join(folder, 'client.mjs'), sandbox.textOf(CLIENT))
  const routes = [PAGE, CART, ROOMS, QUIZ, SUPPORT, NEWS].map((name) => sandbox.textOf(name))
  sandbox.edit(APP, (source) => [source, ...routes].join('\n')
    .replace('await app.register(websock)', sandbox.textOf(LIMITS))
    .replace(/'(client\.mjs|answers\.jsonl)'/g, (_, name) => JSON.stringify(join(folder, name))))
  sandbox.edit(SERVER, (source) => `${source}\n${sandbox.textOf(SHUTDOWN)}`)
  Object.assign(sandbox.process.env, { JWT_SECRET: SECRET })
  return folder
}

function openQuiz (sandbox: Sandbox, app: any) {
  const protocols = protocolsOf('ann', app.jwt.sign({ sub: 'ann' }))
  return connect(sandbox, sandbox.url('/quiz'), { protocols })
}

function protocolsOf (user: string, token: string): string[] {
  return [`websock-user.${user}`, `websock-token.${token}`]
}
