import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build, type BuildOptions } from 'esbuild'
import t from 'tap'

const SERVER = `
import Fastify from 'fastify'
import websock from 'fastify-websock'
import { asyncapi } from 'fastify-websock/asyncapi'

async function main () {
  const app = Fastify()
  await app.register(websock)
  await app.register(asyncapi, { routePrefix: '/docs' })
  // The compilers of these schemas are loaded on demand.
  const websocket = { receive: { type: 'string' }, send: { type: 'string' } }
  app.get('/', { schema: { websocket }, websocketHandler: { handleIn () {} } })
  const statuses = []
  for (const url of ['/', '/docs/', '/docs/main.mjs', '/docs/json']) {
    statuses.push((await app.inject(url)).statusCode)
  }
  console.log(statuses.join(' '))
}
main()
`
// Fastify's packages `require` Node's built-in modules, so an ESM bundle must define `require`.
const FORMATS: Record<string, BuildOptions> = {
  cjs: { format: 'cjs' },
  mjs: {
    format: 'esm',
    banner: {
      js: "import { createRequire } from 'node:module'\n" +
        'const require = createRequire(import.meta.url)'
    }
  }
}

void t.test('a server bundled into one file serves its AsyncAPI page', async (t) => {
  const folder = t.testdir()
  for (const [extension, options] of Object.entries(FORMATS)) {
    const outfile = join(folder, `server.${extension}`)
    await build({
      stdin: { contents: SERVER, resolveDir: import.meta.dirname },
      bundle: true,
      platform: 'node',
      outfile,
      logLevel: 'error',
      ...options
    })
    const { stdout } = await promisify(execFile)(process.execPath, [outfile], {
      cwd: folder, env: { PATH: process.env['PATH'] }
    })
    t.equal(stdout, '426 200 200 200\n', extension)
  }
})
