import root, { type Test } from 'tap'
import { typed, type WebsockOptions } from '../../src/index.ts'
import { exactTest as test } from '../helpers/frozen-clock.ts'
import { startManual } from '../helpers/manual-link.ts'
import { aborted, brief, procedure } from '../helpers/procedures/server.ts'
import { text } from '../helpers/raw.ts'
import { gate, turns, watchProcess } from '../helpers/until.ts'

async function start (t: Test, procedures: object, options: WebsockOptions = {}) {
  const connected =
    await startManual(t, { heartbeatIntervalMs: 0, ...options }, { procedures } as never)
  const { client } = connected
  return {
    ...connected,
    send: (message: object) => client.send(text(JSON.stringify(message))),
    replies: () => client.frames()
      .map(({ payload }) => JSON.parse(String(payload)))
      .filter((message) => '$reply' in message)
      .map(brief)
  }
}

async function * count (): AsyncGenerator<number> { yield * [1, 2] }

const READ_ONE = { $call: 'feed', kind: 'stream', ref: 1, window: 1 }

for (const [definition, ms] of [[{}, 60_000], [{ stallTimeoutMs: 90_000 }, 90_000]] as const) {
  test(`a stream fails with 408 if its client stops reading for ${ms} ms`, async (t, clock) => {
    const feed = procedure.stream({ ...definition, handler: count })
    const { send, replies } = await start(t, { feed })
    await send(READ_ONE)
    t.equal(await clock.runUntil(() => replies().length > 0, 100_000), ms)
    t.strictSame(replies(), ['1 408'])
  })
}

void root.test('a stallTimeoutMs of Infinity does not overflow a real timer', async (t) => {
  const feed = procedure.stream({ stallTimeoutMs: Infinity, handler: count })
  const { send } = await start(t, { feed })
  const warnings = watchProcess(t, 'warning')
  await send(READ_ONE)
  t.strictSame(warnings, [])
})

test('a stream message may take minutes while the client keeps reading', async (t, clock) => {
  const feed = procedure.stream({ async * handler () { yield 'x'.repeat(8 * 65_536) } })
  const { client, send, replies } = await start(t, { feed })
  client.stopReading()
  await send(READ_ONE)
  for (let reads = 0; reads < 6; reads++) {
    await clock.advance(50_000)
    await client.read(1)
  }
  await client.read()
  await send({ $ack: 1, count: 1 })
  t.strictSame(replies(), ['1 ok'])
})

test('the return value of a generator is not sent', async (t) => {
  const feed = procedure.stream({
    async * handler () {
      yield 'public'
      return 'secret'
    }
  })
  const { client, send } = await start(t, { feed })
  await send({ ...READ_ONE, window: 2 })
  const received = client.frames().map(({ payload }) => JSON.parse(String(payload)))
  t.strictSame(received, [{ $to: 1, $message: 'public' }, { $reply: 1 }])
})

test('maxConcurrentCalls counts streams apart from queries and mutations', async (t) => {
  const started: string[] = []
  async function handler (input: string, call: { signal: AbortSignal }): Promise<void> {
    started.push(input)
    await aborted(call.signal)
  }
  const input = typed<string>()
  const { send } = await start(t, {
    read: procedure.query({ input, handler }),
    write: procedure.mutation({ input, concurrent: true, handler }),
    feed: procedure.stream({ input, async * handler (...args) { yield await handler(...args) } })
  }, { maxConcurrentCalls: 2 })
  for (const round of [1, 2, 3]) {
    for (const call of [{ $call: 'read' }, { $call: 'write' }, { $call: 'feed', kind: 'stream' }]) {
      const ref = `${call.$call} ${round}`
      await send({ ...call, ref, input: ref })
    }
  }
  t.strictSame(started, ['read 1', 'write 1', 'feed 1', 'feed 2'])
})

test('maxSubscriptions limits joins that subscribe to nothing', async (t) => {
  const room = procedure.join({ handler () {} })
  const { send, replies } = await start(t, { room }, { maxSubscriptions: 2 })
  for (const ref of [1, 2, 3]) await send({ $call: 'room', kind: 'join', ref })
  await send({ $leave: 1 })
  await send({ $call: 'room', kind: 'join', ref: 4 })
  t.strictSame(replies(), ['1 ok', '2 ok', '3 409', '4 ok'])
})

test('the buffer and a burst limit the broadcasts before the result of each join', async (t) => {
  let loaded = gate()
  const room = procedure.join({
    message: typed<number>(),
    async handler (_input, call) {
      await call.subscribe('room')
      await loaded.opened
    }
  })
  // A small message counts as 64 bytes, and in the burst as its frame plus 256.
  const { app, send, replies } = await start(t, { room }, { maxBufferedBytes: 64 })
  for (const [ref, broadcasts] of [1 + 4, 1 + 4, 1 + 5].entries()) {
    loaded = gate()
    await send({ $call: 'room', kind: 'join', ref })
    for (let sent = 0; sent < broadcasts; sent++) app.websock.broadcast('room', 0)
    loaded.open()
    await turns()
    await send({ $leave: ref })
  }
  t.strictSame(replies(), ['0 ok', '1 ok', '2 503'])
})

for (const [when, delayMs] of [['when it is new', 0], ['later', 10_000]] as const) {
  test(`a join may buffer 18 × maxBufferedBytes ${when}`, async (t, clock) => {
    const calls: Array<{ send (message: string): void }> = []
    const room = procedure.join({ handler (_input, call) { calls.push(call) } })
    const { client, ws, send } = await start(t, { room }, { maxBufferedBytes: 100_000 })
    await send({ $call: 'room', kind: 'join', ref: 1 })
    await clock.advance(delayMs)
    client.stopReading()
    for (let sent = 0; sent < 100 && !ws.signal.aborted; sent++) {
      calls[0]!.send('x'.repeat(25_000))
      await turns()
    }
    t.equal(Math.round(ws.bufferedBytes / 100_000), 18)
  })
}
