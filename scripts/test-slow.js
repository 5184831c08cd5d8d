// Runs a suite that `npm test` leaves out: `node scripts/test-slow.js long` or `campaigns`.
// Further arguments are passed to tap.
import { spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const ROOT = join(import.meta.dirname, '..')
/** Ends a file that hangs. The slowest ones take minutes on a busy machine. */
const TIMEOUT_SECONDS = 480
/**
 * A suite has the files with one of its `names`, and those that import its `flag` from
 * test/helpers/scale.ts. Most long tests wait for timeouts, so more of them run at a time.
 */
const SUITES = {
  long: { names: /\.long\.test\.ts$/, flag: 'LONG', jobs: 4 },
  campaigns: { names: /\.campaign\.test\.ts$/, flag: 'CAMPAIGN', jobs: 3 }
}

const [, , name, ...tapArgs] = process.argv
if (!Object.hasOwn(SUITES, name)) throw new Error('Name a suite: long or campaigns')
const suite = SUITES[name]
const env = { ...process.env, TEST_SCALE: name }
if (name === 'campaigns') {
  env.FUZZ_SEED ??= String(randomInt(2 ** 24))
  console.log(`# To repeat this run: FUZZ_SEED=${env.FUZZ_SEED} npm run test:campaigns`)
}
const limits = [`--jobs=${suite.jobs}`, `--timeout=${TIMEOUT_SECONDS}`]
const args = [...limits, ...tapArgs, ...findFiles(suite)]
const tap = join(ROOT, 'node_modules/.bin/tap')
process.exitCode = spawnSync(tap, args, { cwd: ROOT, env, stdio: 'inherit' }).status ?? 1

function findFiles ({ names, flag }) {
  const flagImport = new RegExp(`^import \\{.*\\b${flag}\\b.*/scale\\.ts'$`, 'm')
  return readdirSync(join(ROOT, 'test'), { recursive: true })
    .map((file) => `test/${file}`)
    .filter((file) => file.endsWith('.test.ts') && !file.includes('/node_modules/'))
    .filter((file) => names.test(file) || flagImport.test(readFileSync(join(ROOT, file), 'utf8')))
}
