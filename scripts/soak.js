// `npm run soak -- --minutes N` drops and stalls clients' connections for N minutes, and checks
// that no message is lost. Then it opens and closes 50,000 connections, and checks for leaks.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { parseArgs } from 'node:util'

const { values } = parseArgs({ options: { minutes: { type: 'string', default: '1' } } })
const seconds = Number(values.minutes) * 60
if (!(seconds > 0)) throw new Error('--minutes must be a number above 0')
const root = join(import.meta.dirname, '..')
const tests = ['test/client/connection/soak.campaign.test.ts', 'test/connection/leaks.long.test.ts']
const { status } = spawnSync(
  join(root, 'node_modules/.bin/tap'), [`--timeout=${seconds + 300}`, '--jobs=1', ...tests],
  { cwd: root, env: { ...process.env, CLIENT_SOAK_SECONDS: `${seconds}` }, stdio: 'inherit' }
)
process.exitCode = status ?? 1
