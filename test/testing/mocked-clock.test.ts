// Needs its own process: other apps would take the jump for a stall, and postpone their timeouts.
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { drive } from '../../src/testing/index.ts'

void t.test('a step does not time out when a mocked performance.now jumps', async (t) => {
  async function handleInfo (): Promise<void> {
    await nextTurn()
    const later = performance.now() + 3_600_000
    performance.now = () => later
    await nextTurn()
    await nextTurn()
  }
  t.teardown(() => { Reflect.deleteProperty(performance, 'now') })
  await using driven = await drive({ websocketHandler: { handleInfo } }, { timeoutMs: 60_000 })
  t.strictSame(await driven.post('jump'), [])
})
