// Applies the edits that the page "A production app" prints for TypeBox, jose and Redis.
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { startRedis } from '../helpers/brokers.ts'
import { readPage, tableUnder } from '../helpers/manual/pages.ts'
import type { Teardown } from '../helpers/server.ts'
import { PAGE, pinInstalls, runShell, type Project } from './project.ts'

export async function switchToTypeBox ({ folder }: Project): Promise<void> {
  await runShell(folder, commandsUnder('With TypeBox'))
  await applyDiff(folder, blockUnder('With TypeBox', 'diff'))
  await applyTable(folder, tableUnder('With TypeBox', readPage(PAGE)))
}

export async function switchToJose ({ folder }: Project): Promise<void> {
  await runShell(folder, commandsUnder('With jose'))
  await applyDiff(folder, blockUnder('With jose', 'diff'))
}

/** Starts a Redis server for the project, and resolves with it. */
export async function switchToRedis (t: Teardown, { folder, postgres }: Project) {
  const redis = await startRedis(t)
  const commands = commandsUnder('With Redis').replace('localhost:6379', `127.0.0.1:${redis.port}`)
  await runShell(folder, `DATABASE_URL=${postgres.url}\n${commands}`)
  await applyDiff(folder, blockUnder('With Redis', 'diff'))
  return redis
}

function commandsUnder (heading: string): string {
  return pinInstalls(blockUnder(heading, 'sh'))
}

function blockUnder (heading: string, language: string): string {
  const section = readPage(PAGE).split(`\n## ${heading}\n`)[1]?.split('\n## ')[0]
  const code = section?.split(`\`\`\`${language}\n`)[1]?.split('```')[0]
  if (code === undefined) throw new Error(`"${heading}" has no block of ${language}`)
  return code
}

/** A line `--- PATH` names a file, and empty lines separate its hunks. */
async function applyDiff (folder: string, diff: string): Promise<void> {
  for (const part of diff.split(/^--- /m).slice(1)) {
    const [name = '', ...lines] = part.trimEnd().split('\n')
    let text = await readFile(join(folder, name), 'utf8')
    for (const hunk of lines.join('\n').split('\n\n')) {
      const pieces = text.split(withoutLines('+', hunk))
      if (pieces.length !== 2) throw new Error(`${name} must have this hunk once:\n${hunk}`)
      text = pieces.join(withoutLines('-', hunk))
    }
    await writeFile(join(folder, name), text)
  }
}

function withoutLines (sign: '+' | '-', hunk: string): string {
  return hunk.split('\n')
    .filter((line) => !line.startsWith(sign))
    .map((line) => `${line.slice(1)}\n`)
    .join('')
}

/** Replaces each code span of the first column with that of the second. `…` is an argument. */
async function applyTable (folder: string, rows: string[][]): Promise<void> {
  const spansOf = (cell = '') => [...cell.matchAll(/`(.+?)`/g)].map(([, code = '']) => code)
  const patterns = rows.flatMap(([cell]) => spansOf(cell))
    .map((code) => new RegExp(code.split('…').map(RegExp.escape).join('([^()]*)'), 'g'))
  const replacements = rows.flatMap(([, cell]) => spansOf(cell))
    .map((code) => code.replace('…', () => '$1'))

  for (const name of await readdir(join(folder, 'src'))) {
    const path = join(folder, 'src', name)
    let text = await readFile(path, 'utf8')
    for (const [index, pattern] of patterns.entries()) {
      text = text.replace(pattern, replacements[index]!)
    }
    await writeFile(path, text)
  }
}
