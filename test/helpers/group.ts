import { resolve, sep } from 'node:path'
import root, { type Test } from 'tap'
import { watchProcessState } from './process-state.ts'

const TESTS = resolve(__dirname, '..') + sep
/** tap's time limit for a process, which each file of a group gets in full. */
const TIMEOUT_MS = root.options.timeout ?? 0
const REMEDY = 'Clean up in a teardown, or add the comment "// Needs its own process: REASON"'

/**
 * Runs test files one after another in this process, each as a subtest with the file's name. A file
 * fails if it leaves something behind that could affect the next one.
 */
export async function runGroup (files: readonly string[]): Promise<void> {
  // With a plan, a process that exits early cannot pass.
  root.plan(2 * files.length)
  // For the reporter, which names the files that a crash has kept from finishing.
  for (const file of files) root.comment(`File: ${file}`)
  // Each copy of a helper may add a listener for `exit`.
  process.setMaxListeners(process.getMaxListeners() + files.length)
  for (const file of files) {
    root.setTimeout(TIMEOUT_MS)
    const findLeftovers = watchProcessState()
    await root.test(file, async (t) => load(file, t))
    root.strictSame(await findLeftovers(), [], 'leaves nothing behind', { remedy: REMEDY })
  }
}

/** Loads a file and fresh copies of its helpers, for all of which `t` is tap's root test. */
function load (file: string, t: Test): void {
  for (const path of Object.keys(require.cache)) {
    if (path.startsWith(TESTS)) delete require.cache[path]
  }
  require.cache[require.resolve('tap')]!.exports = { __esModule: true, default: t }
  require(resolve(file))
}
