// What "Installation" and "Graceful shutdown" say about fastify-cli and @fastify/autoload.
// It installs the packed package, and the others from the npm registry.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { createFolder, findFreePort } from '../../helpers/brokers.ts'
import { connect } from '../../helpers/client.ts'
import { startProgram } from '../../helpers/example.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { pin, runNpm } from '../../helpers/npm.ts'
import { pack } from '../../helpers/pack.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'

const PACKAGES = ['fastify@5', 'fastify-cli', 'fastify-plugin', '@fastify/autoload']

const FILES = {
  'package.json': '{ "type": "module" }',
  'app.ts': `
    import { join } from 'node:path'
    import autoload from '@fastify/autoload'

    export const options = { return503OnClosing: false }

    export default async function (app, _options) {
      await app.register(autoload, { dir: join(import.meta.dirname, 'plugins') })
      await app.register(autoload, { dir: join(import.meta.dirname, 'routes') })
    }`,
  'plugins/websock.ts': `
    import fastifyPlugin from 'fastify-plugin'
    import websock from 'fastify-websock'

    export default fastifyPlugin(async (app) => {
      await app.register(websock)
    })`,
  // A message is handled until a second after the request, which exceeds the default grace period.
  'routes/jobs/index.ts': `
    export default async function (app) {
      const job = Promise.withResolvers()
      app.post('/finish', async () => { setTimeout(job.resolve, 1000) })
      app.get('/ws', {
        websocketHandler: {
          async handleIn (_message, _state, ws) {
            ws.send('started')
            await job.promise
            return ws.push('finished')
          }
        }
      })
    }`
}

void t.test('an app that fastify-cli starts', async (t) => {
  const project = await createProject(t)
  const page = readPage('example/recipes/supervisors.md')
  const [, graceOption] = /^\| fastify-cli \| 500 ms \| `(.+)` \|$/m.exec(page)!

  /** Starts the app, and a job on one connection. */
  async function startJob (t: Test, options: string) {
    const command = `exec node_modules/.bin/fastify start -a 127.0.0.1 -l info ${options} app.ts`
    const PORT = String(await findFreePort())
    const server = await startProgram(t, ['bash', '-c', command], project, { PORT })
    const client = await connect(t, server.ws('/jobs/ws'))
    t.equal(await client.ask('start'), 'started')
    return { server, client }
  }

  await t.test('finishes a message and serves HTTP during the drain', async (t) => {
    const { server, client } = await startJob(t, `--options ${graceOption}`)
    const idle = await connect(t, server.ws('/jobs/ws'))
    const stopped = server.stop()
    t.equal((await idle.closed).code, 1012)

    const request = { method: 'POST', headers: { connection: 'close' } }
    t.equal((await fetch(server.http('/jobs/finish'), request)).status, 200)
    t.equal(await client.next(), 'finished')
    t.equal((await client.closed).code, 1012)
    t.equal(await stopped, 0)
  })

  await t.test('is killed after 500 ms without --close-grace-delay', async (t) => {
    const { server, client } = await startJob(t, '2> errors.txt')
    t.equal(await server.stop(), 1)
    t.equal((await client.closed).code, 1006)
    t.equal(readFileSync(join(project, 'errors.txt'), 'utf8'), 'killed by timeout (500ms)\n')
  })
})

async function createProject (t: Test): Promise<string> {
  const folder = createFolder(t)
  const { tarball } = await pack(folder)
  const project = join(folder, 'project')
  for (const [name, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(project, name)), { recursive: true })
    writeFileSync(join(project, name), text)
  }
  // Only the campaigns install the newest versions, as a reader does.
  const packages = CAMPAIGN ? PACKAGES : PACKAGES.map(pin)
  runNpm(project, 'install', '--no-audit', '--no-fund', tarball, ...packages)
  return project
}
