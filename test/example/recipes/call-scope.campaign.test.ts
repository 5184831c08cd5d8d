// Runs the page's code in an empty project, with the app in call-scope/. The app's files do not end
// in .ts, because MikroORM is installed only in that project.
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { createFolder } from '../../helpers/brokers.ts'
import { startPostgres } from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { sendJson } from '../../helpers/client.ts'
import { apiOf, openClient } from '../../helpers/client/open-client.ts'
import { startProgram } from '../../helpers/example.ts'
import { namedBlocksOf, RECIPES } from '../../helpers/manual/pages.ts'
import { pin, runNpm } from '../../helpers/npm.ts'
import { pack } from '../../helpers/pack.ts'
import { errorOf } from '../../helpers/until.ts'

const require = createRequire(import.meta.url)
const MIKRO_ORM_VERSIONS = ['6.6.17', '7.2.16']

// Each test installs from the npm registry.
t.setTimeout(600_000)

for (const version of MIKRO_ORM_VERSIONS) {
  void t.test(`MikroORM ${version}`, { skip: skipWithout('postgres') }, async (t) => {
    const project = await createProject(t, version)

    await t.test('the copied files compile', async (t) => {
      const { stdout, status } = spawnSync(process.execPath, [
        require.resolve('typescript/bin/tsc'), '--strict', '--noEmit', '--skipLibCheck',
        '--module', 'nodenext', '--types', 'node', '--rewriteRelativeImportExtensions', 'server.ts'
      ], { cwd: project, encoding: 'utf8' })
      t.strictSame({ stdout, status }, { stdout: '', status: 0 })
    })

    await t.test('with the recipe, each call reads current rows', async (t) => {
      const { api, server, readBalance } = await connectThenChangeAccount(t, project)
      await api.deposit()
      t.equal(await readBalance(), 151)
      t.hasStrict(await errorOf(api.audit()), { statusCode: 403 })

      t.hasStrict(await errorOf(api.failBeforeFlush()), { statusCode: 409 })
      await api.deposit()
      t.equal(await readBalance(), 152, 'no call flushes the changes of a failed one')

      await Promise.all(Array.from({ length: 20 }, () => api.depositWithLock()))
      t.equal(await readBalance(), 172, 'parallel transactions lose no update')

      t.strictSame(await Promise.all([api.context('a'), api.context('b')]), [
        { user: 'ann', project: 'a', tenant: { id: 7 } },
        { user: 'ann', project: 'b', tenant: { id: 7 } }
      ])
      const outside = await fetch(server.http('/outside'))
      t.match(await outside.json(), { inJob: 1, withoutStore: /allowGlobalContext/ })
    })

    await t.test('with the usual hook, an update is lost and a revoked role works', async (t) => {
      copyFileSync(join(import.meta.dirname, 'call-scope/usual-orm.txt'), join(project, 'orm.ts'))
      const { api, readBalance } = await connectThenChangeAccount(t, project)
      await api.deposit()
      t.equal(await readBalance(), 101)
      t.equal(await api.audit(), 'allowed')
    })
  })
}

/** Installs the packed package, and takes the recipe and its page's files from there. */
async function createProject (t: Test, version: string): Promise<string> {
  const folder = createFolder(t)
  const { tarball } = await pack(folder)
  const project = join(folder, 'project')
  mkdirSync(project)

  const pinned = ['fastify', '@fastify/request-context', '@types/node'].map(pin)
  const orm = [`@mikro-orm/core@${version}`, `@mikro-orm/postgresql@${version}`]
  const options = ['--prefix', project, '--no-audit', '--no-fund', '--loglevel=error']
  runNpm(project, 'install', ...options, tarball, ...pinned, ...orm)
  runNpm(project, 'pkg', 'set', 'type=module')

  const recipe = join(project, 'node_modules/fastify-websock', RECIPES, 'call-scope')
  copyFileSync(`${recipe}.ts`, join(project, 'call-scope.ts'))
  for (const { name, text } of namedBlocksOf(readFileSync(`${recipe}.md`, 'utf8'))) {
    writeFileSync(join(project, name), text)
  }
  for (const name of ['server', 'mikro-orm.config']) {
    copyFileSync(join(import.meta.dirname, `call-scope/${name}.txt`), join(project, `${name}.ts`))
  }
  return project
}

/** An admin with a balance of 100 makes a call. Then others deposit 50, and revoke the role. */
async function connectThenChangeAccount (t: Test, project: string) {
  const postgres = await startPostgres(t)
  await postgres.query('CREATE TABLE account (id int PRIMARY KEY, balance int, is_admin boolean)')
  await postgres.query('INSERT INTO account VALUES (1, 100, true)')
  const readBalance = async () => (await postgres.query('SELECT balance FROM account'))[0].balance
  const command = ['node', 'server.ts']
  const server = await startProgram(t, command, project, { POSTGRES_URL: postgres.url })

  const api = apiOf(openClient(t, server.ws('/ws')))
  t.equal(await api.audit(), 'allowed')
  await sendJson(server.http('/deposit'), 'POST', { amount: 50 })
  await postgres.query('UPDATE account SET is_admin = false')
  t.equal(await readBalance(), 150)
  return { api, server, readBalance }
}
