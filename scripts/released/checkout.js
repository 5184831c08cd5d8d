'use strict'

const { execFileSync, spawnSync } = require('node:child_process')
const fs = require('node:fs')
const { dirname, join } = require('node:path')

const ROOT = join(__dirname, '../..')
const LOADER = 'test/helpers/transpile.cjs'

/**
 * Creates the folder `tree` with the tests, example and docs of a commit, and the current version
 * of everything else.
 */
function checkOut ({ version, commit, tree, packages = {} }) {
  fs.mkdirSync(tree)
  for (const name of fs.readdirSync(ROOT)) {
    if (/^(\..*|node_modules|test|example|docs|\w+\.md)$/.test(name)) continue
    fs.cpSync(join(ROOT, name), join(tree, name), { recursive: true })
  }
  // Up to 0.3.0, tests and programs load the library from index.js.
  extract(commit, tree, ['test', 'example', 'docs', ':(glob)*.md', ...entryOf(commit)])
  // The current loader starts a test faster than earlier ones.
  fs.copyFileSync(join(ROOT, LOADER), join(tree, LOADER))
  const hook = JSON.stringify(join(__dirname, 'accept-additions.js'))
  fs.appendFileSync(join(tree, LOADER), `require(${hook}).acceptAdditions('${version}')\n`)
  fs.symlinkSync(join(ROOT, 'node_modules'), join(tree, 'node_modules'))
  for (const [name, alias] of Object.entries(packages)) linkForTests(tree, name, alias)
}

/** Makes the tests' imports of a package load the version that is installed as `alias`. */
function linkForTests (tree, name, alias) {
  const link = join(tree, 'test/node_modules', name)
  fs.mkdirSync(dirname(link), { recursive: true })
  // A dangling link would silently fall back to the current version.
  fs.symlinkSync(fs.realpathSync(join(ROOT, 'node_modules', alias)), link)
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

module.exports = { checkOut }
