'use strict'

// Runs `npm test`: the files of tap's configuration in package.json, most of them in groups that
// share a process. With arguments, it only passes them to tap, which starts a process per file.
const { execFileSync, spawnSync } = require('node:child_process')
const { mkdirSync, rmSync, writeFileSync } = require('node:fs')
const { dirname, join } = require('node:path')
const { groupTests } = require('./group-tests.js')

const ROOT = join(__dirname, '..')
const TAP = join(dirname(require.resolve('tap/package.json')), require('tap/package.json').bin.tap)
const ENTRIES = '.tap/groups'

const args = process.argv.length > 2 ? process.argv.slice(2) : writeEntries(listTests())
process.exitCode = spawnSync(process.execPath, [TAP, ...args], { stdio: 'inherit' }).status ?? 1

function listTests () {
  return execFileSync(process.execPath, [TAP, 'list'], { encoding: 'utf8' }).trim().split('\n')
}

/** Writes a program for each group, and returns the files that tap must start. */
function writeEntries (files) {
  const { groups, alone } = groupTests(files)
  rmSync(ENTRIES, { recursive: true, force: true })
  mkdirSync(ENTRIES, { recursive: true })
  const helper = JSON.stringify(join(ROOT, 'test/helpers/group.ts'))
  const entries = groups.map((group, index) => {
    const entry = `${ENTRIES}/${String(index + 1).padStart(2, '0')}.cjs`
    writeFileSync(entry, `require(${helper}).runGroup(${JSON.stringify(group, null, 2)})\n`)
    return entry
  })
  return [...entries, ...alone]
}
