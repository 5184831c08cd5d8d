import { execFile, spawn, spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { createFolder, startRedis } from '../../helpers/brokers.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { connect, sendJson } from '../../helpers/client.ts'
import { startProgram } from '../../helpers/example.ts'
import { namedBlocksOf, readPage, RECIPES, ROOT } from '../../helpers/manual/pages.ts'
import { pin, runNpm } from '../../helpers/npm.ts'
import { pack } from '../../helpers/pack.ts'
import { untilAnswered } from '../../helpers/until.ts'

/** Without tap's variables, which would instrument a child process. */
const env = { PATH: process.env['PATH'] }

// Each test installs from the npm registry.
t.setTimeout(600_000)

/** Follows a recipe's page in an empty folder: installs its packages, and saves its files. */
async function createProject (t: Test, recipe: string): Promise<string> {
  const page = readPage(`${RECIPES}/${recipe}.md`)
  const folder = createFolder(t)
  const { tarball } = await pack(folder)
  const project = join(folder, 'project')
  mkdirSync(project)

  const packages = [...page.matchAll(/^npm install (.+)$/gm)]
    .flatMap(([, names = '']) => names.split(' '))
    .map((name) => name.endsWith('.tgz') ? tarball : pin(name))
  // Shallow, so that the recipe cannot import a package that is only an indirect dependency.
  const options = ['--install-strategy=shallow', '--no-audit', '--no-fund', '--loglevel=error']
  runNpm(project, 'install', '--prefix', project, ...options, ...packages)
  runNpm(project, 'pkg', 'set', 'type=module')

  for (const [, name = ''] of page.matchAll(/^The code is in \[(.+)\]/gm)) {
    copyFileSync(join(ROOT, RECIPES, name), join(project, name))
  }
  for (const { name, text } of namedBlocksOf(page)) {
    writeFileSync(join(project, name), text.replace('port: 3000', 'port: 0'))
  }
  return project
}

void t.test('the game room, its client and its test run in an empty project', async (t) => {
  const project = await createProject(t, 'game-room')
  const server = await startProgram(t, ['node', 'server.ts'], project)
  const response = await sendJson(server.http('/games'), 'POST', { x: 'ann', o: 'bob' })
  const { id } = await response.json() as { id: string }
  const play = (gameId: string, name: string) => {
    return promisify(execFile)('node', ['client.ts', gameId, name], {
      cwd: project, env: { ...env, SERVER_URL: server.ws('') }, timeout: 120_000
    })
  }
  const players = await Promise.all([play(id, 'ann'), play(id, 'bob')])
  for (const { stdout } of players) t.match(stdout, "{ by: 'line', winner: 'x' }")
  t.match((await play(randomUUID(), 'ann')).stdout, 'no such game')
  t.equal(await server.stop(), 0)

  const args = ['--test', '--test-reporter=tap', 'game-room.test.ts']
  const { stdout } = spawnSync('node', args, {
    cwd: project, env, encoding: 'utf8', timeout: 120_000
  })
  t.match(stdout, /^# pass 1\n# fail 0$/m)
})

void t.test('the device gateway and its device run in an empty project', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const project = await createProject(t, 'device-gateway')
  const redis = await startRedis(t)
  const variables = { PORT: '0', REDIS_URL: `redis://127.0.0.1:${redis.port}` }
  const startNode = () => startProgram(t, ['node', 'server.ts'], project, variables)
  const [first, second] = await Promise.all([startNode(), startNode()])

  const device = spawn('node', ['device.ts'], {
    cwd: project, env: { ...env, GATEWAY_URL: first.ws('') }, stdio: ['ignore', 'ignore', 'inherit']
  })
  t.teardown(() => device.kill('SIGKILL'))

  const command = (deviceId: string) => fetch(second.http(`/devices/${deviceId}/commands`), {
    method: 'POST',
    headers: { authorization: 'Bearer operator-token', 'content-type': 'application/json' },
    body: JSON.stringify({ name: 'lock' })
  })
  const response = await untilAnswered(() => command('door-1'), ({ ok }) => ok, 60_000)
  t.strictSame(await response.json(), { ok: true })

  // A command is in flight on a keep-alive connection when its node gets SIGTERM.
  const open = (node: typeof first, deviceId: string) => {
    const headers = { authorization: `Bearer token-of-${deviceId}` }
    return connect(t, node.ws(`/devices/${deviceId}/socket`), { headers })
  }
  const [slow, witness] = await Promise.all([open(first, 'door-2'), open(second, 'door-3')])
  await untilAnswered(async () => {
    const headers = { authorization: 'Bearer operator-token' }
    const status = await fetch(second.http('/devices/door-2'), { headers })
    return await status.json() as { online: boolean }
  }, ({ online }) => online)
  const pending = command('door-2')
  const { ref } = await slow.nextJson<{ ref: string }>()
  const stopped = second.stop()
  t.equal((await witness.closed).code, 1012)
  slow.send({ ok: true, ref })

  const last = await pending
  t.strictSame(await last.json(), { ok: true })
  t.equal(last.headers.get('connection'), 'close')
  t.equal(await stopped, 0)
  t.equal(await first.stop(), 0)
})
