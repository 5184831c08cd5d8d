// The time of `ws.closeAt` is routine for the library's client, which loses and doubts nothing.
import t from 'tap'
import { gate, until } from '../helpers/until.ts'
import { range, settle, start } from './sender.ts'

void t.test('a running call gets its result, and the rest follows in order', async (t) => {
  const paid = gate()
  const { site, sender } = await start(t, { script: { 1: () => paid.opened } })
  const payment = settle(sender.api.save({ n: 1 }))
  sender.send(2)
  await site.untilReceived(2)
  const [ws] = site.connections
  ws!.closeAt(Date.now() + 50, 3000, 'expired')
  await until(() => ws!.signal.aborted)
  sender.send(3)
  const later = settle(sender.api.save({ n: 4 }))
  paid.open()

  t.strictSame([await payment, await later], [1, 4])
  t.strictSame(await sender.finish(), {
    runs: [[1], [2, 3, 4]], dropped: [], lost: [], ends: ['3000 expired']
  })
  t.equal(await site.countUnhandled(), 0)
})

void t.test('expiries under steady traffic lose and double nothing', async (t) => {
  const jobs = range(1, 200)
  const write = () => new Promise((resolve) => { setImmediate(resolve) })
  const { site, sender } = await start(t, {
    // Each connection expires during one of its writes.
    script: Object.fromEntries(jobs.map((n) => [n, async (ws) => {
      if (n % 20 !== 0) return await write()
      ws.closeAt(Date.now() + 50, 3000, 'expired')
      await until(() => ws.signal.aborted)
    }]))
  })
  const results = []
  for (const n of jobs) {
    results.push(settle(sender.api.save({ n }, { timeoutMs: 60_000 })))
    await write()
  }

  t.strictSame(await Promise.all(results), jobs)
  t.strictSame(site.runs.flat(), jobs)
})
