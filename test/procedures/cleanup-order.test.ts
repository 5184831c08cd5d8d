import t from 'tap'
import { procedure, start } from '../helpers/procedures/server.ts'
import { gate } from '../helpers/until.ts'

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

void t.test('a call that waits for a cleanup is dropped if the server closes', async (t) => {
  const [cleaned, ended] = [gate(), gate()]
  const steps: string[] = []
  const write = procedure.mutation({
    handler (_input, { defer, ws }) {
      steps.push('write')
      defer(() => cleaned.opened)
      ws?.signal.addEventListener('abort', cleaned.open)
    }
  })
  const { peer } = await start(t, { write }, {
    options: { rateLimit: { messages: 2, intervalMs: 3_600_000 } },
    handler: { guard () { steps.push('guard') }, terminate: ended.open }
  })
  for (const ref of [1, 2, 3]) peer.call('write', ref)
  await ended.opened
  t.strictSame(steps, ['guard', 'write'])
})
