// The files that the entries of the built package share, as a process without tap sees them.
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import manifest from '../../package.json' with { type: 'json' }

const ROOT = join(import.meta.dirname, '../..')
const ENTRIES = Object.keys(manifest.exports)
  .filter((path) => path !== './package.json')
  .map((path) => path.replace('.', manifest.name))

/** Prints the stack traces of a callback, and of a failed expectation of the test helpers. */
const TRACES = `
import Fastify from 'fastify'
import websock from 'fastify-websock'
import { connect } from 'fastify-websock/testing'

const app = Fastify()
await app.register(websock)
app.get('/', { websocketHandler: { init: (_args, ws) => ws.push(new Error().stack) } })
const client = await connect(app, '/')
const callback = await client.next()
await client.close()
const { stack: expectation } = await client.next().catch((error) => error)
await app.close()
console.log(JSON.stringify({ callback, expectation }).replaceAll('\\\\\\\\', '/'))
`

async function run (program: string, ...flags: string[]): Promise<any> {
  const options = { cwd: ROOT, env: { PATH: process.env['PATH'] } }
  const { stdout } =
    await promisify(execFile)(process.execPath, [...flags, '--eval', program], options)
  return JSON.parse(stdout)
}

const listFrames = (stack: string): string[] => stack.match(/^ +at .*/gm) ?? []

void t.test('a stack trace names the folder of the source', async (t) => {
  const { callback, expectation } = await run(TRACES)
  t.match(callback, /at Connection\.deliver \(.*\/dist\/server\/connection\.js:\d+/)
  t.match(listFrames(expectation)[0], '[eval', 'a failed expectation begins at the test')
})

void t.test('with source maps, a stack trace names the file and its line', async (t) => {
  const { callback, expectation } = await run(TRACES, '--enable-source-maps')
  const [, file = '', line] = /\/(src\/server\/connection\/.*\.ts):(\d+)/.exec(callback) ?? []
  t.match(readFileSync(join(ROOT, file), 'utf8').split('\n')[Number(line) - 1], /init/)
  t.match(listFrames(expectation)[0], '[eval', 'a failed expectation begins at the test')
})

void t.test('all entries together load each source file once', async (t) => {
  const loaded: string[] = await run(`
    for (const entry of ${JSON.stringify(ENTRIES)}) require(entry)
    console.log(JSON.stringify(Object.keys(require.cache)))
  `)
  const sources = loaded
    .filter((path) => path.startsWith(join(ROOT, 'dist')))
    .flatMap((path) => readFileSync(path, 'utf8').match(/(?<=^\/\/ )src\/\S+\.ts$/gm) ?? [])
  t.ok(sources.includes('src/server/errors.ts'))
  t.strictSame(sources.filter((source, index) => sources.indexOf(source) !== index), [])
})

void t.test('no files require each other in a cycle, which would hide exports', async (t) => {
  const cycles = await run(`
    for (const entry of ${JSON.stringify(ENTRIES)}) require(entry)
    const isOurs = ({ id }) => id.startsWith(${JSON.stringify(join(ROOT, 'dist'))})
    function isInCycle (start) {
      const reached = new Set(start.children.filter(isOurs))
      for (const { children } of reached) children.filter(isOurs).forEach((it) => reached.add(it))
      return reached.has(start)
    }
    const ours = Object.values(require.cache).filter(isOurs)
    console.log(JSON.stringify(ours.filter(isInCycle).map(({ id }) => id)))
  `)
  t.strictSame(cycles, [])
})

void t.test('errorCodes is a plain object, as in Fastify', async (t) => {
  const program = `import { errorCodes } from 'fastify-websock'
    console.log(errorCodes.hasOwnProperty('FST_WEBSOCK_NO_ANSWER'))`
  t.equal(await run(program), true)
})
