'use strict'

// Runs code written for released versions against the current source: `npm run test:released`.
// Arguments are passed to tap.
//
// The tests of test/released/ run first, then those of each version in its releases.json, newest
// first. Each commit contributes the tests that import only public entries, its type tests, the
// code blocks of its docs, and its example server. Unchanged files are left to `npm test` and
// `npm run typecheck`, and a test that is identical in two releases runs once.
// test/released/corrected.js lists the tests whose expected result was wrong.
const { execFileSync, spawnSync } = require('node:child_process')
const fs = require('node:fs')
const { tmpdir } = require('node:os')
const { dirname, join } = require('node:path')
const corrected = require('../test/released/corrected.js')
const releases = require('../test/released/releases.json')

const ROOT = join(__dirname, '..')
const ENTRIES = new Set([
  'index', 'client/index', 'testing/index', 'testing/engines/index', 'metrics/index',
  'asyncapi/index', 'engines/redis-engine', 'engines/nats-engine', 'engines/local-engine',
  'engines/postgres-engine'
].map((name) => `src/${name}.ts`))
// The test helpers of 0.4.0 also import these utilities of the test kit. Without this exception,
// every test that opens a connection would count as a test of internals, and would not run.
const TEST_UTILITIES = new Set(['src/testing/changes.ts', 'src/testing/engines/node.ts'])
// These test docs, size budgets and layout, which are not promises to programs.
const NOT_PROGRAMS = /^test\/((docs|packaging|types|hostile|released)\/|client\/size\.|[^/]+$)/
const NOT_IN_CI = /\.(long|hand)\.test\.ts$/
/** The checkouts of the releases that have already run. */
const trees = []
const folder = fs.mkdtempSync(join(tmpdir(), 'fastify-websock-released-'))
try {
  const own = filesBelow(ROOT, 'test/released').filter((file) => file.endsWith('.test.ts'))
  const passes = [runTests(ROOT, own), ...releases.flatMap(tryRelease)]
  process.exitCode = passes.includes(false) ? 1 : 0
} finally {
  fs.rmSync(folder, { recursive: true, force: true })
}

/** Returns whether each step passed. `tests` restricts the run to these files. */
function tryRelease ({ version, commit, tests }) {
  const tree = join(folder, commit)
  checkOut(commit, tree)
  const files = tests ?? filesBelow(tree, 'test').filter((file) => isProgram(tree, file))
  const changed = files.filter((file) => isNew(tree, file))
  trees.push(tree)
  console.log(`# ${version} (${commit.slice(0, 7)}): ${changed.length} test files; ` +
    `${files.length - changed.length} are the same today, or in a later release`)
  const passes = [compileExample(tree), runTests(tree, changed)]
  return tests ? passes : [...passes, compileTypes(tree), compileDocs(tree)]
}

/** Combines the commit's tests, example and docs with the current version of everything else. */
function checkOut (commit, tree) {
  fs.mkdirSync(tree)
  for (const name of fs.readdirSync(ROOT)) {
    if (/^(\..*|node_modules|test|example|docs|\w+\.md)$/.test(name)) continue
    fs.cpSync(join(ROOT, name), join(tree, name), { recursive: true })
  }
  // Up to 0.3.0, tests and programs load the library from index.js.
  extract(commit, tree, ['test', 'example', 'docs', ':(glob)*.md', ...entryOf(commit)])
  fs.symlinkSync(join(ROOT, 'node_modules'), join(tree, 'node_modules'))
}

/** Returns `['index.js']` if the commit has that file: `git archive` fails on a missing path. */
function entryOf (commit) {
  const { stdout } = spawnSync('git', ['ls-tree', '--name-only', commit, 'index.js'], { cwd: ROOT })
  return stdout.length > 0 ? ['index.js'] : []
}

function extract (commit, tree, paths) {
  const git = ['archive', commit, ...paths]
  const { status, stdout, stderr } = spawnSync('git', git, { cwd: ROOT, maxBuffer: 2 ** 28 })
  if (status !== 0) {
    throw new Error(`The released commit ${commit} cannot be read. If it is not in this clone, ` +
      `get the whole history: git fetch --unshallow\n${stderr}`)
  }
  execFileSync('tar', ['x'], { cwd: tree, input: stdout })
}

function runTests (tree, files) {
  if (files.length === 0) return true
  const names = Object.values(corrected).flatMap(Object.keys)
    .map((test) => test.replace(/[$()*+./?[\\\]^{|}]/g, '\\$&'))
  const without = names.length > 0 && { TAP_GREP: `^(${names.join('|')})$`, TAP_INVERT: '1' }
  // Named here, because the released commit may have another reporter, or none.
  const reporter = `--reporter=${join(ROOT, 'test/helpers/reporter.mjs')}`
  return run(tree, 'tap', [reporter, ...process.argv.slice(2), ...files], without)
}

function compileExample (tree) {
  const checked = hasChanged(tree, filesBelow(tree, 'example'))
  return run(tree, 'tsc', ['-p', 'example', ...(checked ? [] : ['--noCheck'])])
}

/** Compiles the type tests when they have changed since. */
function compileTypes (tree) {
  const types = filesBelow(tree, 'test/types').filter((file) => file.endsWith('.test-d.ts'))
  if (!hasChanged(tree, types)) return true
  // A later release may accept code that an earlier one rejected.
  for (const file of types) {
    const text = fs.readFileSync(join(tree, file), 'utf8')
    fs.writeFileSync(join(tree, file), text.replaceAll('@ts-expect-error', '@ts-ignore'))
  }
  const config = { extends: './tsconfig.json', include: ['src/index.ts', ...types] }
  fs.writeFileSync(join(tree, 'tsconfig.types.json'), JSON.stringify(config))
  return run(tree, 'tsc', ['-p', 'tsconfig.types.json'])
}

/** Compiles the code blocks of the docs. */
function compileDocs (tree) {
  return runTests(tree, filesBelow(tree, 'test/docs').filter((file) => /code-blocks/.test(file)))
}

/** Whether a file is a test that CI runs and that imports only public entries. */
function isProgram (tree, file) {
  return file.endsWith('.test.ts') && !NOT_IN_CI.test(file) && !NOT_PROGRAMS.test(file) &&
    reachedFrom(tree, file).every((name) =>
      !name.startsWith('src/') || ENTRIES.has(name) || TEST_UTILITIES.has(name))
}

/** Whether a test differs from its copies in the current tree and in every later release. */
function isNew (tree, file) {
  const reached = reachedFrom(tree, file)
  const programs = reached.filter((name) => !name.startsWith('test/helpers/'))
  return hasChanged(tree, reached) && trees.every((other) => hasChanged(tree, programs, other))
}

/**
 * Lists a file, its transitive imports, and the folders whose programs it starts. Imports inside
 * the library's source are not followed.
 */
function reachedFrom (tree, file, reached = new Set()) {
  if (reached.has(file)) return []
  reached.add(file)
  if (file.startsWith('src/')) return [...reached]
  const text = fs.readFileSync(join(tree, file), 'utf8')
  for (const [, path] of text.matchAll(/(?:from|import)\s*\(?\s*'(\.[^']+)'/g)) {
    reachedFrom(tree, join(dirname(file), path), reached)
  }
  for (const [, started] of text.matchAll(/\b(example\/|fixtures\/)/g)) {
    const programs = started === 'example/' ? 'example' : 'test/fixtures'
    for (const name of filesBelow(tree, programs)) reached.add(name)
  }
  return [...reached]
}

function hasChanged (tree, files, since = ROOT) {
  return files.filter((file) => !file.startsWith('src/')).some((file) =>
    !fs.existsSync(join(since, file)) ||
    !fs.readFileSync(join(since, file)).equals(fs.readFileSync(join(tree, file))))
}

/** The files of a folder, without compiled ones. */
function filesBelow (tree, path) {
  return fs.readdirSync(join(tree, path), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name).slice(tree.length + 1))
    .filter((file) => !file.startsWith('example/dist/'))
}

/** Runs a program from `node_modules`, and returns whether it succeeded. */
function run (cwd, program, args, variables) {
  const env = { ...process.env, ...variables }
  return spawnSync(join(ROOT, 'node_modules/.bin', program), args, { cwd, env, stdio: 'inherit' })
    .status === 0
}
