import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import { pin, runNpm } from '../../helpers/npm.ts'
import { pack } from '../../helpers/pack.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'

/**
 * Runs the first install commands of a page in an empty folder below another project. They use the
 * npm registry, so that a package missing from a command fails the test.
 */
export async function createProject (t: Test, page: string) {
  const dir = await mkdtemp(join(tmpdir(), 'websock-manual-'))
  t.teardown(() => rm(dir, { recursive: true, force: true }))
  const { tarball } = await pack(dir)
  const project = join(dir, 'project')
  await mkdir(project)
  await writeFile(join(dir, 'package.json'), '{}')

  /** Runs a printed `npm install`. Only the campaigns get the newest versions, as a reader does. */
  function install (command: string): void {
    const args = command.split(' ').slice(2).map((argument) => {
      if (argument.endsWith('.tgz')) return tarball
      return CAMPAIGN || argument.startsWith('--') ? argument : pin(argument)
    })
    runNpm(project, 'install', '--no-audit', '--no-fund', ...args)
  }

  runNpm(project, 'init', '-y')
  install(/^npm init -y\n(npm install .+)$/m.exec(page)![1]!)
  t.equal(existsSync(join(dir, 'node_modules')), false, 'the other project is unchanged')
  return { project, install }
}
