// Checks the types of the source and the tests, of the examples, and of each example's web app.
// It needs `dist`. The optional argument is the folder of another `typescript` package.
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'

const ROOT = join(import.meta.dirname, '..')

const [, , typescript = join(ROOT, 'node_modules/typescript')] = process.argv
const webApps = readdirSync(join(ROOT, 'example'))
  .map((name) => `example/${name}/web`)
  .filter((folder) => existsSync(join(ROOT, folder, 'tsconfig.json')))
for (const project of ['.', 'example', ...webApps]) {
  const args = [join(typescript, 'bin/tsc'), '--project', project, '--noEmit']
  const { status } = spawnSync(process.execPath, args, { cwd: ROOT, stdio: 'inherit' })
  if (status !== 0) process.exitCode = 1
}
