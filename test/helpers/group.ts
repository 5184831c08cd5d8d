import { registerHooks, type ResolveHookSync } from 'node:module'
import { pathToFileURL } from 'node:url'
import root, { type Test } from 'tap'
import { watchProcessState } from './process-state.ts'

const TESTS = new URL('..', import.meta.url).href
const FILE_TAP = import.meta.resolve('./group-tap.ts')
/** tap's time limit for a process, which each file of a group gets in full. */
const TIMEOUT_MS = root.options.timeout ?? 0
const REMEDY = 'Clean up in a teardown, or add the comment "// Needs its own process: REASON"'

/** The subtest of the file that is running. */
export let fileTest: Test
let fileNumber = 0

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
  registerHooks({ resolve: resolveForFile })
  for (const file of files) {
    root.setTimeout(TIMEOUT_MS)
    const findLeftovers = watchProcessState()
    await root.test(file, async (t) => {
      fileTest = t
      fileNumber++
      await import(pathToFileURL(file).href)
    })
    root.strictSame(await findLeftovers(), [], 'leaves nothing behind', { remedy: REMEDY })
  }
}

/** Gives each file fresh copies of its helpers, for all of which its subtest is tap's root test. */
const resolveForFile: ResolveHookSync = (specifier, context, nextResolve) => {
  const isTap = specifier === 'tap' && context.parentURL?.includes('/node_modules/') === false
  const resolved = nextResolve(isTap ? FILE_TAP : specifier, context)
  if (!resolved.url.startsWith(TESTS) || resolved.url === import.meta.url) return resolved
  return { ...resolved, url: `${resolved.url}?file=${fileNumber}` }
}
