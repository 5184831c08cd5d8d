import t from 'tap'
import { postgresEngine } from '../../../src/engines/postgres-engine.ts'
import type { EngineLog } from '../../../src/index.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { markedMessages } from '../../helpers/brokers/logs.ts'
import { createPool, startPostgres } from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'

const skip = skipWithout('postgres')
const HOUR_MS = 60 * 60_000

void t.test('ids last two minutes, and the newest ones last for keep.ms', { skip }, async (t) => {
  const pool = createPool(t, (await startPostgres(t)).port)
  const node = await startEngine(t, postgresEngine(pool))
  const log = node.log as Required<EngineLog>

  const setTime = (ms: number) => pool.query(`
    CREATE OR REPLACE FUNCTION websock.now_ms() RETURNS bigint
    LANGUAGE sql AS 'SELECT ${ms}::bigint'`)
  const startedAt = Date.now()
  await setTime(startedAt)
  await log.appendOnce('brief', 'node', markedMessages(0, 1), { messages: 1, ms: 1 })
  await log.appendOnce('few', 'node', markedMessages(0, 1_020), { messages: 1, ms: HOUR_MS })
  await log.appendOnce('many', 'node', markedMessages(0, 1_020), { messages: 1_010, ms: HOUR_MS })
  // From here on, only the test sweeps.
  await node.stop()

  for (const [ageMs, expected] of [
    [119_999, [1, 1_020, 1_020]],
    [120_000, [1_000, 1_010]],
    [HOUR_MS - 1, [1_000, 1_010]],
    [HOUR_MS, []]
  ] as const) {
    await setTime(startedAt + ageMs)
    await pool.query('SELECT websock.sweep_marks(topics) FROM websock.topics')
    const { rows } = await pool.query(
      'SELECT count(*)::int FROM websock.marks GROUP BY topic ORDER BY count'
    )
    t.strictSame(rows.map(({ count }) => count), expected, `ids per topic after ${ageMs} ms`)
  }
})
