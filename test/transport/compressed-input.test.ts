// One read of compressed messages can hold a thousand times its size. That must not cost more
// memory than the mailbox allows.
import zlib from 'node:zlib'
import t, { type Test } from 'tap'
import { createProcedure, type WebsockOptions } from '../../src/index.ts'
import { captureBuiltin } from '../helpers/builtins.ts'
import { compressed } from '../helpers/compressed.ts'
import { DEFLATE_OFFER, startManualRoute } from '../helpers/manual-link.ts'
import { MIB, retainedBy } from '../helpers/memory.ts'
import { disableTurns } from '../helpers/one-turn.ts'
import { closeFrame, openRaw, text, wire } from '../helpers/raw.ts'
import { startUntyped, type LogLine, type UntypedRoute } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

/** The manual's figure for one connection. */
const MAX_RETAINED = 5 * MIB

const countUp = (length: number): number[] => Array.from({ length }, (_none, number) => number)
const large = (number: number): Buffer => compressed(`${number}`.padEnd(1_000_000))

const jsonLines = {
  opcode: 'text' as const,
  decodeAll: (lines: string) => lines.split('\n').map((line) => JSON.parse(line)),
  encode: JSON.stringify
}
const batch = (messages: unknown[]): Buffer =>
  compressed(messages.map((message) => JSON.stringify(message)).join('\n'))

function start (
  t: Test, websocketHandler: UntypedRoute['websocketHandler'], options: WebsockOptions = {}
) {
  const websocket = options.codec === undefined ? {} : { receive: {}, send: {} }
  return startManualRoute(
    t,
    { schema: { websocket }, websocketHandler },
    { websock: { compress: true, terminateTimeoutMs: 60_000, ...options }, level: 'info' },
    DEFLATE_OFFER
  )
}

async function closingEntry (logs: LogLine[]): Promise<LogLine> {
  const find = (): LogLine | undefined => logs.find(({ msg }) => msg === 'websocket closed')
  await until(() => find() !== undefined)
  return find()!
}

/** Counts the bytes that zlib decompresses until the test ends. */
function watchInflation (t: Test): { bytes: number } {
  const inflated = { bytes: 0 }
  const original = zlib.inflateRawSync
  captureBuiltin(t, zlib, 'inflateRawSync', (data: Buffer, options: zlib.ZlibOptions) => {
    const result = original(data, options)
    inflated.bytes += (options.info === true ? result.buffer as never as Buffer : result).length
    return result
  })
  return inflated
}

// ── memory

const BURSTS = {
  large: { count: 20, build: large },
  small: { count: 4000, build: (number: number) => compressed(`${number} €`.padEnd(1000)) }
}

for (const [size, { count, build }] of Object.entries(BURSTS)) {
  void t.test(`one read of ${size} messages stays within the limit`, async (t) => {
    disableTurns(t)
    const handled: number[] = []
    const slow = gate()
    const { client } = await start(t, {
      handleIn ({ data }) {
        handled.push(parseInt(data))
        return slow.opened
      }
    })
    const burst = Buffer.concat(countUp(count).map(build))
    const retained = await retainedBy(() => client.send(burst))
    t.ok(retained < MAX_RETAINED, `${burst.length} bytes retain ${retained}`)
    slow.open()
    await until(() => handled.length === count)
    t.equal(handled.join(), countUp(count).join())
  })
}

void t.test('an empty message passes through a full mailbox', async (t) => {
  const handled: string[] = []
  const slow = gate()
  const { client } = await start(t, {
    init: () => slow.opened,
    handleIn ({ data }) { handled.push(data) }
  }, { maxMailboxLength: 1 })
  await client.send(compressed('a'), compressed(''), compressed('b'))
  slow.open()
  await until(() => handled.length === 3)
  t.strictSame(handled, ['a', '', 'b'])
})

void t.test('calls wait compressed, and a cancellation behind them still applies', async (t) => {
  disableTurns(t)
  const saved: number[] = []
  const slow = gate()
  const save = createProcedure().mutation({
    input: { type: 'string' },
    async handler (document: any) {
      await slow.opened
      saved.push(parseInt(document))
    }
  })
  const { client } = await start(t, { procedures: { save } })
  const calls = countUp(20).map((ref) =>
    compressed(JSON.stringify({ $call: 'save', ref, input: `${ref}`.padEnd(500_000) })))
  const retained = await retainedBy(() => client.send(...calls, compressed('{"$leave":10}')))
  t.ok(retained < MAX_RETAINED, `retains ${retained}`)
  slow.open()
  await until(() => client.frames().length === 20)
  t.strictSame(saved, countUp(20).filter((ref) => ref !== 10))
})

// ── a batching codec

void t.test('the messages of batches stay within the limit, and keep their order', async (t) => {
  disableTurns(t)
  const slow = gate()
  let handled = 0
  let misplaced = 0
  const { client } = await start(t, {
    init: () => slow.opened,
    handleIn (number) { if (number !== Math.floor(handled++ / 10_000)) misplaced++ }
  }, { codec: jsonLines })
  const batches = countUp(10).map((number) => batch(Array(10_000).fill(number)))
  const retained = await retainedBy(() => client.send(...batches, text('10')))
  t.ok(retained < MAX_RETAINED, `retains ${retained}`)
  slow.open()
  await until(() => handled === 100_001)
  t.equal(misplaced, 0)
})

void t.test('an answer in a batch that waits is taken immediately, and only once', async (t) => {
  const handled: unknown[] = []
  const { client } = await start(t, {
    async init (_args, ws) { handled.push((await ws.ask({})).name) },
    handleIn (message) { handled.push(message) }
  }, { codec: jsonLines, maxMailboxLength: 1 })
  const { ref } = JSON.parse(String(client.frames()[0]?.payload))
  const padded = 'b'.repeat(100)
  await client.send(batch(['a']), batch([padded, { ref, name: 'Ada' }, 'c', 'd']), batch(['e']))
  t.strictSame(handled, ['Ada', 'a', padded, 'c', 'd', 'e'])
})

void t.test('a cancellation in a batch that waits applies immediately', async (t) => {
  const signals: AbortSignal[] = []
  const slow = gate()
  const save = createProcedure().mutation({
    handler (_input, { signal }) {
      signals.push(signal)
      return slow.opened
    }
  })
  const options = { codec: jsonLines, maxMailboxLength: 1 }
  const { client } = await start(t, { handleIn () {}, procedures: { save } }, options)
  const call = batch([{ $call: 'save', ref: 1 }, 'a'])
  await client.send(call, batch(['b'.repeat(100), { $leave: 1 }]))
  t.strictSame(signals.map(({ aborted }) => aborted), [true])
  slow.open()
})

void t.test('reading stays paused while a batch that has waited fills the mailbox', async (t) => {
  disableTurns(t)
  const [first, second] = [gate(), gate()]
  const { client } = await start(t, {
    init: () => first.opened,
    handleIn: (number) => number === 2 ? second.opened : undefined
  }, { codec: jsonLines, maxMailboxLength: 4 })
  await client.send(batch([1, 1, 1, 1]), batch(Array(100).fill(2)))
  first.open()
  await turns()
  t.ok(client.isPausedByServer)
  second.open()
})

void t.test('an invalid batch that waits is reported in its turn', async (t) => {
  const handled: unknown[] = []
  const slow = gate()
  const { client } = await start(t, {
    init: () => slow.opened,
    handleIn (message) { handled.push(message) },
    handleInvalid ({ kind }) { handled.push(kind) }
  }, { codec: jsonLines, maxMailboxLength: 1 })
  await client.send(batch([1]), compressed('{'.repeat(100)), batch([2]))
  slow.open()
  await until(() => handled.length === 3)
  t.strictSame(handled, [1, 'undecodable', 2])
})

void t.test('a codec that skips duplicates sees each batch only once', async (t) => {
  const seen = new Set<unknown>()
  const decodeAll = (lines: string): unknown[] =>
    jsonLines.decodeAll(lines).filter((number) => !seen.has(number) && seen.add(number))
  const handled: unknown[] = []
  const slow = gate()
  const { client } = await start(t, {
    init: () => slow.opened,
    handleIn (number) { handled.push(number) }
  }, { codec: { ...jsonLines, decodeAll }, maxMailboxLength: 1 })
  await client.send(...[0, 1, 1, 2].map((number) => batch(Array(100).fill(number))))
  slow.open()
  await until(() => handled.length === 3)
  t.strictSame(handled, [0, 1, 2])
})

void t.test('closing counts each message of the batches that wait', async (t) => {
  disableTurns(t)
  const { client, logs } = await start(t, {
    async handleIn (number, _state, ws) { if (number === 1) ws.close() }
  }, { codec: jsonLines, maxMailboxLength: 4 })
  await client.send(...countUp(5).map((number) => batch(Array(100).fill(number))))
  client.socket.end(closeFrame())
  t.equal((await closingEntry(logs))['messagesUnhandled'], 399)
})

void t.test('after a million lost messages, closing counts a batch as one', async (t) => {
  disableTurns(t)
  const slow = gate()
  const decodeAll = t.captureFn((letters: string) => letters.split(''))
  const { client, logs } = await start(t, {
    async init (_args, ws) {
      await slow.opened
      ws.close()
    },
    handleIn () {}
  }, { codec: { ...jsonLines, decodeAll }, maxMailboxLength: 1 })
  await client.send(...Array(103).fill(compressed('a'.repeat(10_000))))
  slow.open()
  await until(() => client.closeCode !== undefined)
  client.socket.end(closeFrame())
  t.equal((await closingEntry(logs))['messagesUnhandled'], 1_000_003)
  t.equal(decodeAll.calls.length, 100, 'the last three batches are not decoded')
})

// ── CPU time

void t.test('a new turn does not end a pause of the handler', async (t) => {
  let handled = 0
  let resume = (): void => {}
  const { client } = await start(t, {
    handleIn (_message, _state, ws) {
      if (++handled === 1) ws.pause()
      resume = ws.resume
    }
  })
  await client.send(...Array(65).fill(compressed(Buffer.alloc(MIB))))
  await until(() => handled === 65)
  await client.send(text('later'))
  t.equal(handled, 65)
  resume()
  await until(() => handled === 66)
})

void t.test('ref.replace first handles the reads that wait for their turn', async (t) => {
  let handled = 0
  let ref: any
  const { client } = await start(t, {
    init (_args, ws) { ref = ws.ref },
    handleIn () { handled++ }
  })
  const messages = Array(65).fill(compressed(Buffer.alloc(MIB)))
  client.write(Buffer.concat(messages)).write(Buffer.concat(messages)).write(text('last'))
  t.equal(await ref.replace(), true)
  t.equal(handled, 131)
})

void t.test('a rate limit ends the cost of decompression, and counts the rest', async (t) => {
  const { port, logs } = await startUntyped(t, {
    schema: { websocket: {} }, websocketHandler: { handleIn () {} }
  }, { websock: { compress: true, rateLimit: { messages: 2, intervalMs: 60_000 } }, level: 'info' })
  const client = await openRaw(t, port, { compress: true })
  const inflated = watchInflation(t)
  const ping = compressed('\x80')
  const message = large(0)
  client.write(Buffer.concat([message, message, ping, ...Array(50).fill(message), closeFrame()]))
  await client.ended
  t.strictSame(wire(client), ['close 1008 rate limit'])
  t.ok(inflated.bytes >= 2_000_000 && inflated.bytes < 7_000_000, `inflates ${inflated.bytes}`)
  t.equal((await closingEntry(logs))['messagesUnhandled'], 50, 'the text ping is no loss')
})
