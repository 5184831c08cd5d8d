// Installs the drivers in an empty project, and runs `writeOnce` with the options of the recipe.
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import t, { type Test } from 'tap'
import { createFolder } from '../../helpers/brokers.ts'
import { createDatabase, startPgBouncer, startPostgres } from '../../helpers/brokers/postgres.ts'
import { checkDriver } from '../../helpers/brokers/write-once.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { findCodeBlock, readPage, RECIPES, tableUnder } from '../../helpers/manual/pages.ts'
import { pin, runNpm } from '../../helpers/npm.ts'
import { pack } from '../../helpers/pack.ts'

const require = createRequire(import.meta.url)
const PAGE = `${RECIPES}/orms.md`
const PACKAGES = [
  'drizzle-orm@0.45.4', 'postgres@4.4.0', '@prisma/orm-postgres@8.0.1',
  'prisma@7.10.1', '@prisma/client@7.10.1', '@prisma/adapter-pg@7.10.1',
  ...['kysely', 'pg', 'fastify', '@types/pg', '@types/node'].map(pin)
]

// It installs from the npm registry.
t.setTimeout(900_000)

void t.test('writeOnce', {
  skip: skipWithout('postgres') || skipWithout('pgbouncer'), timeout: 900_000
}, async (t) => {
  const project = await createProject(t)
  const drivers = tableUnder('`writeOnce`', readPage(PAGE)).map((row) => writeDriver(project, row))
  t.strictSame(drivers.map(({ name }) => name),
    ['Kysely', 'Drizzle', 'Prisma 8', 'Prisma 7', 'postgres.js'])

  await t.test('the options compile', async (t) => {
    const { stdout, status } = spawnSync(process.execPath, [
      require.resolve('typescript/bin/tsc'), '--strict', '--noEmit', '--skipLibCheck',
      '--module', 'nodenext', '--types', 'node', '--rewriteRelativeImportExtensions',
      ...drivers.map(({ file }) => file)
    ], { cwd: project, encoding: 'utf8' })
    t.strictSame({ stdout, status }, { stdout: '', status: 0 })
  })

  const postgres = await startPostgres(t)
  const ports = {
    directly: postgres.port,
    'through PgBouncer': (await startPgBouncer(t, postgres, 'transaction')).options.port
  }
  for (const { name, file } of drivers) {
    for (const [way, port] of Object.entries(ports)) {
      await t.test(`works with ${name}, ${way}`, async (t) => {
        const pool = await createDatabase(t, postgres)
        const driver = load(file, `postgres://test@127.0.0.1:${port}/${pool.options.database}`)
        t.teardown(() => driver.close())
        await checkDriver(t, pool, { ...driver.options, insertNote: driver.insertNote })
      })
    }
  }
})

async function createProject (t: Test): Promise<string> {
  const folder = createFolder(t)
  const { tarball } = await pack(folder)
  const project = join(folder, 'project')
  mkdirSync(project)
  const options = ['--prefix', project, '--no-audit', '--no-fund', '--loglevel=error']
  runNpm(project, 'install', ...options, '--ignore-scripts', tarball, ...PACKAGES)
  runNpm(project, 'pkg', 'set', 'type=module')
  cpSync(join(import.meta.dirname, 'drivers'), project, { recursive: true })
  cpSync(join(project, 'pool.txt'), join(project, 'pool.ts'))
  writeFileSync(join(project, 'transact.ts'), findCodeBlock(PAGE, 'function transact'))

  // Prisma would download its engine for migrations, which generating a client does not run.
  const env = { ...process.env, CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: '/bin/false' }
  const generated = spawnSync('node_modules/.bin/prisma', ['generate'], { cwd: project, env })
  if (generated.status !== 0) throw new Error(`prisma generate has failed: ${generated.stderr}`)
  return project
}

/** Completes the file of a driver with its row of the table. */
function writeDriver (project: string, [name = '', ...cells]: string[]) {
  const [type, transaction, query] = cells.map((cell) => /`(.+)`/.exec(cell)?.[1])
  const path = join(project, `with-${name.toLowerCase().replace(/\W/, '-')}`)
  writeFileSync(`${path}.ts`, `${readFileSync(`${path}.txt`, 'utf8')}
    import type { Call } from 'fastify-websock'
    import type { WriteOnceOptions } from 'fastify-websock/postgres'

    type Db = ${type}
    export const options: Pick<WriteOnceOptions<Call, Db>, 'transaction' | 'query'> = {
      transaction: (work) => ${transaction},
      query: (tx, ...statement) => ${query}
    }`)
  return { name, file: `${path}.ts` }
}

let bundles = 0

/** Returns a new instance of a driver's module, which connects to the URL. */
function load (file: string, url: string): any {
  const outfile = `${file}.${++bundles}.mjs`
  buildSync({
    entryPoints: [file],
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    define: { 'process.env.DATABASE_URL': JSON.stringify(url) },
    outfile
  })
  return require(outfile)
}
