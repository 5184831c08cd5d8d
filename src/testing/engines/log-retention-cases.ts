import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import type { EngineCase } from './case.ts'
import { KEEP, numbersOf, TOPIC } from './log-assertions.ts'
import { countUp, withNodes } from './node.ts'

/** How long the cases let an entry age. */
const AGE_MS = 100
/** Allows for rounding, and for the drift between the clocks of the broker and this process. */
const TOLERANCE_MS = 20

/** A log reports the age of its entries, and applies a retention that was reduced. */
export const logRetentionCases: readonly EngineCase[] = [
  {
    name: 'a log reports the time since an entry was appended as its age',
    needs: ['hasLog', 'hasAges'],
    run: (harness) =>
      withNodes(harness, 1, async ({ log }) => {
        const topic = `${TOPIC} with ages`
        const initial = await log.read(topic, undefined, 1)
        const startedAt = performance.now()
        await log.append(topic, Uint8Array.of(1), KEEP)
        await delay(AGE_MS)
        for (const after of [undefined, initial.newest]) {
          const { entries } = await log.read(topic, after, 1)
          const ageMs = entries[0]?.ageMs ?? NaN
          const maxAgeMs = performance.now() - startedAt + TOLERANCE_MS
          assert.ok(ageMs >= AGE_MS - TOLERANCE_MS && ageMs <= maxAgeMs, `ageMs is ${ageMs}`)
        }
      })
  },
  {
    name: 'a read with a smaller retention trims the log without an append',
    needs: ['hasLog', 'hasAges'],
    run: (harness) =>
      withNodes(harness, 1, async ({ log }) => {
        const topic = `${TOPIC} that shrinks`
        for (const n of countUp(5)) await log.append(topic, Uint8Array.of(n), KEEP)
        const fewer = await log.read(topic, undefined, 10, { ...KEEP, messages: 2 })
        assert.deepEqual(numbersOf(fewer.entries), [3, 4])
        await delay(AGE_MS)
        const younger = await log.read(topic, undefined, 10, { ...KEEP, ms: AGE_MS / 2 })
        assert.deepEqual(younger.entries, [])
        assert.equal(younger.newest, fewer.newest, 'a client that is up to date has missed nothing')
      })
  }
]
