import t from 'tap'
import { drive } from '../../../src/testing/index.ts'
import { startManual } from '../../helpers/manual-link.ts'
import { collectGarbage, MIB, retainedBy } from '../../helpers/memory.ts'
import { closeFrame } from '../../helpers/raw.ts'
import { until } from '../../helpers/until.ts'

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
  t.ok(many < 10 * few, `${many} µs at once, and ${few} µs in 100 portions`)
})

void t.test('neither does it under the clock of drive', async (t) => {
  const total = 20_000
  let handled = 0
  await using driven = await drive({
    websocketHandler: {
      handleIn ({ data }: any, _state: unknown, ws: any) {
        const now = Date.now()
        for (let i = 0; i < Number(data); i++) ws.postAt(i, now + 1_000 * i)
      },
      handleInfo () { handled++ }
    }
  }, { timeoutMs: 60_000 })

  async function measureCpuTime (pendingAtOnce: number): Promise<number> {
    const before = process.cpuUsage()
    for (let done = 0; done < total; done += pendingAtOnce) {
      await driven.receiveRaw(String(pendingAtOnce))
      await driven.advance(DAY_MS)
    }
    return process.cpuUsage(before).user
  }

  const few = await measureCpuTime(total / 100)
  const many = await measureCpuTime(total)
  t.equal(handled, 2 * total)
  t.ok(many < 10 * few, `${many} µs at once, and ${few} µs in 100 portions`)
})

void t.test('a close releases the infos of pending deadlines', async (t) => {
  const { ws, client } = await startManual(t, {}, { handleInfo () {} })
  function postNewInfo (): WeakRef<object> {
    const info = {}
    ws.postAt(info, Date.now() + DAY_MS)
    return new WeakRef(info)
  }
  const info = postNewInfo()
  await collectGarbage()
  t.strictSame(info.deref(), {})
  await client.send(closeFrame(1000))
  await collectGarbage()
  t.equal(info.deref(), undefined)
})

void t.test('cancelled deadlines leave nothing behind until their time', async (t) => {
  const { ws } = await startManual(t, {}, { handleInfo () {} })
  const retained = await retainedBy(() => {
    for (let i = 0; i < TOTAL; i++) ws.postAt({ i }, Date.now() + DAY_MS + i).cancel()
  })
  t.ok(retained < 4 * MIB, `${retained} bytes retained`)
})
