// A backlog is sent in portions, and within what other messages leave of a rate limit.
import { setMaxListeners } from 'node:events'
import type { Test } from 'tap'
import { range, Sender, start, type Options } from '../helpers/client/sender.ts'
import { confirm, crash, Site, type SiteSpec } from '../helpers/client/site.ts'
import { test } from '../helpers/frozen-clock.ts'
import { gate, turns, until } from '../helpers/until.ts'

const ASKS: SiteSpec = { init: async (_index, ws) => { await ws.ask(confirm) } }
const LARGE_QUEUE = { queue: { maxMessages: 5000, maxBytes: 10_000_000 } }

/** Returns a sender that is not open yet, and answers after all else that it can send. */
async function startAnswering (t: Test, spec: SiteSpec, options: Options = {}) {
  const site = await Site.start(t, spec)
  const sender = new Sender(t, site, options)
  sender.client.answer('confirm', () => turns().then(() => ({ n: 0 })))
  return { site, sender }
}

for (const [name, count, bytes, options] of [
  ['more messages than the mailbox holds', 3000, 100, {}],
  ['more bytes than the mailbox holds', 200, 10_000, {}],
  ['more than a small mailbox holds', 400, 1000, { maxMailboxLength: 60 }]
] as const) {
  test(`a backlog of ${name} gets past an init that asks`, async (t) => {
    const { sender } = await startAnswering(t, { ...ASKS, options }, LARGE_QUEUE)
    sender.send(...range(1, count).map((n) => ({ n, text: 'x'.repeat(bytes) })))

    t.strictSame(await sender.finish(), {
      runs: [range(1, count)], dropped: [], lost: [], ends: []
    })
  })
}

test('one message above the size of the mailbox gets past an init that asks', async (t) => {
  const { sender } = await startAnswering(t, { ...ASKS, options: { maxMailboxBytes: 1000 } })
  sender.send({ n: 1, text: 'x'.repeat(500_000) }, 2)

  t.strictSame(await sender.finish(), { runs: [[1, 2]], dropped: [], lost: [], ends: [] })
})

test('a failure costs one portion, and not the whole backlog', async (t) => {
  const { site, sender } = await startAnswering(t, { script: { 1: crash } }, LARGE_QUEUE)
  sender.send(...range(1, 3000))

  t.strictSame((await sender.finish()).runs, [[1], range(2, 3000)])
  t.ok(site.node.app.websock.stats().routes['/']!.messagesReceived <= 3000 + 512)
})

test('an open client without a backlog writes more than a portion immediately', async (t) => {
  const { sender } = await start(t)

  t.strictSame([...new Set(sender.send(...range(1, 3000)))], ['sent'])
  await sender.finish()
})

test('a hung message that fills a portion times out, and the rest follows', async (t, clock) => {
  const hang = gate()
  const { site, sender } = await startAnswering(t, {
    script: { 1: () => hang.opened }, options: { callbackTimeoutMs: 2000, heartbeatIntervalMs: 0 }
  }, { ping: false })
  t.teardown(hang.open)
  sender.send({ n: 1, text: 'x'.repeat(600_000) }, 2)
  await until(() => site.runs[0]?.length === 1)
  await clock.advance(30_000)
  await site.untilReceived(2)
  await clock.runUntil(() => sender.ends.length > 0)

  t.strictSame((await sender.finish()).runs, [[1], [2]])
})

test('a cancellation overtakes a full portion', async (t) => {
  const { site, sender } = await startAnswering(t, { script: { 1: () => save.opened } })
  const save = gate()
  const page = new AbortController()
  const call = sender.api.save({ n: 1 }, { signal: page.signal })
  sender.send(...range(2, 1000))
  await site.untilReceived(512)
  page.abort()

  await t.rejects(call, { name: 'AbortError' })
  await site.untilReceived(513)
  save.open()
  await sender.finish()
})

const rateLimit = { messages: 100, intervalMs: 5000 }

test('the backlog leaves room in a rate limit for what onOpen has sent', async (t, clock) => {
  const { site, sender } = await startAnswering(t, { options: { rateLimit } }, {
    onOpen: () => sender.send(...range(1, 70)),
    scope: () => 'same'
  })
  sender.send(...range(71, 140))
  await site.untilReceived(95)
  await clock.advance(5000)

  t.strictSame(await sender.finish(), { runs: [range(1, 140)], dropped: [], lost: [], ends: [] })
})

test('cancelling calls that fit a rate limit does not exceed it', async (t, clock) => {
  const save = gate()
  const { site, sender } = await start(t, {
    script: { 1: () => save.opened }, options: { rateLimit }
  })
  const page = new AbortController()
  setMaxListeners(0, page.signal)
  const calls = range(1, 70).map((n) => sender.api.save({ n }, { signal: page.signal }))
  await site.untilReceived(70)
  page.abort()
  await Promise.allSettled(calls)
  await clock.advance(5000)
  await site.untilReceived(140)
  save.open()

  t.strictSame(sender.ends, [])
})

test('a cancellation does not wait for bytes that compression has saved', async (t) => {
  const save = gate()
  const { site, sender } = await start(t, {
    script: { 6: () => save.opened },
    options: { compress: true, rateLimit: { bytes: 100_000, intervalMs: 15_000 } }
  })
  t.teardown(save.open)
  for (const n of range(1, 5)) await sender.api.save({ n, text: 'x'.repeat(90_000) })
  const page = new AbortController()
  const call = sender.api.save({ n: 6 }, { signal: page.signal })
  page.abort()
  await t.rejects(call, { name: 'AbortError' })

  t.strictSame(sender.send(7), ['sent'])
  await site.untilReceived(8)
})
