import { spawn } from 'node:child_process'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { startProgram } from '../helpers/example.ts'
import { lockedVersionOf, runNpm } from '../helpers/npm.ts'
import { pack } from '../helpers/pack.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import { watchOutput } from './output.ts'
import { namedBlocksOf, readPage } from './pages.ts'

const README = readPage('README.md')
const TSX_VERSION = '4.23.16'
/** What `npx tsx` runs, in one process that a test can kill. Node 20 needs the flag. */
const TSX = ['--import', 'tsx', ...'WebSocket' in globalThis ? [] : ['--experimental-websocket']]

// This test installs from the npm registry, so that a package missing from the command fails it.
void t.test('the example runs in an empty folder after the install command', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'websock-readme-'))
  t.teardown(() => rm(dir, { recursive: true, force: true }))
  const { tarball } = await pack(dir)
  const project = join(dir, 'project')
  await mkdir(project)

  const [, packages = ''] = /^npm install (.+)$/m.exec(README) ?? []
  const names = packages.split(' ').map((name) => name.endsWith('.tgz') ? tarball : pin(name))
  // Without --prefix, npm would use a package.json that happens to be in a parent folder.
  runNpm(project, 'install', '--prefix', project, '--no-audit', '--no-fund', ...names)

  const save = async (name: string, port: number): Promise<void> => {
    const { text = '' } = namedBlocksOf(README).find((block) => block.name === name) ?? {}
    await writeFile(join(project, name), text.replace('3001', String(port)))
  }
  await save('server.mts', 0)
  const server = await startProgram(t, ['node', ...TSX, 'server.mts'], project)
  await save('client.mts', server.port)
  const client = spawn('node', [...TSX, 'client.mts'], {
    cwd: project, env: { PATH: process.env['PATH'] }, stdio: ['ignore', 'pipe', 'inherit']
  })
  t.teardown(() => client.kill('SIGKILL'))

  const prints = watchOutput(client.stdout)
  t.match(await prints('shares'), /\b3\b/)
  t.match(await prints('ACME'), /100\./)
})

/** Only the campaigns install the newest versions, as a reader does. */
function pin (name: string): string {
  if (CAMPAIGN) return name
  return `${name}@${name === 'tsx' ? TSX_VERSION : lockedVersionOf(name)}`
}
