// Runs the compatibility tests, which test/released/README.md describes: `npm run test:released`.
// Its arguments are passed to tap.
import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'

const ROOT = join(import.meta.dirname, '..')

const files = readdirSync(join(ROOT, 'test/released'))
  .filter((name) => name.endsWith('.test.ts') && !name.endsWith('.campaign.test.ts'))
  .map((name) => `test/released/${name}`)
const args = ['--jobs=3', ...process.argv.slice(2), ...files]
const tap = join(ROOT, 'node_modules/.bin/tap')
process.exitCode = spawnSync(tap, args, { cwd: ROOT, stdio: 'inherit' }).status ?? 1
