import { spawnSync } from 'node:child_process'
import { readdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import manifest from '../../package.json' with { type: 'json' }
import { groupTests } from '../../scripts/group-tests.ts'

const ROOT = join(import.meta.dirname, '../..')

const testOf = (body: string): string =>
  `import t from 'tap'\nvoid t.test('a test', async (t) => { ${body} })\n`
const PASSES = testOf('t.pass()')

/** Runs the script of `npm test` in a project with these files in `test/`. */
function runTests (t: Test, test: Record<string, string>): { status: unknown, lines: string[] } {
  const config = {
    ...manifest.tap,
    reporter: join(import.meta.dirname, 'reporter.mjs'),
    'node-arg': [`--require=${join(import.meta.dirname, 'preload.ts')}`]
  }
  const project = JSON.stringify({ type: 'module', tap: config })
  const cwd = t.testdir({ 'package.json': project, test })
  symlinkSync(join(ROOT, 'node_modules'), join(cwd, 'node_modules'), 'junction')
  // tap passes its configuration to this process in variables.
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^_?TAP/.test(name))
  )
  const { status, stdout } =
    spawnSync(process.execPath, [join(ROOT, 'scripts/test.js')], { cwd, env, encoding: 'utf8' })
  return { status, lines: stdout.trim().split('\n') }
}

void t.test('every test file is in exactly one group, or runs alone', async (t) => {
  const files = readdirSync(join(ROOT, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.test.ts') && !file.includes('fixtures'))
    .map((file) => join(ROOT, 'test', file))
  const { groups, alone } = groupTests(files)
  t.strictSame([...groups.flat(), ...alone].sort(), files.sort())
  t.ok(alone.includes(join(ROOT, 'test/procedures/memory.test.ts')), 'it measures the heap')
  t.ok(groups.length + alone.length < files.length / 3)
})

void t.test('a run counts the assertions of all files, and names the failed ones', async (t) => {
  const { status, lines } = runTests(t, {
    'a-passes.test.ts': PASSES,
    'b-fails.test.ts': testOf('t.fail()'),
    'c-throws.test.ts': "throw new Error('while loading')",
    'd-leaves-a-global.test.ts': testOf('t.pass(); Date.now = () => 0'),
    'e-restores-a-global.test.ts': testOf("t.capture(Math, 'random'); t.pass()"),
    'f-crashes.test.ts': "process.kill(process.pid, 'SIGKILL')",
    'g-follows.test.ts': PASSES,
    'h-alone.test.ts': `// Needs its own process: it sets a global.\n${testOf('t.fail()')}`,
    'i.long.test.ts': testOf('t.fail()')
  })
  t.equal(status, 1)
  t.strictSame(lines.slice(-6), [
    '# FAILED: test/b-fails.test.ts',
    '# FAILED: test/c-throws.test.ts',
    '# FAILED: test/d-leaves-a-global.test.ts',
    '# FAILED: test/f-crashes.test.ts',
    '# FAILED: test/g-follows.test.ts (not run)',
    '# FAILED: test/h-alone.test.ts'
  ])
  // Each file that ends in a group has one more assertion, for what it leaves behind.
  // tap counts no assertion for a crash, but the exit status reports it.
  t.match(lines.find((line) => line.startsWith('# { total')), 'pass: 7, fail: 4')
})

void t.test('a run names a file that has blocked until its time limit', async (t) => {
  const { default: Reporter } = await import(import.meta.resolve('./reporter.mjs'))
  // This is all that tap prints for a process whose output is still buffered behind another's.
  const output = ['not ok 2 - timeout!', '  ---', '  expired: test/blocks.test.ts', '  ...', '']
  const report = await text(new Reporter().end(output.join('\n')))
  t.strictSame(report.match(/^# FAILED: .*/gm), ['# FAILED: test/blocks.test.ts'])
})
