'use strict'

// Runs code written for released versions against the current source: `npm run test:released`.
// test/released/README.md describes what runs, and the options. Other arguments are passed to tap.
const { spawn } = require('node:child_process')
const { once } = require('node:events')
const fs = require('node:fs')
const { tmpdir } = require('node:os')
const { join } = require('node:path')
const corrected = require('../test/released/corrected.js')
const earlyBreaks = require('../test/released/early-breaks.js')
const releases = require('../test/released/releases.json')
const unportable = require('../test/released/unportable.js')
const { checkOut } = require('./released/checkout.js')
const { filesBelow, filesDiffer, findPrograms, testDiffers } = require('./released/selection.js')

const ROOT = join(__dirname, '..')
const NODE_MAJOR = parseInt(process.versions.node)
const options = parseOptions(process.argv.slice(2))

void main()

async function main () {
  const folder = fs.mkdtempSync(join(tmpdir(), 'fastify-websock-released-'))
  try {
    // A release is compared with the later ones, which come first in the list.
    const checkouts = releases.slice(0, releases.findLastIndex(isSelected) + 1)
      .map((entry) => ({ ...entry, tree: join(folder, entry.commit) }))
    for (const checkout of checkouts) checkOut(checkout)
    const passes = await checkAll(checkouts)
    process.exitCode = passes.includes(false) ? 1 : 0
  } finally {
    fs.rmSync(folder, { recursive: true, force: true })
  }
}

function parseOptions (args) {
  const version = args.find((arg) => arg.startsWith('--release='))?.split('=')[1]
  if (version !== undefined && !releases.some((release) => release.version === version)) {
    throw new Error(`${version} is not in test/released/releases.json`)
  }
  return {
    version,
    all: args.includes('--all'),
    tapArgs: args.filter((arg) => arg !== '--all' && !arg.startsWith('--release='))
  }
}

/** Without options, only the latest release runs. */
function isSelected ({ version }) {
  if (options.version !== undefined) return version === options.version
  return options.all || version === releases[0].version
}

/** Compiles in the background while the tests run. Returns whether each step passed. */
async function checkAll (checkouts) {
  const selected = checkouts.filter(isSelected)
  const enqueue = createQueue()
  const examples = selected.map((checkout) => enqueue(() => compileExample(checkout)))
  const compiled = selected
    .filter(({ tests }) => tests === undefined)
    .flatMap((checkout) => [compileTypes, compileDocs].map((step) => enqueue(() => step(checkout))))

  const passes = options.version === undefined ? [await runOwnTests()] : []
  for (const [index, checkout] of selected.entries()) {
    // Some tests start the compiled example.
    passes.push(await examples[index])
    passes.push(await runTests(checkout, checkouts.slice(0, checkouts.indexOf(checkout))))
  }
  return [...passes, ...await Promise.all(compiled)]
}

/** Returns a function that starts a step when the earlier ones have finished. */
function createQueue () {
  let last = Promise.resolve()
  return (step) => {
    last = last.then(step)
    return last
  }
}

function runOwnTests () {
  const files = filesBelow(ROOT, 'test/released')
    .filter((file) => file.endsWith('.test.ts') && !file.endsWith('.campaign.test.ts'))
  // The rolling deploys take longer with each release.
  return run('test/released', ROOT, tapCommand(['--timeout=900', ...files]))
}

/** Runs the tests that differ from their copies in the current tree and in the later releases. */
async function runTests (checkout, later) {
  const { version, tree, internals, tests = findPrograms(tree, internals) } = checkout
  const files = tests.filter((file) =>
    testDiffers(tree, file, ROOT, { withHelpers: options.all }) &&
    later.every((other) => testDiffers(tree, file, other.tree, { withHelpers: false })))
  const title = `${nameOf(checkout)}: ${files.length} of ${tests.length} test files`
  if (files.length > 0) return await run(title, tree, tapCommand(files), withoutSkipped(version))
  console.log(`# ${title}`)
  return true
}

/** Returns the environment variables that make tap skip the listed tests of a release. */
function withoutSkipped (version) {
  const patterns = [corrected, earlyBreaks, unportable]
    .flatMap(Object.values)
    .flatMap(Object.entries)
    .filter(([, { releases }]) => releases.includes(version))
    .filter(([, { fromNode = 0 }]) => NODE_MAJOR >= fromNode)
    .map(([title]) => title.replace(/[$()*+./?[\\\]^{|}]/g, '\\$&'))
  return patterns.length > 0 ? { TAP_GREP: `^(${patterns.join('|')})$`, TAP_INVERT: '1' } : {}
}

/** Checks the types only if the example has changed since. */
function compileExample (checkout) {
  const isChanged = filesDiffer(checkout.tree, filesBelow(checkout.tree, 'example'), ROOT)
  const command = [binary('tsc'), '-p', 'example', ...isChanged ? [] : ['--noCheck']]
  return runInBackground(`${nameOf(checkout)}: the example`, checkout.tree, command)
}

/** Compiles the type tests if they have changed since. */
async function compileTypes (checkout) {
  const { tree } = checkout
  const types = filesBelow(tree, 'test/types').filter((file) => file.endsWith('.test-d.ts'))
  if (!filesDiffer(tree, types, ROOT)) return true
  // A later release may accept code that an earlier one rejected.
  for (const file of types) {
    const text = fs.readFileSync(join(tree, file), 'utf8')
    fs.writeFileSync(join(tree, file), text.replaceAll('@ts-expect-error', '@ts-ignore'))
  }
  const config = { extends: './tsconfig.json', include: ['src/index.ts', ...types] }
  fs.writeFileSync(join(tree, 'tsconfig.types.json'), JSON.stringify(config))
  const command = [binary('tsc'), '-p', 'tsconfig.types.json']
  return await runInBackground(`${nameOf(checkout)}: the type tests`, tree, command)
}

function compileDocs (checkout) {
  const files = filesBelow(checkout.tree, 'test/docs').filter((file) => /code-blocks/.test(file))
  // At a low priority, compiling can take as long as the tests that run beside it.
  const command = tapCommand(['--timeout=900', ...files])
  return runInBackground(`${nameOf(checkout)}: the code of the docs`, checkout.tree, command)
}

function tapCommand (args) {
  // Named here, because the released commit may have another reporter, or none.
  const reporter = `--reporter=${join(ROOT, 'test/helpers/reporter.mjs')}`
  // Fewer jobs than in `npm test`: a released test cannot be given more time.
  return [binary('tap'), reporter, '--jobs=3', ...args, ...options.tapArgs]
}

/** Runs a command at the lowest priority, so that it does not delay the timers of any test. */
function runInBackground (title, cwd, command) {
  return run(title, cwd, ['nice', '-n', '19', ...command])
}

/** Runs a command, prints its output in one piece, and returns whether it succeeded. */
async function run (title, cwd, [program, ...args], variables = {}) {
  const startedAt = performance.now()
  const env = { ...process.env, ...variables }
  const child = spawn(program, args, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] })
  const chunks = []
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => chunks.push(data))
  const [status] = await once(child, 'close')
  const seconds = Math.round((performance.now() - startedAt) / 1000)
  console.log(`# ${title}: ${status === 0 ? 'passed' : 'FAILED'} in ${seconds} s`)
  process.stdout.write(Buffer.concat(chunks))
  return status === 0
}

function binary (name) {
  return join(ROOT, 'node_modules/.bin', name)
}

function nameOf ({ version, commit }) {
  return `${version} (${commit})`
}
