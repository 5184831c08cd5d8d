import t from 'tap'
import { connect } from '../helpers/client.ts'
import { startServerProcess } from '../helpers/server-process.ts'

/** A naive copy of one row takes 12 kB, so all of them would take twice the heap. */
const ROWS = Array<object>(20_000).fill({ 1000: 0 })
const SMALL_HEAP = '--max-old-space-size=128'
const DATE_ROW = { 1000: new Date(0).toISOString() }

/** What each procedure makes of a row. */
const RESULTS: Readonly<Record<string, object>> = {
  dates: DATE_ROW,
  instances: DATE_ROW,
  converted: { 1000: 0 },
  functions: { 1000: [null] },
  jsonSchema: { 1000: 0 },
  arkType: {},
  append: { 1000: 0 }
}

for (const [procedure, row] of Object.entries(RESULTS)) {
  void t.test(`rows with integer keys fit a small heap: ${procedure}`, async (t) => {
    const { port } = await startServerProcess(t, 'integer-keys.js', [SMALL_HEAP])
    // Only JSON omits the functions of a result.
    for (const path of procedure === 'functions' ? ['json'] : ['json', 'codec']) {
      const client = await connect(t, `ws://127.0.0.1:${port}/${path}`)
      const { result } =
        await client.askJson<{ result: unknown[] }>({ $call: procedure, ref: path, input: ROWS })
      t.strictSame(result[ROWS.length - 1], row, path)
    }
  })
}
