// Runs the example of "Pacing a sender" in the backpressure guide.
import t from 'tap'
import { connect } from '../../helpers/client.ts'
import { startBlock } from '../../helpers/manual/run-block.ts'

void t.test('the export sends far more than the send buffer holds, in order', async (t) => {
  const ids = Array.from({ length: 200 }, (_, id) => id)
  async function * readRows (): AsyncIterable<string> {
    for (const id of ids) yield String(id).padEnd(100_000)
  }
  const { url } = await startBlock(t, 'guides/backpressure', 'readRows', { readRows })
  const client = await connect(t, url('/export'))

  const received: number[] = []
  while (received.length < ids.length) received.push(Number(await client.next()))
  t.strictSame(received, ids)
})
