import { execFile, spawn } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { appendFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { findFreePort } from '../helpers/brokers.ts'
import { connect, refused, type Client } from '../helpers/client.ts'
import { startProgram } from '../helpers/example.ts'
import { pin } from '../helpers/npm.ts'
import { pack } from '../helpers/pack.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import type { Teardown } from '../helpers/server.ts'
import { watchOutput } from './output.ts'
import { namedBlocksOf, readPage } from './pages.ts'

// Follows the guide "Structuring an app" in an empty folder, with the packed package and the npm
// registry. The guide's files are saved unchanged.

const page = readPage('docs/guides/app-structure.md')
const blocks = [...page.matchAll(/^```sh\n([^]*?)\n```$/gm)].map(([, text = '']) => text)
const [create = '', checkAndStart = '', view = '', append = '', test = ''] = blocks
const [check = '', createLog = '', start = ''] = checkAndStart.split('\n')

const dir = mkdtempSync(join(tmpdir(), 'websock-app-structure-'))
const project = join(dir, 'project')
t.teardown(() => rm(dir, { recursive: true, force: true }))

void t.test('the app passes the type check after the install commands', async (t) => {
  t.equal(blocks.length, 5, 'this file runs every block of commands')
  const { tarball } = await pack(dir)
  await mkdir(project)
  await run(create.replaceAll(/^npm install .*$/gm, ''))
  // One installation is faster than one for each command.
  const packages = [...create.matchAll(/^npm install (?:--save-dev )?(.*)$/gm)]
    .flatMap(([, names = '']) => names.split(' '))
    // Only the campaigns install the newest versions, as a reader does.
    .map((name) => name.endsWith('.tgz') ? tarball : CAMPAIGN ? name : pin(name))
  await run(`npm install --no-audit --no-fund ${packages.join(' ')}`, process.env)
  for (const { name, text } of namedBlocksOf(page)) await writeFile(join(project, name), text)
  await t.resolves(run(check))
})

void t.test("the guide's test passes", async (t) => {
  t.match(await run(test), /\bpass 1\n/)
})

void t.test('after a graceful shutdown, the client continues from its last line', async (t) => {
  await run(createLog)
  const server = await startApp(t)
  const { prints, type } = startViewer(t, server.port)
  t.equal(await prints(': '), '1: compiling')

  t.equal(await server.stop(), 0)
  t.equal(await prints('waiting'), '(waiting after 1012)')
  await run(append)
  await startApp(t, start, server.port)
  t.equal(await prints(': '), '2: linking')

  type('pause')
  type('resume')
  await appendFile(logOf('demo'), 'error in main.c\n')
  t.equal(await prints(': '), '3: \x1b[31merror in main.c\x1b[0m')
})

void t.test('without --close-grace-delay, one task turns the shutdown into a kill', async (t) => {
  const withDefault = start.replace(/ --close-grace-delay \d+/, '')
  const server = await startApp(t, `${withDefault} 2> errors.txt`)
  const client = await connect(t, server.ws('/builds/demo/log'))
  await client.next()
  t.equal(await server.stop(), 1)
  t.equal((await client.closed).code, 1006)
  t.equal(await readFile(join(project, 'errors.txt'), 'utf8'), 'killed by timeout (500ms)\n')
})

void t.test('the route', async (t) => {
  const server = await startApp(t)
  const urlOf = (buildId: string): string => server.ws(`/builds/${buildId}/log`)

  await t.test('rejects an unknown build, and an id that is a path', async (t) => {
    t.equal((await refused(urlOf('unknown'))).status, 404)
    t.equal((await refused(urlOf('..%2Flogs%2Fdemo'))).status, 400)
  })

  await t.test('closes with 1008 after an invalid message', async (t) => {
    const client = await connect(t, urlOf('demo'))
    client.send({ event: 'rewind' })
    t.equal((await client.closed).code, 1008)
  })

  await t.test('closes with 1011 if the log cannot be read', async (t) => {
    await mkdir(logOf('folder'))
    const client = await connect(t, urlOf('folder'))
    t.equal((await client.closed).code, 1011)
  })

  await t.test('sends each line of a large log once, across pauses', async (t) => {
    const lines = Array.from({ length: 20_000 }, (_, n) => `step ${n} ✓`.padEnd(n % 200, '…'))
    await writeFile(logOf('large'), `${lines.join('\n')}\n`)
    const client = await connect(t, `${urlOf('large')}?from=5000`)
    const received: string[] = []
    for (let pauses = 0; pauses < 5; pauses++) {
      received.push(...await nextLines(client))
      client.send({ event: 'pause' })
      client.send({ event: 'resume' })
    }
    while (received.length < 15_000) received.push(...await nextLines(client))
    t.equal(received.length, 15_000)
    t.equal(received.findIndex((line, n) => line !== lines[5000 + n]), -1, 'no line differs')
  })
})

async function nextLines (client: Client): Promise<string[]> {
  return (await client.nextJson<{ lines: string[] }>()).lines
}

function logOf (buildId: string): string {
  return join(project, 'logs', `${buildId}.log`)
}

async function startApp (t: Teardown, command = start, port?: number) {
  const PORT = String(port ?? await findFreePort())
  return startProgram(t, ['bash', '-c', `exec ${command}`], project, { PORT })
}

/** Starts the terminal client. `prints` waits for the next line that contains a string. */
function startViewer (t: Teardown, port: number) {
  const [program = '', ...args] = view.split(' ')
  const child = spawn(program, args, {
    cwd: project,
    env: { PATH: process.env['PATH'], PORT: String(port) },
    stdio: ['pipe', 'pipe', 'inherit']
  })
  t.teardown(() => child.kill('SIGKILL'))
  return {
    type: (line: string) => child.stdin.write(`${line}\n`),
    prints: watchOutput(child.stdout)
  }
}

/** Runs commands in the project, and returns their output. Rejects if one of them fails. */
async function run (
  commands: string, env: NodeJS.ProcessEnv = { PATH: process.env['PATH'] }
): Promise<string> {
  const { stdout } = await promisify(execFile)('bash', ['-ec', commands], { cwd: project, env })
  return stdout
}
