import { once } from 'node:events'
import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { connect } from '../../helpers/client.ts'
import { startEndings } from '../../helpers/endings.ts'
import { watchProcess } from '../../helpers/until.ts'

// Node emits TimeoutNegativeWarning only once per process, so this test has its own file.
void t.test('an expired timeout emits no process warning', async (t) => {
  const warnings = watchProcess(t, 'warning')
  const endings = await startEndings(t, {
    async init (ws) {
      await turn()
      // Block the event loop past the timeout, so that its timer fires late.
      const until = performance.now() + 30
      while (performance.now() < until);
      await once(ws.signal, 'abort')
    }
  }, { initTimeoutMs: 10 })
  const client = await connect(t, endings.url('/'))
  t.equal((await client.closed).code, 1011)
  t.strictSame(warnings, [])
})
