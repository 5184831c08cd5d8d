import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'

void t.test('callbacks keep their async context with --no-async-context-frame', async (t) => {
  const { status, stdout } = spawnSync(process.execPath, [
    '--no-async-context-frame',
    join(import.meta.dirname, 'async-context.test.ts')
  ], { encoding: 'utf8', timeout: 120_000 })
  t.equal(status, 0, 'async-context.test.ts passes', { stdout })
})
