import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'

const SERVER = `
const listCompilers = () => ['ajv-compiler', 'fast-json-stringify-compiler']
  .filter((name) => require.resolve('@fastify/' + name) in require.cache)

async function start (schema) {
  const build = () => () => { throw new Error('not precompiled') }
  const compilersFactory = { buildValidator: build, buildSerializer: build }
  const app = require('fastify')({ schemaController: { compilersFactory } })
  await app.register(require('fastify-websock'))
  app.get('/', { ...schema && { schema }, websocketHandler: { handleIn () {} } })
  await app.ready()
  return listCompilers()
}

async function main () {
  const message = { type: 'object', properties: { text: { type: 'string' } } }
  const without = await start()
  const withSchemas = await start({ websocket: { receive: message, send: message } })
  console.log(JSON.stringify({ without, withSchemas }))
}
main()
`

void t.test('the default compilers are loaded at startup, if a schema needs them', async (t) => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--eval', SERVER], {
    cwd: import.meta.dirname, env: { PATH: process.env['PATH'] }
  })
  t.strictSame(JSON.parse(stdout), {
    without: [], withSchemas: ['ajv-compiler', 'fast-json-stringify-compiler']
  })
})
