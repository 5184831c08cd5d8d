// Runs the component test of example/recipes/component-tests.md with Vitest and jsdom.
import { execFile } from 'node:child_process'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { namedBlocksOf, readPage, ROOT } from '../helpers/manual/pages.ts'

void t.test('the component test of the guide passes, and fails without a broadcast', async (t) => {
  const { text } = namedBlocksOf(readPage('example/recipes/component-tests.md'))
    .find(({ name }) => name === 'headline.test.tsx')!
  const folder = await mkdtemp(join(ROOT, 'test/fixtures/runner-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const failing = text.slice(text.indexOf("test('shows"))
    .replace('shows the latest headline', 'misses another topic')
    .replace("broadcast('news'", "broadcast('other'")
  await writeFile(join(folder, 'headline.test.tsx'), `${text}\n${failing}`)
  await writeFile(join(folder, 'tsconfig.json'), '{ "compilerOptions": { "jsx": "react-jsx" } }')
  // In an app the package is in node_modules, which Vitest leaves to Node.
  const config = 'export default { test: { server: { deps: { external: [/\\/dist\\//] } } } }'
  await writeFile(join(folder, 'vitest.config.mjs'), config)

  const vitest = join(ROOT, 'node_modules/vitest/vitest.mjs')
  const report = join(folder, 'report.json')
  const args = [
    vitest, 'run', '--root', folder, '--globals', '--reporter=json', `--outputFile=${report}`
  ]
  // Without the variables that tap sets.
  const env = { PATH: process.env['PATH'], HOME: process.env['HOME'] }
  await t.rejects(promisify(execFile)(process.execPath, args, { cwd: ROOT, env }), { code: 1 })
  const { testResults } = JSON.parse(await readFile(report, 'utf8'))
  const [{ assertionResults: [passed, failed], message }] = testResults
  t.strictSame([passed.status, passed.failureMessages], ['passed', []], message)
  t.match(failed.failureMessages[0], 'Unable to find an element with the text: It works')
})
