import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import t from 'tap'

t.setTimeout(120_000)

const SERVER = `
import { TypeBoxValidatorCompiler } from '@fastify/type-provider-typebox'
import Fastify from 'fastify'
import websock, { createProcedure } from 'fastify-websock'
import { Type } from 'typebox'
import * as v from 'valibot'

const children = Type.Array(Type.Ref('Node'))
const members = ['a', 'b'].map((name) => Type.Object({ children, [name]: Type.Number() }))
const save = createProcedure().query({
  input: Type.Cyclic({ Node: Type.Union(members) }, 'Node'), handler () {}
})
const nest = (levels) => levels === 0 ? 0 : { children: [nest(levels - 1)], a: 1, b: 1 }

async function main () {
  const app = Fastify().setValidatorCompiler(TypeBoxValidatorCompiler)
  await app.register(websock)
  // Makes Fastify create its default serializer compiler.
  app.get('/rest', { schema: { response: { 200: Type.String() } } }, () => 'ok')
  let reads = 0
  const user = { get name () { return ++reads && 'ann' }, hash: 'secret' }
  const schemas = {
    '/valibot': v.object({ name: v.string() }),
    '/typebox': Type.Object({ name: Type.String() })
  }
  for (const [path, send] of Object.entries(schemas)) {
    const websocketHandler = { init: (_args, ws) => ws.push(user), procedures: { save } }
    app.get(path, { schema: { websocket: { send } }, websocketHandler })
  }
  const address = await app.listen({ host: '127.0.0.1', port: 0 })

  const results = {}
  for (const path of Object.keys(schemas)) {
    reads = 0
    const socket = new WebSocket(address + path)
    const receive = () => new Promise((resolve) => {
      socket.onmessage = ({ data }) => resolve(JSON.parse(data))
      socket.onclose = ({ code }) => resolve(code)
    })
    results[path] = { message: await receive(), reads }
    socket.send(JSON.stringify({ $call: 'save', ref: '1', input: nest(17) }))
    results.error = (await receive()).error.message
    socket.close()
  }
  await app.close()
  console.log(JSON.stringify(results))
}
main()
`

void t.test('a minified server recognizes the compilers of TypeBox and Fastify', async (t) => {
  const outfile = join(t.testdir(), 'server.cjs')
  await build({
    stdin: { contents: SERVER, resolveDir: import.meta.dirname },
    bundle: true,
    minify: true,
    platform: 'node',
    outfile,
    logLevel: 'error'
  })
  const { stdout } = await promisify(execFile)(process.execPath, [outfile], { timeout: 60_000 })
  const { error, ...sent } = JSON.parse(stdout)
  t.match(error, /^input needs too many attempts to match its schema/)
  // With any other serializer, the message would be read twice.
  const expected = { message: { name: 'ann' }, reads: 1 }
  t.strictSame(sent, { '/valibot': expected, '/typebox': expected })
})
