// Runs `npm test`: the files of tap's configuration in package.json, most of them in groups that
// share a process. With arguments, it only passes them to tap, which starts a process per file.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import tap from 'tap/package.json' with { type: 'json' }
import { groupTests } from './group-tests.ts'

const TAP = fileURLToPath(new URL(tap.bin.tap, import.meta.resolve('tap/package.json')))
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
  const helper = JSON.stringify(import.meta.resolve('../test/helpers/group.ts'))
  const entries = groups.map((group, index) => {
    const entry = `${ENTRIES}/${String(index + 1).padStart(2, '0')}.mjs`
    const list = JSON.stringify(group, null, 2)
    writeFileSync(entry, `import { runGroup } from ${helper}\n\nrunGroup(${list})\n`)
    return entry
  })
  return [...entries, ...alone]
}
