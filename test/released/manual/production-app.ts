// The guides show the files of the production app, and the tutorial runs it.
import assert from 'node:assert/strict'
import { appendFileSync, cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import type { Pool } from 'pg'
import { tableUnder } from '../../helpers/manual/pages.ts'
import { until } from '../../helpers/until.ts'
import { PRODUCTION_APP, RECIPES } from './programs.ts'
import type { Sandbox, Scenario } from './sandbox.ts'

const PROJECT = `${PRODUCTION_APP}/..`
const TUTORIAL = 'docs/getting-started/tutorial.md'
const SERVER = `${PRODUCTION_APP}/server.ts`
const TERMINAL = `${PRODUCTION_APP}/terminal.ts`
const TEST = `${PRODUCTION_APP}/app.test.ts`

/** The app's three programs, which import its other files, and the blocks that call the app. */
export const PRODUCTION_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async [SERVER] (sandbox) {
    await prepareDatabase(sandbox)
    async function stopServer (): Promise<void> {
      await until(() => sandbox.apps[0]?.server.listening === true)
      const app = sandbox.apps[0]!
      assert.equal((await app.inject('/ready')).statusCode, 200)
      sandbox.process.emit('SIGTERM')
      assert.equal((await app.inject('/ready')).statusCode, 503)
    }
    await Promise.all([sandbox.load(sandbox.pathOf(SERVER)), stopServer()])
    assert.equal(sandbox.process.exitCode, 0)
  },

  async [TERMINAL] (sandbox) {
    await serveProductionApp(sandbox)
    const stdin = new PassThrough()
    Object.assign(sandbox.process, { stdin, argv: ['node', 'terminal.ts', 'ann'] })
    const untilPrinted = (line: string) => until(() => sandbox.output.at(-1) === line, line)
    async function enterCommands (): Promise<void> {
      await untilPrinted('List 1 (live): ')
      stdin.write('add Tea\n')
      await untilPrinted('List 1 (live): 1. Tea')
      stdin.write('edit 1 Green tea\n')
      await untilPrinted('List 1 (live): 1. Green tea')
      stdin.write('delete 1\n')
      await untilPrinted('List 1 (live): ')
      stdin.write('remove ann\n')
      await untilPrinted('Rejected: The owner cannot be removed')
      stdin.end()
    }
    await Promise.all([sandbox.load(sandbox.pathOf(TERMINAL)), enterCommands()])
  },

  [TEST]: (sandbox) => runTest(sandbox, join(sandbox.manual.root, PROJECT)),

  async 'docs/getting-started/tutorial.md 3' (sandbox) {
    const { api, db } = await serveProductionApp(sandbox)
    await api.lists.create({ name: 'Groceries' })
    await sandbox.load(sandbox.pathOf('docs/getting-started/tutorial.md 3'))
    assert.deepEqual(await readItems(db), ['Tea'])
  },

  async 'docs/guides/procedures.md 3' (sandbox) {
    await serveProductionApp(sandbox)
    const { lists } = await sandbox.loadVariables('docs/guides/procedures.md 3', 'lists')
    assert.deepEqual(lists, [{ id: 1, name: 'Groceries' }])
  },

  async 'docs/guides/reliable-writes.md 1' (sandbox) {
    const { api, db } = await serveProductionApp(sandbox)
    const listId = await api.lists.create({ name: 'Groceries' })
    await db.query('ALTER TABLE items ALTER id RESTART WITH 7')
    await api.items.add({ listId, text: 'Tea' })
    await sandbox.load(sandbox.pathOf('docs/guides/reliable-writes.md 1'))
    assert.deepEqual(await readItems(db), ['Green tea'])
  },

  async 'docs/guides/reliable-writes.md 4' (sandbox) {
    const { api, db } = await serveProductionApp(sandbox)
    const listId = await api.lists.create({ name: 'Groceries' })
    const { addItem } = await sandbox.loadVariables('docs/guides/reliable-writes.md 4', 'addItem')
    await Promise.all([addItem(listId, 'Tea'), addItem(listId, 'Tea')])
    assert.deepEqual(await readItems(db), ['Tea'], 'an unconfirmed item keeps its ref')
    await addItem(listId, 'Tea')
    assert.deepEqual(await readItems(db), ['Tea', 'Tea'])
  },

  async 'example/recipes/ordered-writes.md 1' (sandbox) {
    const { api, db } = await serveProductionApp(sandbox)
    const listId = await api.lists.create({ name: 'Groceries' })
    const name = 'example/recipes/ordered-writes.md 1'
    const { addItem } = await sandbox.loadVariables(name, 'addItem')
    assert.deepEqual(await Promise.all([addItem(listId, 'Tea'), addItem(listId, 'Cake')]), [1, 2])
    assert.deepEqual(await readItems(db), ['Tea', 'Cake'])
  }
}

/** Each edits a copy of the app as the tutorial does under this heading, and runs its test. */
export const VARIANT_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'With TypeBox' (sandbox) {
    const { root, diffs } = sandbox.manual
    const project = await copyWithDiff(sandbox, 'With TypeBox')
    const tutorial = readFileSync(join(root, TUTORIAL), 'utf8')
    await diffs.applyTable(project, tableUnder('With TypeBox', tutorial))
    await runTest(sandbox, project)
  },

  async 'With jose' (sandbox) {
    await runTest(sandbox, await copyWithDiff(sandbox, 'With jose'))
  },

  async 'With Redis' (sandbox) {
    const { root, diffs } = sandbox.manual
    const project = await copyWithDiff(sandbox, 'With Redis')
    cpSync(join(root, RECIPES, 'outbox.ts'), join(project, 'src/outbox.ts'))
    const [createTable] = /CREATE TABLE[^']+/.exec(diffs.blockUnder('With Redis', 'sh'))!
    appendFileSync(join(project, 'schema.sql'), createTable)
    Object.assign(sandbox.process.env, { REDIS_URL: 'redis://localhost:6379' })
    await runTest(sandbox, project)
  }
}

/** Returns the folder of the copy. */
async function copyWithDiff ({ manual: { root, diffs } }: Sandbox, heading: string) {
  const project = join(root, heading)
  cpSync(join(root, PROJECT), project, { recursive: true })
  await diffs.applyDiff(project, diffs.blockUnder(heading, 'diff'))
  return project
}

async function runTest (sandbox: Sandbox, project: string): Promise<void> {
  await prepareDatabase(sandbox, project)
  await sandbox.load(join(project, 'src/app.test.ts'))
}

/** Starts the app, and gives the sandbox a real `api` and `getToken` for the user ann. */
async function serveProductionApp (sandbox: Sandbox): Promise<{ api: any, db: Pool }> {
  const db = await prepareDatabase(sandbox)
  const { setUp } = await sandbox.load(sandbox.pathOf(`${PRODUCTION_APP}/app.ts`))
  const { openClient } = await sandbox.load(sandbox.pathOf(`${PRODUCTION_APP}/client.ts`))
  const app: any = sandbox.createFastify()
  await setUp(app)
  await app.listen()
  await app.websock.engineReady()

  const getToken = async () => app.jwt.sign({ sub: 'ann' }, { expiresIn: '1h' })
  const { api } = openClient('ws://localhost/ws', { user: 'ann', getToken })
  Object.assign(sandbox.declared, { api, getToken })
  return { api, db }
}

/** Creates the tables and sets the environment, as the tutorial does. */
async function prepareDatabase (
  sandbox: Sandbox, project = join(sandbox.manual.root, PROJECT)
): Promise<Pool> {
  const db = await sandbox.createDatabase()
  await db.query(readFileSync(join(project, 'schema.sql'), 'utf8'))
  const { user, host, port, database } = db.options
  Object.assign(sandbox.process.env, {
    DATABASE_URL: `postgres://${user}@${host}:${port}/${database}`,
    JWT_SECRET: 'a secret of more than 32 characters'
  })
  return db
}

async function readItems (db: Pool): Promise<string[]> {
  const { rows } = await db.query('SELECT text FROM items ORDER BY id')
  return rows.map(({ text }) => text)
}
