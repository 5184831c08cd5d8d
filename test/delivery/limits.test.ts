// When the client asks for receipts, what it keeps until then, and when it gives up on a link.
import { joinRoom } from '../../src/client/index.ts'
import { range, start, type Sender } from '../helpers/client/sender.ts'
import { replace } from '../helpers/client/simulation.ts'
import { confirm, crash } from '../helpers/client/site.ts'
import { test } from '../helpers/frozen-clock.ts'
import type { Teardown } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

/** What the client counts for an unconfirmed message, besides its payload. */
const OVERHEAD_BYTES = 64
/** 160 kbit/s. */
const BYTES_PER_MS = 20

/** A job whose JSON has this many bytes. */
function sized (n: number, bytes: number): { n: number, text: string } {
  return { n, text: 'x'.repeat(bytes - JSON.stringify({ n, text: '' }).length) }
}

/** Returns an array that collects the time of each request for a receipt, from now. */
function watchRequests (t: Teardown, { socket }: Sender): number[] {
  const times: number[] = []
  const startedAt = performance.now()
  const send = socket.send.bind(socket)
  replace(t, socket, 'send', (data: string) => {
    if (/^websock-handover=\w+$/.test(data)) times.push(performance.now() - startedAt)
    send(data)
  })
  return times
}

test('asks for one receipt, 1 s after the first of some messages', async (t, clock) => {
  const { sender } = await start(t, {}, { ping: false })
  const requests = watchRequests(t, sender)
  sender.send(1)
  await clock.advance(500)
  sender.send(2)
  await clock.advance(5000)

  t.strictSame(requests, [1000])
})

test('asks for none for a call that was answered', async (t, clock) => {
  const { sender } = await start(t, {}, { ping: false })
  const requests = watchRequests(t, sender)
  await sender.api.save({ n: 1 })
  await clock.advance(5000)

  t.strictSame(requests, [])
})

test('during an upload, it asks only after 10 s, and then each second', async (t, clock) => {
  const { sender } = await start(t, {}, { ping: false })
  const requests = watchRequests(t, sender)
  for (const n of range(1, 25)) {
    sender.send(sized(n, 25_000))
    await clock.advance(500)
  }

  t.strictSame(requests, [10_000, 11_000, 12_000])
})

test('refuses messages while more than maxBufferedBytes is unconfirmed', async (t) => {
  const save = gate()
  const { site, sender } = await start(t, { script: { 1: () => save.opened } }, {
    maxBufferedBytes: 3 * (100 + OVERHEAD_BYTES)
  })
  const firstReceipt = sender.nextFrame()
  t.strictSame(sender.send(...range(1, 5).map((n) => sized(n, 100))), [
    'sent', 'sent', 'sent', 'sent', 'refused'
  ])
  await firstReceipt
  t.strictSame(sender.send(6), ['refused'])
  const secondReceipt = sender.nextFrame()
  save.open()
  await secondReceipt

  t.strictSame(sender.send(7), ['sent'])
  t.strictSame((await sender.finish()).runs, [[1, 2, 3, 4, 7]])
  t.strictSame(site.warnings, [])
})

test('keeps track of a resend that fills that limit before the first receipt', async (t) => {
  const { sender } = await start(t, { script: { 1: crash, 2: crash } }, {
    maxBufferedBytes: 3 * (100 + OVERHEAD_BYTES)
  })
  sender.send(1, ...range(2, 4).map((n) => sized(n, 101)))

  t.strictSame(await sender.finish(), {
    runs: [[1], [2], [3, 4]],
    dropped: [],
    lost: [[1, 'failed'], [2, 'failed']],
    ends: ['1011', '1011']
  })
})

test('a join does not wait for earlier messages that were within the rate limit', async (t) => {
  const rateLimit = { messages: 100, intervalMs: 60_000 }
  const { sender } = await start(t, { options: { rateLimit } })
  await turns()
  sender.send(...range(1, 70))
  joinRoom(sender.api.missing, undefined, { onError () {} })

  t.strictSame(sender.send(71), ['sent'])
})

test('a policy that evicts also limits the messages that have come back', async (t) => {
  const { sender } = await start(t, { script: { 1: crash } }, {
    queue: { maxMessages: 2, policy: 'drop-oldest' }
  })
  sender.client.subscribe(({ status }) => { if (status === 'waiting') sender.send(5) })
  sender.send(1, 2, 3, 4)

  t.strictSame(await sender.finish(), {
    runs: [[1], [4, 5]], dropped: [2, 3], lost: [[1, 'failed']], ends: ['1011']
  })
})

test('a fast sender gets its receipts before it reaches that limit', async (t) => {
  const { site, sender } = await start(t, {}, { maxBufferedBytes: 100_000 })
  const results = new Set<string>()
  for (const n of range(1, 100)) {
    // Three messages exceed a quarter of the limit.
    const receipt = n % 3 === 0 ? sender.nextFrame() : undefined
    results.add(sender.send(sized(n, 10_000))[0]!)
    await site.untilReceived(n)
    await receipt
  }

  t.strictSame([...results], ['sent'])
})

test('notices a dead link within 30 s', async (t, clock) => {
  const { sender } = await start(t)
  await turns()
  sender.socket.pause()
  sender.send(1)

  await clock.advance(29_000)
  t.strictSame(sender.ends, [])
  await clock.advance(1000)
  t.strictSame([sender.ends, sender.lost], [['1006 no answer'], [[1, 'unconfirmed']]])
})

test('adds the time that unconfirmed bytes need at 160 kbit/s', async (t, clock) => {
  const uploadMs = 10_000
  const { sender } = await start(t)
  await turns()
  sender.socket.pause()
  sender.send(sized(1, uploadMs * BYTES_PER_MS))

  await clock.advance(29_000 + uploadMs)
  t.strictSame(sender.ends, [])
  await clock.advance(1000)
  t.strictSame(sender.ends, ['1006 no answer'])
})

for (const [name, liveSeconds, isServerSending] of [
  ['whose server sends captions', 3, true],
  ['whose server is silent', 12, false]
] as const) {
  test(`notices a dead link within 30 s during a voice call ${name}`, async (t, clock) => {
    const { site, sender } = await start(t, { options: { heartbeatIntervalMs: 0 } })
    let n = 0
    async function talk (seconds: number): Promise<void> {
      for (let left = seconds * 2; left > 0; left--) {
        sender.send(sized(++n, 32_000))
        if (isServerSending) site.connections[0]!.send('{"event":"caption"}')
        await clock.advance(500)
      }
    }
    await talk(liveSeconds)
    sender.socket.pause()
    await talk(30)

    t.strictSame(sender.ends, ['1006 no answer'])
  })
}

test('keeps no answer that has arrived while its callback is running', async (t, clock) => {
  const save = gate()
  const asked = gate()
  const { sender } = await start(t, {
    script: { 1: (ws) => ws.ask(confirm).then(asked.open).then(() => save.opened) }
  }, { maxBufferedBytes: 1000 })
  sender.client.answer('confirm', () => sized(0, 2000))
  sender.send(1)
  await asked.opened
  await clock.advance(1000)

  await until(() => sender.client.send({ n: 2 }) === 'sent')
  save.open()
  t.strictSame(sender.ends, [])
})

test('adds no time for bytes that have arrived, and wait for a callback', async (t, clock) => {
  const save = gate()
  const { site, sender } = await start(t, { script: { 1: () => save.opened } })
  sender.send(1, sized(2, 600_000))
  await site.untilReceived(2)
  const receipt = sender.nextFrame()
  await clock.runUntilSettled(receipt)
  sender.socket.pause()

  await clock.advance(30_000)
  t.strictSame(sender.ends, ['1006 no answer'])
  save.open()
})

test('pings a silent route every 10 s, although its callback is busy', async (t, clock) => {
  const save = gate()
  const { site, sender } = await start(t, { script: { 1: () => save.opened } })
  const call = sender.api.save({ n: 1 }, { timeoutMs: Infinity })
  await until(() => site.runs[0]!.length === 1)
  const requests = watchRequests(t, sender)
  for (const ms of [1000, 10_000, 10_000, 10_000, 10_000]) {
    const receipt = sender.nextFrame()
    await clock.advance(ms)
    await receipt
  }
  save.open()

  t.equal(await call, 1)
  t.strictSame([requests.length, sender.ends], [5, []])
})

test('keeps a connection whose server has paused reading', async (t, clock) => {
  const save = gate()
  const { site, sender } = await start(t, {
    script: { 1: () => save.opened }, options: { maxMailboxLength: 1, callbackTimeoutMs: 0 }
  })
  sender.send(1, 2)
  await site.untilReceived(2)
  for (let pings = 0; pings < 4; pings++) {
    const ping = sender.nextFrame()
    await clock.runUntilSettled(ping)
    t.equal(await ping, '\x80')
  }
  save.open()

  t.strictSame(await sender.finish(), { runs: [[1, 2]], dropped: [], lost: [], ends: [] })
})

test('it does so too while an expired connection waits for its write', async (t, clock) => {
  const save = gate()
  const { site, sender } = await start(t, {
    script: { 1: () => save.opened }, options: { maxMailboxLength: 1 }
  })
  sender.send(1, 2)
  await site.untilReceived(2)
  const pause = sender.nextFrame()
  site.connections[0]!.closeAt(Date.now() + 1000, 3000, 'expired')
  await clock.runUntilSettled(pause)
  t.match(await pause, /"pause":true/)
  await clock.advance(40_000)
  save.open()

  t.strictSame(await sender.finish(), {
    runs: [[1], [2]], dropped: [], lost: [], ends: ['3000 expired']
  })
})

test('with ping: false, it keeps a dead link', async (t, clock) => {
  const { sender } = await start(t, { options: { heartbeatIntervalMs: 0 } }, { ping: false })
  sender.socket.pause()
  await clock.advance(120_000)

  t.strictSame(sender.ends, [])
})
