import t from 'tap'
import { procedure, start } from './server.ts'

void t.test('a mutation does not start in the same tick as the last cleanup', async (t) => {
  let isLocked = false
  async function release (): Promise<void> {
    await Promise.resolve()
    isLocked = false
  }
  const write = procedure.mutation({
    handler (_input, { defer }) {
      if (isLocked) throw new Error('locked')
      isLocked = true
      defer(() => { void release() })
    }
  })
  const { peer } = await start(t, { write })
  for (const ref of [1, 2, 3]) peer.call('write', ref)
  t.strictSame(await peer.rest(), ['1 ok', '2 ok', '3 ok'])
})
