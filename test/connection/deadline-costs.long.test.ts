import t from 'tap'
import { startManual } from '../helpers/manual-link.ts'
import { MIB, retainedBy } from '../helpers/memory.ts'
import { until } from '../helpers/until.ts'

const DAY_MS = 86_400_000
const TOTAL = 200_000

void t.test('the CPU time of a deadline does not grow with their number', async (t) => {
  let handled = 0
  const { ws } = await startManual(t, { maxMailboxInfos: TOTAL }, { handleInfo () { handled++ } })

  /** Sets each deadline before all others, cancels every second one, and awaits the rest. */
  async function measureCpuTime (pendingAtOnce: number): Promise<number> {
    const before = process.cpuUsage()
    for (let done = 0; done < TOTAL; done += pendingAtOnce) {
      const now = Date.now()
      const timers = Array.from({ length: pendingAtOnce }, (_, i) => ws.postAt(i, now - i))
      for (let i = 0; i < pendingAtOnce; i += 2) timers[i]!.cancel()
      await until(() => handled === pendingAtOnce / 2)
      handled = 0
    }
    return process.cpuUsage(before).user
  }

  const few = await measureCpuTime(TOTAL / 100)
  const many = await measureCpuTime(TOTAL)
  // A sorted array takes about 40 times as long.
  t.ok(many < 10 * few, `${many} µs at once, and ${few} µs in 100 portions`)
})

void t.test('cancelled deadlines leave nothing behind until their time', async (t) => {
  const { ws } = await startManual(t, {}, { handleInfo () {} })
  const retained = await retainedBy(() => {
    for (let i = 0; i < TOTAL; i++) ws.postAt({ i }, Date.now() + DAY_MS + i).cancel()
  })
  t.ok(retained < 4 * MIB, `${retained} bytes retained`)
})
