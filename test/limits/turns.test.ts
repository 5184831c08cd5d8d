// A busy connection waits for the next turn of the event loop, and loses nothing by that. Time
// passes only when a test spends it, so the work in each turn is the same on every machine.
import zlib from 'node:zlib'
import t, { type Test } from 'tap'
import { createProcedure, type WebsockOptions } from '../../src/index.ts'
import { captureBuiltin } from '../helpers/builtins.ts'
import { compressed } from '../helpers/compressed.ts'
import { connectManually, DEFLATE_OFFER, startManualRoute } from '../helpers/manual-link.ts'
import { closeFrame, frame, openRaw, text, wire, wireUntilClose } from '../helpers/raw.ts'
import type { LogLine, UntypedRoute } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

const COUNT = 40
const WORK_MS = 2
/** Three pieces use up a slice. The first slice of a burst ends in the turn of the second. */
const MAX_PER_TURN = 6

const countUp = (length: number): number[] => Array.from({ length }, (_none, number) => number)
const NUMBERS = countUp(COUNT)
const BURST = NUMBERS.map((number) => text(`${number}`))
const REPLIES = NUMBERS.map((number) => `text ${number}`)
const CALLS = NUMBERS.map((ref) => text(JSON.stringify({ $call: 'run', ref, input: ref })))

/** Replaces `performance.now`, and records the pieces of work and their turns. */
class Work {
  readonly done: unknown[] = []
  mostPerTurn = 0
  #now = Math.ceil(performance.now())
  #inTurn = 0

  constructor (t: Test) {
    performance.now = () => this.#now
    t.teardown(() => { Reflect.deleteProperty(performance, 'now') })
  }

  spend (piece: unknown): void {
    if (this.#inTurn === 0) setImmediate(() => { this.#inTurn = 0 })
    this.mostPerTurn = Math.max(this.mostPerTurn, ++this.#inTurn)
    this.#now += WORK_MS
    this.done.push(piece)
  }

  async check (t: Test, maxPerTurn = MAX_PER_TURN): Promise<void> {
    await until(() => this.done.length >= COUNT)
    t.strictSame(this.done, NUMBERS, 'everything is handled once, in order')
    t.ok(this.mostPerTurn <= maxPerTurn, `${this.mostPerTurn} in one turn`)
  }
}

type Handler = UntypedRoute['websocketHandler']

async function start (t: Test, build: (work: Work) => Handler, options: WebsockOptions = {}) {
  const work = new Work(t)
  const server = await startManualRoute(t, {
    schema: { websocket: { receive: { type: 'number' }, send: {} } },
    websocketHandler: build(work)
  }, { websock: options, level: 'info' }, DEFLATE_OFFER)
  return { ...server, work }
}

const ECHOES: Record<string, (work: Work) => Handler> = {
  'a sync handler': (work) => ({
    handleIn (number, _state, ws) {
      work.spend(number)
      return ws.push(number)
    }
  }),
  'a handler that awaits only microtasks': (work) => ({
    async handleIn (number, _state, ws) {
      await Promise.resolve()
      work.spend(number)
      return ws.push(number)
    }
  }),
  'a guard': (work) => ({
    guard (number: number) { work.spend(number) },
    handleIn: (number, _state, ws) => ws.push(number)
  })
}
const echo = ECHOES['a sync handler']!

for (const [kind, build] of Object.entries(ECHOES)) {
  void t.test(kind, async (t) => {
    await t.test('takes turns within one read', async (t) => {
      const { client, work } = await start(t, build)
      await client.send(...BURST)
      await work.check(t)
    })

    await t.test('takes turns across reads', async (t) => {
      const { client, work } = await start(t, build)
      client.write(Buffer.concat(BURST.slice(0, 10)))
      await until(() => work.done.length > 0)
      for (const bytes of BURST.slice(10)) client.write(Buffer.from(bytes))
      await work.check(t)
    })

    await t.test('takes turns after the socket is reset', async (t) => {
      const { port, work } = await start(t, build)
      const client = await openRaw(t, port)
      client.write(Buffer.concat(BURST))
      await until(() => work.done.length > 0)
      client.socket.resetAndDestroy()
      await work.check(t)
    })

    await t.test('replies to all messages before a later close frame', async (t) => {
      const { client, work } = await start(t, build)
      client.write(Buffer.concat(BURST))
      await until(() => work.done.length > 0)
      client.write(closeFrame(1000))
      t.strictSame(await wireUntilClose(client), [...REPLIES, 'close 1000'])
    })

    await t.test('replies to all messages before a FIN', async (t) => {
      const { client, work } = await start(t, build)
      client.socket.end(Buffer.concat(BURST))
      await work.check(t)
      await until(() => client.frames().length === COUNT)
      t.strictSame(wire(client), REPLIES)
    })

    await t.test('replies to all messages before the close frame of a drain', async (t) => {
      const { app, client } = await start(t, build)
      client.write(Buffer.concat(BURST))
      const drained = app.websock.drain()
      t.strictSame((await wireUntilClose(client)).slice(0, -1), REPLIES)
      client.socket.end(closeFrame())
      await drained
    })
  })
}

void t.test('replies precede a close frame in the same read', async (t) => {
  const { client } = await start(t, echo)
  await client.send(...BURST, closeFrame(1000))
  t.strictSame(await wireUntilClose(client), [...REPLIES, 'close 1000'])
})

void t.test('replies precede a protocol error in the same read', async (t) => {
  const { client } = await start(t, echo)
  await client.send(...BURST, frame(3, ''))
  t.strictSame((await wireUntilClose(client)).slice(0, -1), REPLIES)
})

void t.test('the work of one connection does not use up the slice of another', async (t) => {
  let cheapDone = 0
  const { app, client, work } = await start(t, (work) => ({
    handleIn (number) {
      if (number < COUNT) return work.spend(number)
      return Promise.resolve().then(() => { cheapDone++ })
    }
  }))
  const other = await connectManually(t, app)
  // These make the client wait first, so it resumes ahead of the other one in each turn.
  client.write(Buffer.concat([...BURST.slice(0, 6), ...NUMBERS.map(() => text(`${COUNT}`))]))
  other.write(Buffer.concat(BURST))
  await until(() => cheapDone === COUNT)
  t.ok(work.done.length < COUNT, `it has waited for ${work.done.length} expensive messages`)
})

void t.test('a question after a reset does not cost the later messages', async (t) => {
  const { client, logs, work } = await start(t, (work) => ({
    async handleIn (number, _state, ws) {
      work.spend(number)
      if (number === COUNT / 2) await ws.ask({})
    }
  }))
  client.write(Buffer.concat(BURST))
  client.reset()
  await until(() => logs.some(({ msg }) => msg === 'websocket closed'))
  t.strictSame(work.done, NUMBERS)
  t.strictSame(logs.filter(({ level }) => level >= 40), [])
})

void t.test('a rate limit that waits drops no call of a read after a reset', async (t) => {
  const { client, logs, work } = await start(t, (work) => {
    const handler = (number: unknown): void => work.spend(number)
    const run = createProcedure().mutation({ input: { type: 'number' }, handler })
    return { handleIn () {}, procedures: { run } }
  }, { rateLimit: { messages: 10, intervalMs: 60_000, over: 'wait' } })
  client.write(Buffer.concat(CALLS))
  client.reset()
  await until(() => logs.some(({ msg }) => msg === 'websocket closed'))
  t.strictSame(work.done, NUMBERS)
})

void t.test('invalid messages take turns', async (t) => {
  const { client, work } = await start(t, (work) => ({
    handleIn () {},
    handleInvalid () { work.spend(work.done.length) }
  }))
  await client.send(...NUMBERS.map(() => text('{')))
  await work.check(t)
})

void t.test('pings that wait in the mailbox take turns', async (t) => {
  const slow = gate()
  const { client, work } = await start(t, (work) => ({
    init: () => slow.opened,
    handleIn () {},
    handleControl ({ data }) { work.spend(Number(data)) }
  }))
  await client.send(...NUMBERS.map((number) => frame(9, `${number}`)))
  slow.open()
  await work.check(t)
})

void t.test('the messages of one batch take turns', async (t) => {
  const codec = { opcode: 'text' as const, decodeAll: JSON.parse, encode: JSON.stringify }
  const { client, work } = await start(t, echo, { codec })
  await client.send(text(JSON.stringify(NUMBERS)), closeFrame(1000))
  await work.check(t)
  t.strictSame(await wireUntilClose(client), [...REPLIES, 'close 1000'])
})

void t.test('decompression takes turns, even if no callback runs', async (t) => {
  const slow = gate()
  const blocked = (): Handler => ({ init: () => slow.opened, handleIn () {} })
  const { client, work } = await start(t, blocked, { compress: true })
  const { inflateRawSync } = zlib
  captureBuiltin(t, zlib, 'inflateRawSync', (data: Buffer, options: zlib.ZlibOptions) => {
    work.spend(work.done.length)
    return inflateRawSync(data, options)
  })
  await client.send(...NUMBERS.map((number) => compressed(`${number}`)))
  await work.check(t)
  slow.open()
})

void t.test('queries that wait for a slot take turns', async (t) => {
  const { client, work } = await start(t, (work) => {
    const run = createProcedure().query({
      input: { type: 'number' },
      async handler (number) {
        await Promise.resolve()
        work.spend(number)
      }
    })
    return { handleIn () {}, procedures: { run } }
  }, { maxConcurrentCalls: 2 })
  client.write(Buffer.concat(CALLS))
  await until(() => work.done.length > 0)
  client.write(closeFrame(1000))
  await work.check(t, MAX_PER_TURN + 2)
  t.equal((await wireUntilClose(client)).length, COUNT + 1, 'every query is answered')
})

void t.test('a kick counts the mutations that wait for their turn as unhandled', async (t) => {
  let ref: any
  const { client, logs, work } = await start(t, (work) => {
    const run = createProcedure().mutation({
      input: { type: 'number' },
      concurrent: true,
      async handler (number) {
        await Promise.resolve()
        work.spend(number)
      }
    })
    return { init (_args, ws) { ref = ws.ref }, handleIn () {}, procedures: { run } }
  }, { maxConcurrentCalls: 1 })
  client.write(Buffer.concat(CALLS))
  await until(() => work.done.length > 0)
  ref.close(4000)
  await wireUntilClose(client)
  client.socket.end(closeFrame(4000))
  const findEntry = (): LogLine | undefined => logs.find(({ msg }) => msg === 'websocket closed')
  await until(() => findEntry() !== undefined)
  t.ok(work.done.length < COUNT)
  t.equal(findEntry()?.['messagesUnhandled'], COUNT - work.done.length)
})

void t.test('the rate limit allows for what was sent while the connection waited', async (t) => {
  // The burst takes two intervals, in which the client may send more than a bucket holds.
  const rateLimit = { messages: COUNT, intervalMs: COUNT * WORK_MS / 2 }
  const { client } = await start(t, (work) => ({
    handleIn (number, _state, ws) {
      if (number < COUNT) work.spend(number)
      return ws.push(number)
    }
  }), { rateLimit })
  await client.send(...BURST, ...Array(1.5 * COUNT).fill(text(`${COUNT}`)), closeFrame(1000))
  const frames = await wireUntilClose(client)
  t.strictSame([frames.length, frames.at(-1)], [2.5 * COUNT + 1, 'close 1000'])
})

void t.test('a client that exceeds the rate limit is still closed', async (t) => {
  const { client } = await start(t, echo, { rateLimit: { messages: 20, intervalMs: 60_000 } })
  await client.send(...BURST)
  t.strictSame(await wireUntilClose(client), [...REPLIES.slice(0, 20), 'close 1008 rate limit'])
})

void t.test('infos do not overflow behind messages that wait for their turn', async (t) => {
  let infos = 0
  const { app, client, work } = await start(t, (work) => ({
    init (_args, ws) { ws.subscribe('news') },
    async handleIn (number) { work.spend(number) },
    handleInfo () { infos++ }
  }), { maxMailboxInfos: 8 })
  client.write(Buffer.concat(BURST))
  let published = 0
  await until(() => {
    app.websock.publish('news', published++)
    return published === COUNT
  })
  await until(() => infos === COUNT || client.closeCode !== undefined)
  t.strictSame([work.done, client.closeCode], [NUMBERS, undefined])
})

void t.test('an info that precedes a kick is sent while messages wait', async (t) => {
  let ref: any
  const { client, work } = await start(t, (work) => ({
    init (_args, ws) { ref = ws.ref },
    async handleIn (number) { work.spend(number) },
    handleInfo: (info: string, _state: unknown, ws: any) => ws.push(info)
  }))
  client.write(Buffer.concat(BURST))
  await until(() => work.done.length > 0)
  const handled = work.done.length
  ref.post('banned')
  ref.close(4000)
  t.strictSame(await wireUntilClose(client), ['text "banned"', 'close 4000'])
  t.equal(work.done.length, handled)
})

for (const [terminateTimeoutMs, isComplete] of [[5000, true], [WORK_MS * 10, false]] as const) {
  void t.test(`with 'drop', ref.replace reads a burst for ${terminateTimeoutMs} ms`, async (t) => {
    let ref: any
    const { client, work } = await start(t, (work) => ({
      ...echo(work),
      init (_args, ws) { ref = ws.ref }
    }), { terminateTimeoutMs, shutdownMessages: 'drop' })
    client.write(Buffer.concat([...BURST, ...BURST, ...BURST, ...BURST]))
    t.equal(await ref.replace(), isComplete)
    t.equal(work.done.length === 4 * COUNT, isComplete)
  })
}
