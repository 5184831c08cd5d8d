import { spawn } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { startProgram } from '../../helpers/example.ts'
import { findCodeBlock, readPage } from '../../helpers/manual/pages.ts'
import { watchOutput } from '../../helpers/output.ts'
import { createProject } from './project.ts'

const README = readPage('README.md')

void t.test("the README's examples run in an empty folder", async (t) => {
  const { project } = await createProject(t, README)

  /** Starts a server, and returns its port. */
  async function serve (code: string): Promise<number> {
    await writeFile(join(project, 'server.mts'), code.replace('3001', '0'))
    return (await startProgram(t, ['node', 'server.mts'], project)).port
  }

  /** Runs a client of the page, and returns a function that waits for its output. */
  async function runClient (name: string, port: number) {
    await writeFile(join(project, name), blockOf(name).replace('3001', String(port)))
    const client = spawn('node', [name], {
      cwd: project, env: { PATH: process.env['PATH'] }, stdio: ['ignore', 'pipe', 'inherit']
    })
    t.teardown(() => client.kill('SIGKILL'))
    return watchOutput(client.stdout)
  }

  // readme.test.ts compares the whole output, on a frozen clock.
  const server = blockOf('server.mts')
  const stopwatch = await runClient('client.mjs', await serve(server))
  t.match(await stopwatch('ann'), /^\{"name":"ann","seconds":\d+\}$/)

  await writeFile(join(project, 'greet.mts'), blockOf('greet.mts'))
  const [, importLine = '', mount = ''] =
    /add `(.+?)` at the top, and add `(.+?)` before `listen`/.exec(README) ?? []
  const withGreet = server.replace('await app.listen', `${mount}\n$&`)
  const greetPort = await serve(`${importLine}\n${withGreet}`)
  const greeting = await runClient('call.mts', greetPort)
  t.equal(await greeting('Ann'), 'Hello, Ann!')
})

function blockOf (name: string): string {
  return findCodeBlock('README.md', `[${name}]`)
}
