import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { readPage, ROOT, tableUnder } from '../docs/pages.ts'
import { runNpm } from '../helpers/npm.ts'

// Runs the tests that depend on the internals of zod and valibot with the oldest and the newest
// versions that the manual supports.

const FILES = [
  'docs/validation',
  'limits/libraries',
  'limits/zod',
  'limits/zod-differential',
  'messages/async-schemas',
  'messages/foreign-promises',
  'messages/growth',
  'messages/info-schemas',
  'messages/schema-warnings',
  'messages/standard-schemas',
  'messages/zod-codecs',
  'procedures/async-schemas',
  'procedures/input-values',
  'procedures/output-values',
  'procedures/schema-libraries',
  'procedures/unchanged-values',
  'procedures/zod-as-declared',
  'procedures/zod-compile',
  'procedures/zod-depth',
  'procedures/zod-mini',
  'procedures/zod-recursion'
]
const PRELOADS = ['./test/helpers/transpile.cjs', './test/fixtures/other-versions.cjs']

const supported = tableUnder('Supported libraries', readPage('docs/reference/schemas.md'))

/** Reads a row such as "4.1.5 and later 4.x". */
function rangeOf (library: string): Record<'oldest' | 'newest', string> {
  const [, versions = ''] = supported.find(([name]) => name?.startsWith(library)) ?? []
  const [oldest = '', newest = ''] = versions.split(' and later ')
  return { oldest: `${library}@${oldest}`, newest: `${library}@${newest}` }
}

const SETS = {
  'the oldest supported zod and valibot': [rangeOf('zod').oldest, rangeOf('valibot').oldest],
  'zod 4.6, whose recursive unions must fail closed': ['zod@4.6', rangeOf('valibot').newest],
  'the newest supported zod and valibot': [rangeOf('zod').newest, rangeOf('valibot').newest]
}

for (const [title, packages] of Object.entries(SETS)) {
  void t.test(title, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'fastify-websock-libraries-'))
    t.teardown(() => rmSync(folder, { recursive: true, force: true }))
    writeFileSync(join(folder, 'package.json'), '{ "private": true }')
    runNpm(folder, 'install', '--no-audit', '--no-fund', '--save-exact', ...packages)
    t.comment(JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')).dependencies)

    // tap's default of 30 s for a file is too short on a busy machine.
    const env = { PATH: process.env.PATH, LIBRARIES_FOLDER: folder, TAP_TIMEOUT: '120' }
    const run = (...args: string[]) => spawnSync(
      process.execPath,
      [...PRELOADS.map((file) => `--require=${file}`), ...args],
      { cwd: ROOT, encoding: 'utf8', env, timeout: 120_000 }
    )
    t.match(run('--print', "require.resolve('zod')").stdout, /fastify-websock-libraries-/)
    for (const file of FILES) {
      const { status, stdout, stderr } = run(`test/${file}.test.ts`)
      t.equal(status, 0, file, { failures: stdout.match(/^ *not ok .*/gm), stderr })
    }
  })
}
