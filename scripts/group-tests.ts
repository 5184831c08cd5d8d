import { readFileSync } from 'node:fs'
import { dirname, relative, sep } from 'node:path'

/** Larger groups save little more, and leave cores idle at the end of a run. */
const MAX_GROUP_SIZE = 16
/** A test file whose text matches one of these runs in a process of its own. */
const NEEDS_OWN_PROCESS = [
  /^\/\/ Needs its own process: /m,
  // What other files have left on the heap would distort a measurement.
  /helpers\/memory\.ts'/,
  // These act on the whole process until it exits.
  /^process\.on\(/m,
  /'@(opentelemetry|sentry)\//
]

/**
 * Splits test files into `groups`, each from one folder, and those that run `alone`. Loading tap,
 * Fastify and `src/` takes longer than most test files, and a group does it once.
 */
export function groupTests (files: readonly string[]): { groups: string[][], alone: string[] } {
  const alone = files.filter(needsOwnProcess)
  const sharing = files.filter((file) => !alone.includes(file))
  const folders = [...new Set(sharing.map(topFolderOf))]
  const groups = folders
    .flatMap((folder) => splitEvenly(sharing.filter((file) => topFolderOf(file) === folder)))
  return { groups, alone }
}

/** A subfolder has too few files to be worth a process. */
function topFolderOf (file: string): string {
  return dirname(relative('.', file)).split(sep, 2).join(sep)
}

function needsOwnProcess (file: string): boolean {
  const text = readFileSync(file, 'utf8')
  return NEEDS_OWN_PROCESS.some((pattern) => pattern.test(text))
}

function splitEvenly (files: readonly string[]): string[][] {
  const count = Math.ceil(files.length / MAX_GROUP_SIZE)
  const size = Math.ceil(files.length / count)
  return Array.from({ length: count }, (_, index) => files.slice(index * size, (index + 1) * size))
}
