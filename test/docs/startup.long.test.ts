import { execFile } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { transform } from 'esbuild'
import t from 'tap'
import { PACKED_PAGES, readPage, ROOT } from '../helpers/manual/pages.ts'
import { fillFragment } from './fragment.ts'

// A route that compiles can still be rejected at startup, for example because its schema and its
// handler disagree. So this test starts the app of every block that is marked `ts app`.

void t.test('the routes shown in the manual start', async (t) => {
  // The folder is inside the repository, so that the blocks can import its packages.
  const folder = await mkdtemp(join(ROOT, '.docs-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  const blocks = PACKED_PAGES.flatMap(routeBlocksOf)
  t.ok(blocks.length >= 15, `${blocks.length} blocks are found`)

  for (const { name, text } of blocks) {
    const source = `${fillFragment('app', text).replace('logger: true', '')}
      await app.ready()
      await app.close()`
    const { code } = await transform(source, { loader: 'ts', format: 'esm' })
    await writeFile(join(folder, name), code)
  }
  const main = blocks.map(({ name }) =>
    `await import('./${name}').catch((error) => console.log('${name}:', error.message))`)
  await writeFile(join(folder, 'main.mjs'), main.join('\n'))

  // The page on logins has the reader create this setting.
  const env = { ...process.env, JWT_SECRET: 'a secret of more than 32 characters' }
  const { stdout } = await promisify(execFile)('node', ['main.mjs'], { cwd: folder, env })
  t.equal(stdout, '', 'no block fails')
})

/** Returns the blocks that declare a WebSocket route, except those that listen on a fixed port. */
function routeBlocksOf (page: string): Array<{ name: string, text: string }> {
  return [...readPage(page).matchAll(/^```ts app\n([^]*?)^```$/gm)]
    .map(([, text = ''], index) => ({ name: `${page.replaceAll('/', '-')}-${index}.mjs`, text }))
    .filter(({ text }) => text.includes('websocketHandler') && !text.includes('app.listen'))
}
