import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'

// The package resolves its own name, so this goes through the `exports` of package.json.
const PROGRAM = `
import { createRequire } from 'node:module'

const require = createRequire(import.meta.url)
const kit = require('fastify-websock/testing')
const source = ['fastify-websock', 'fastify-websock/testing']
  .map((name) => 'export * from ' + JSON.stringify(import.meta.resolve(name)))
  .join(';')
const both = await import('data:text/javascript,' + encodeURIComponent(source))
const imported = await import('fastify-websock/testing')

console.log(JSON.stringify({
  lost: Object.keys(kit).filter((name) => both[name] !== kit[name]),
  hasDefault: imported.default === kit
}))
`

void t.test('export * from the main entry and the test kit keeps all of the kit', async (t) => {
  const { stdout } = await promisify(execFile)(
    process.execPath, ['--input-type=module', '--eval', PROGRAM], { cwd: join(__dirname, '../..') }
  )
  t.strictSame(JSON.parse(stdout), { lost: [], hasDefault: true })
})
