'use strict'

// Selects the files of a release that test the public API, and that run nowhere else.
const fs = require('node:fs')
const { dirname, join } = require('node:path')

const ENTRIES = new Set([
  'index', 'client/index', 'testing/index', 'testing/engines/index', 'metrics/index',
  'asyncapi/index', 'engines/redis-engine', 'engines/nats-engine', 'engines/local-engine',
  'engines/postgres-engine', 'client/polling/index', 'react/index'
].map((name) => `src/${name}.ts`))
// The test helpers of 0.4.0 also import these utilities of the test kit. Without this exception,
// every test that opens a connection would count as a test of internals, and would not run.
const TEST_UTILITIES = new Set(['src/testing/changes.ts', 'src/testing/engines/node.ts'])
// These test docs, size budgets and layout, which are not promises to programs.
const NOT_PROGRAMS = [
  /^test\/(docs|packaging|types|hostile|released)\//,
  /^test\/(client\/size|react\/bundling|[^/]+)\.test\.ts$/
]
const SLOW = /\.(long|campaign|hand)\.test\.ts$/

/**
 * Lists the fast tests of a tree that import only public entries, and the `internals` with which
 * its helpers set up a test, such as a manual clock.
 */
function findPrograms (tree, internals = []) {
  const allowed = new Set([...ENTRIES, ...TEST_UTILITIES, ...internals])
  const isPublic = (name) => !name.startsWith('src/') || allowed.has(name)
  return filesBelow(tree, 'test')
    .filter((file) => file.endsWith('.test.ts') && !SLOW.test(file))
    .filter((file) => !NOT_PROGRAMS.some((pattern) => pattern.test(file)))
    .filter((file) => reachedFrom(tree, file).every(isPublic))
}

/**
 * Whether a test, or a file that it uses, differs from its copy in another tree. The shared files
 * of test/helpers/ count only `withHelpers`.
 */
function testDiffers (tree, file, other, { withHelpers }) {
  const compared = reachedFrom(tree, file)
    .filter((name) => !name.startsWith('src/'))
    .filter((name) => withHelpers || !name.startsWith('test/helpers/'))
  return filesDiffer(tree, compared, other)
}

function filesDiffer (tree, files, other) {
  return files.some((file) =>
    !fs.existsSync(join(other, file)) ||
    !fs.readFileSync(join(other, file)).equals(fs.readFileSync(join(tree, file))))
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

/** The files of a folder, without compiled ones and READMEs. */
function filesBelow (tree, path) {
  return fs.readdirSync(join(tree, path), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name !== 'README.md')
    .map((entry) => join(entry.parentPath, entry.name).slice(tree.length + 1))
    .filter((file) => !file.startsWith('example/dist/'))
}

module.exports = { filesBelow, filesDiffer, findPrograms, testDiffers }
