import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import Fastify from 'fastify'
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { refused } from '../../helpers/client.ts'
import { startProgram } from '../../helpers/example.ts'
import { namedBlocksOf, readPage } from '../../helpers/manual/pages.ts'
import { pin, runNpm } from '../../helpers/npm.ts'
import { watchOutput } from '../../helpers/output.ts'
import { pack } from '../../helpers/pack.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'

const README = readPage('README.md')
const QUICK_START = readPage('docs/getting-started/quick-start.md')
const CLIENT_FILE = 'fastify-websock/dist/client/index.mjs'

/**
 * Runs the install commands of a page in an empty folder below another project. They use the npm
 * registry, so that a package missing from a command fails the test.
 */
async function createProject (t: Test, page: string) {
  const dir = await mkdtemp(join(tmpdir(), 'websock-readme-'))
  t.teardown(() => rm(dir, { recursive: true, force: true }))
  const { tarball } = await pack(dir)
  const project = join(dir, 'project')
  await mkdir(project)
  await writeFile(join(dir, 'package.json'), '{}')

  const [, packages] = /^npm init -y\nnpm install (.+)$/m.exec(page)!
  // Only the campaigns install the newest versions, as a reader does.
  const names = packages!.split(' ')
    .map((name) => name.endsWith('.tgz') ? tarball : CAMPAIGN ? name : pin(name))
  runNpm(project, 'init', '-y')
  runNpm(project, 'install', '--no-audit', '--no-fund', ...names)
  t.equal(existsSync(join(dir, 'node_modules')), false, 'the other project is unchanged')

  /** Starts a server, and returns its port. */
  async function serve (code: string): Promise<number> {
    await writeFile(join(project, 'server.mts'), code.replace('3001', '0'))
    return (await startProgram(t, ['node', 'server.mts'], project)).port
  }

  /** Runs a client of the page, and returns a function that waits for its output. */
  async function runClient (name: string, port: number) {
    await writeFile(join(project, name), blockOf(page, name).replace('3001', String(port)))
    const client = spawn('node', [name], {
      cwd: project, env: { PATH: process.env['PATH'] }, stdio: ['ignore', 'pipe', 'inherit']
    })
    t.teardown(() => client.kill('SIGKILL'))
    return watchOutput(client.stdout)
  }

  return { project, serve, runClient }
}

void t.test("the README's examples run in an empty folder", async (t) => {
  const { project, serve, runClient } = await createProject(t, README)

  // readme.test.ts compares the whole output, on a frozen clock.
  const server = blockOf(README, 'server.mts')
  const stopwatch = await runClient('client.mjs', await serve(server))
  t.match(await stopwatch('ann'), /^\{"name":"ann","seconds":\d+\}$/)

  await writeFile(join(project, 'greet.mts'), blockOf(README, 'greet.mts'))
  const [, importLine = '', mount = ''] =
    /add `(.+?)` at the top, and add `(.+?)` before `listen`/.exec(README) ?? []
  const withGreet = server.replace('await app.listen', `${mount}\n$&`)
  const greetPort = await serve(`${importLine}\n${withGreet}`)
  const greeting = await runClient('call.mts', greetPort)
  t.equal(await greeting('Ann'), 'Hello, Ann!')
})

void t.test("the quick start's examples run in an empty folder", async (t) => {
  const { project, serve, runClient } = await createProject(t, QUICK_START)

  const port = await serve(blockOf(QUICK_START, 'server.mts'))
  const plain = await runClient('plain.mjs', port)
  const prints = await runClient('client.mts', port)
  t.match(await plain('ann'), /^\{ event: 'time', name: 'ann', ms: \d+ \}$/)
  const nextMs = async () => Number(/ms: (\d+)/.exec(await prints("name: 'ann'"))?.[1])
  let [earlier, later] = [0, await nextMs()]
  while (later > earlier && later < 60_000) [earlier, later] = [later, await nextMs()]
  t.ok(later <= earlier, 'the reset restarts the time')
  t.equal((await refused(`ws://127.0.0.1:${port}/timer/admin`)).status, 403)

  await t.test('the page shows the time', { skip: skipWithout('chromium') }, async (t) => {
    const html = blockOf(QUICK_START, 'index.html')
      .replace('localhost:3001', `127.0.0.1:${port}`)
      .replace('fastify-websock/client', './client.mjs')
    const client = await readFile(join(project, 'node_modules', CLIENT_FILE))
    const site = Fastify({ forceCloseConnections: true })
    t.teardown(() => site.close())
    site.get('/', (_request, reply) => reply.type('text/html').send(html))
    site.get('/client.mjs', (_request, reply) => reply.type('text/javascript').send(client))

    const { page } = await openPage(t, await site.listen({ host: '127.0.0.1', port: 0 }))
    t.match(await page.getByText(/\d+ ms/).textContent(), /^\d+ ms$/)
  })
})

function blockOf (page: string, name: string): string {
  return namedBlocksOf(page).find((block) => block.name === name)?.text ?? ''
}
