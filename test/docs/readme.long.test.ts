import { spawn } from 'node:child_process'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import Fastify from 'fastify'
import t from 'tap'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { refused } from '../helpers/client.ts'
import { startProgram } from '../helpers/example.ts'
import { lockedVersionOf, runNpm } from '../helpers/npm.ts'
import { pack } from '../helpers/pack.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import { watchOutput } from './output.ts'
import { namedBlocksOf, readPage } from './pages.ts'

const README = readPage('README.md')
const QUICK_START = readPage('docs/getting-started/quick-start.md')
const CLIENT_FILE = 'fastify-websock/dist/client/index.mjs'
const TSX_VERSION = '4.23.16'
/** What `npx tsx` runs, in one process that a test can kill. Node 20 needs the flag. */
const TSX = ['--import', 'tsx', ...'WebSocket' in globalThis ? [] : ['--experimental-websocket']]

// This test installs from the npm registry, so that a package missing from the command fails it.
void t.test('the examples run in an empty folder after the install command', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'websock-readme-'))
  t.teardown(() => rm(dir, { recursive: true, force: true }))
  const { tarball } = await pack(dir)
  const project = join(dir, 'project')
  await mkdir(project)

  const [command = '', packages = ''] = /^npm install (.+)$/m.exec(README) ?? []
  t.ok(QUICK_START.includes(`${command}\n`), 'the quick start has the same command')
  const names = packages.split(' ').map((name) => name.endsWith('.tgz') ? tarball : pin(name))
  // Without --prefix, npm would use a package.json that happens to be in a parent folder.
  runNpm(project, 'install', '--prefix', project, '--no-audit', '--no-fund', ...names)

  /** Runs a server and its client, and returns a function that waits for the client's output. */
  async function run (serverCode: string, clientCode: string) {
    await writeFile(join(project, 'server.mts'), serverCode.replace('3001', '0'))
    const { port } = await startProgram(t, ['node', ...TSX, 'server.mts'], project)
    await writeFile(join(project, 'client.mts'), clientCode.replace('3001', String(port)))
    const client = spawn('node', [...TSX, 'client.mts'], {
      cwd: project, env: { PATH: process.env['PATH'] }, stdio: ['ignore', 'pipe', 'inherit']
    })
    t.teardown(() => client.kill('SIGKILL'))
    return { port, prints: watchOutput(client.stdout) }
  }

  const greeting = await run(blockOf(README, 'server.mts'), blockOf(README, 'client.mts'))
  t.equal(await greeting.prints('Ann'), 'Hello, Ann!')

  const timer = await run(blockOf(QUICK_START, 'server.mts'), blockOf(QUICK_START, 'client.mts'))
  const nextMs = async () => Number(/ms: (\d+)/.exec(await timer.prints("name: 'ann'"))?.[1])
  let [earlier, later] = [0, await nextMs()]
  while (later > earlier && later < 60_000) [earlier, later] = [later, await nextMs()]
  t.ok(later <= earlier, 'the reset restarts the time')
  t.equal((await refused(`ws://127.0.0.1:${timer.port}/timer/admin`)).status, 403)

  await t.test('the page shows the time', { skip: skipWithout('chromium') }, async (t) => {
    const html = blockOf(QUICK_START, 'index.html')
      .replace('localhost:3001', `127.0.0.1:${timer.port}`)
      .replace('fastify-websock/client', './client.mjs')
    const client = await readFile(join(project, 'node_modules', CLIENT_FILE))
    const site = Fastify({ forceCloseConnections: true })
    t.teardown(() => site.close())
    site.get('/', (_request, reply) => reply.type('text/html').send(html))
    site.get('/client.mjs', (_request, reply) => reply.type('text/javascript').send(client))

    const { page } = await openPage(t, await site.listen({ host: '127.0.0.1', port: 0 }))
    t.match(await page.getByText(/\d+ ms/).textContent(), /^\d+ ms$/)
  })

  const [, route = ''] = /```ts timer\n([^]*?)```/.exec(README) ?? []
  const server = readPage('test/docs/fragments/timer.txt').replace('// FRAGMENT', route)
  const counter = await run(server, `
    import { connect } from 'fastify-websock/client'
    const client = connect('ws://127.0.0.1:3001/timer/ann?start=40')
    client.on('time', ({ text }) => {
      console.log(text)
      client.send({ event: 'reset' })
    })`)
  t.match(await counter.prints('ann'), 'ann: 40 s')
  t.match(await counter.prints(' 0 s'), 'ann: 0 s')
})

function blockOf (page: string, name: string): string {
  return namedBlocksOf(page).find((block) => block.name === name)?.text ?? ''
}

/** Only the campaigns install the newest versions, as a reader does. */
function pin (name: string): string {
  if (CAMPAIGN) return name
  return `${name}@${name === 'tsx' ? TSX_VERSION : lockedVersionOf(name)}`
}
