import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import Fastify from 'fastify'
import t from 'tap'
import { readPage, ROOT } from '../docs/pages.ts'

const { pages } = require('../../example/dist/pages.js')
const releases: Array<{ version: string, commit: string }> =
  JSON.parse(readPage('test/released/releases.json'))

void t.test('the example server answers for every page of a released manual', async (t) => {
  const app = Fastify()
  t.teardown(() => app.close())
  await app.register(pages, { folder: join(ROOT, 'example/pages') })

  /** Returns whether a page exists, or redirects to an existing page and heading. */
  async function exists (url: string): Promise<boolean> {
    const [path = '', anchor] = url.split('#')
    const { statusCode, headers, body } = await app.inject(path)
    if (statusCode === 301) return await exists(String(headers.location))
    return statusCode === 200 && (anchor === undefined || body.includes(` id="${anchor}"`))
  }

  const urls = new Set<string>()
  for (const { version, commit } of releases) {
    // The example server has rendered the manual since 0.7.0.
    if (/^0\.[0-6]\./.test(version)) continue
    const released = listPages(commit)
    t.ok(released.length > 60, `${version} has ${released.length} pages`)
    for (const url of released) urls.add(url)
  }

  const missing: string[] = []
  for (const url of urls) {
    if (!await exists(url)) missing.push(url)
  }
  t.strictSame(missing, [])
})

/** Returns the URLs of the folders and files that example/manual.ts lists in a commit. */
function listPages (commit: string): string[] {
  const source = git('show', `${commit}:example/manual.ts`)
  const paths = ['FOLDERS', 'FILES'].flatMap((name) => {
    const [list] = new RegExp(`const ${name} = \\[.*?\\]`, 's').exec(source)!
    return Array.from(list.matchAll(/'(.+?)'/g), ([, path = '']) => path)
  })
  return git('ls-tree', '-r', '--name-only', commit, '--', ...paths).trim().split('\n')
    .map((path) => `/read/${path.replace(/\.md$/, '')}`)
}

function git (...args: string[]): string {
  return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' })
}
