import { execFile } from 'node:child_process'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import type { Report } from './attack.ts'
import { GROUPS } from './suite.ts'

const root = resolve(import.meta.dirname, '../..')
const MIB = 1024 * 1024
/** The share of its CPU time that the server may use without returning to the event loop. */
const MAX_BUSY_SHARE = 0.25

const TITLE = 'hostile peers receive the expected responses while other clients are served'

void t.test(TITLE, { timeout: 280_000 }, async (t) => {
  const { results, bystander, server, seconds } = await run()
  const byName = new Map(results.map((result) => [result.name, result]))
  for (const [title, cases] of GROUPS) {
    await t.test(title, async (t) => {
      for (const { name, expected } of cases) {
        const { received = 'it was not run', wrong, skipped } = byName.get(name) ?? { wrong: '' }
        t.ok(wrong === undefined && !skipped, `${name}: ${received}`, { expected })
      }
    })
  }
  t.comment(`${results.length} cases in ${seconds.toFixed(1)} s`)
  t.equal(byName.size, results.length, 'each case has a unique name')
  t.equal(bystander.closed, undefined, 'the bystander stays connected')
  t.ok(bystander.sent > 100, `the bystander sends ${bystander.sent} messages`)
  t.equal(bystander.echoed, bystander.sent, 'the bystander gets each echo')
  const { rss = NaN, external = NaN, busyMs = NaN, cpuMs = NaN, sockets } = server ?? {}
  t.ok(rss < 64 * MIB, `the server's memory grows by ${(rss / MIB).toFixed(1)} MiB at most`)
  t.ok(external < 64 * MIB, `and outside of the heap by ${(external / MIB).toFixed(1)} MiB`)
  const busy = `${busyMs.toFixed(0)} of ${cpuMs.toFixed(0)} ms`
  t.ok(busyMs < MAX_BUSY_SHARE * cpuMs, `it computes for at most ${busy} before it reads on`)
  t.equal(sockets, 0, 'no socket is left')
})

/** Does the same as `npm run test:hostile`, without the build of the library. */
async function run (): Promise<Report> {
  // Omit tap's environment variables, which would instrument the server and inflate its memory.
  const options = { cwd: root, env: { PATH: process.env['PATH'] }, maxBuffer: 16 * MIB }
  // The runner exits with 1 when a case fails. Here each case is asserted by its name.
  const { stdout, stderr } = await promisify(execFile)(
    process.execPath, ['test/hostile/run.ts', '--json'], options
  ).catch((error: { stdout: string, stderr: string }) => error)
  if (!stdout.startsWith('{')) throw new Error(`the runner failed: ${stderr}`)
  return JSON.parse(stdout) as Report
}
