// The time of `ws.closeAt` is routine for the library's client, which loses and doubts nothing.
import t from 'tap'
import { range, settle, start } from '../helpers/client/sender.ts'
import type { Context } from '../helpers/client/site.ts'
import { gate, turns, until } from '../helpers/until.ts'

/** Lets the time of `ws.closeAt` come. `Date` stands still meanwhile, so it is never a past one. */
async function expire (ws: Context): Promise<void> {
  const { now } = Date
  const time = now()
  Date.now = () => time
  ws.closeAt(time + 1, 3000, 'expired')
  Date.now = now
  await until(() => ws.signal.aborted)
}

void t.test('a running call gets its result, and the rest follows in order', async (t) => {
  const paid = gate()
  const { site, sender } = await start(t, { script: { 1: () => paid.opened } })
  const payment = settle(sender.api.save({ n: 1 }))
  sender.send(2)
  await site.untilReceived(2)
  await expire(site.connections[0]!)
  sender.send(3)
  const later = settle(sender.api.save({ n: 4 }))
  paid.open()

  t.strictSame([await payment, await later], [1, 4])
  t.strictSame(await sender.finish(), {
    runs: [[1], [2, 3, 4]], dropped: [], lost: [], ends: ['3000 expired']
  })
  t.equal(await site.countUnhandled(), 0)
})

void t.test('a message whose guard is running is handled on the next connection', async (t) => {
  const checked = gate()
  const { site, sender } = await start(t, { handler: { guard: () => checked.opened } })
  const payment = settle(sender.api.save({ n: 1 }))
  sender.send(2)
  await site.untilReceived(2)
  await expire(site.connections[0]!)
  checked.open()

  t.equal(await payment, 1)
  t.strictSame(await sender.finish(), {
    runs: [[], [1, 2]], dropped: [], lost: [], ends: ['3000 expired']
  })
  t.equal(await site.countUnhandled(), 0)
})

const GUARD_ENDS: Record<string, (ws: Context) => unknown> = {
  accepts: () => undefined,
  rejects: (ws) => ws.push({ event: 'forbidden' }),
  'is aborted': (ws) => ws.signal.throwIfAborted()
}

for (const [name, endGuard] of Object.entries(GUARD_ENDS)) {
  void t.test(`a guard that ${name} beside a running write costs nothing`, async (t) => {
    const [paid, checked] = [gate(), gate()]
    const { site, sender } = await start(t, {
      script: { 1: () => paid.opened },
      handler: {
        async guard ({ n }, index, ws) {
          if (n !== 2 || index !== 0) return
          await checked.opened
          return endGuard(ws)
        }
      }
    })
    const payment = settle(sender.api.saveBeside({ n: 1 }))
    sender.send(2)
    await site.untilReceived(2)
    await expire(site.connections[0]!)
    checked.open()
    await turns()
    paid.open()

    t.equal(await payment, 1)
    sender.send(3)
    await until(() => site.runs.flat().includes(3))
    t.strictSame([site.runs, sender.dropped, sender.lost], [[[1], [2, 3]], [], []])
    t.strictSame(site.warnings, [])
  })
}

void t.test('expiries under steady traffic lose and double nothing', async (t) => {
  const jobs = range(1, 200)
  const write = () => new Promise((resolve) => { setImmediate(resolve) })
  const { site, sender } = await start(t, {
    // Each connection expires during one of its writes.
    script: Object.fromEntries(jobs.map((n) => [n, n % 20 === 0 ? expire : write]))
  })
  const results = []
  for (const n of jobs) {
    results.push(settle(sender.api.save({ n }, { timeoutMs: 60_000 })))
    await write()
  }

  t.strictSame(await Promise.all(results), jobs)
  t.strictSame(site.runs.flat(), jobs)
})
