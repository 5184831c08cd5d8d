// The parsed inputs of a connection's calls, streams and joins are limited.
import { decode, encode } from '@msgpack/msgpack'
import t, { type Test } from 'tap'
import { typed, type WebsockOptions } from '../../src/index.ts'
import { exactTest } from '../helpers/frozen-clock.ts'
import { startManual } from '../helpers/manual-link.ts'
import { KIB, MIB, retainedBy } from '../helpers/memory.ts'
import { brief, procedure, start } from '../helpers/procedures/server.ts'
import { binary, text } from '../helpers/raw.ts'
import { gate, turns } from '../helpers/until.ts'

/** Each limit is 320,000 bytes. */
const OPTIONS = { maxMessageBytes: 10_000, maxMailboxBytes: 10_000, maxSubscriptions: 150 }
/** 6 kB of JSON. Once parsed, two of these fit, and three do not. */
const LARGE = Array.from({ length: 2_000 }, () => [])
/** Larger than the whole limit once parsed. */
const LARGEST = Array.from({ length: 1_000 }, () => ({ 34: 0 }))

/** Handlers ignore their signals, and run until the test calls `finish` with their ref. */
async function startCalls (t: Test, options: WebsockOptions = {}) {
  const running = new Map<string, () => void>()
  const ended = gate()
  const wait = (ref: string): Promise<unknown> =>
    Promise.race([ended.opened, new Promise<void>((resolve) => { running.set(ref, resolve) })])
  const input = typed()
  const procedures = {
    read: procedure.query({ input, handler: (_input, { ref }) => wait(ref) }),
    write: procedure.mutation({ input, concurrent: true, handler: (_input, { ref }) => wait(ref) }),
    tidy: procedure.query({
      input, async handler (_input, call) { call.defer(() => wait(call.ref)) }
    }),
    tidySync: procedure.query({
      input, handler (_input, call) { call.defer(() => wait(call.ref)) }
    }),
    tidyFailed: procedure.query({
      input,
      handler (_input, call) {
        call.defer(() => wait(call.ref))
        throw Object.assign(new Error('not found'), { statusCode: 404 })
      }
    }),
    feed: procedure.stream({ input, async * handler (_input, { ref }) { await wait(ref) } }),
    room: procedure.join({ input, handler () {} }),
    load: procedure.join({ input, concurrent: true, handler: (_input, { ref }) => wait(ref) })
  }
  const handler = { procedures, handleInfo () {} } as never
  const started = await startManual(t, { ...OPTIONS, heartbeatIntervalMs: 0, ...options }, handler)
  t.teardown(() => ended.open())
  const { client } = started
  const send = async (message: object): Promise<void> => {
    await client.send(text(JSON.stringify(message)))
    await turns()
  }
  const replies = (): any[] => client.frames().map(({ payload }) => JSON.parse(String(payload)))
  return {
    ...started,
    send,
    replies,
    outcomes: () => replies().map(brief),
    started: () => [...running.keys()].join(''),
    async sendEach (refs: string, call: object) {
      for (const ref of refs) await send({ input: LARGE, ...call, ref })
    },
    async finish (ref: string) {
      running.get(ref)?.()
      await turns()
    }
  }
}

const READ = { $call: 'read' }
const FEED = { $call: 'feed', kind: 'stream' }
const ROOM = { $call: 'room', kind: 'join' }

for (const $call of ['read', 'write', 'tidy', 'tidySync']) {
  void t.test(`calls of \`${$call}\` above the limit wait in order, and none fails`, async (t) => {
    const { sendEach, started, finish, outcomes } = await startCalls(t)
    await sendEach('abcde', { $call })
    t.equal(started(), 'abc')
    await finish('b')
    t.equal(started(), 'abcd')
    for (const ref of 'acde') await finish(ref)
    t.strictSame(outcomes().sort(), ['a ok', 'b ok', 'c ok', 'd ok', 'e ok'])
  })
}

void t.test('a mutation also counts the frame that it retains', async (t) => {
  const input = 'x'.repeat(9_000)
  const refs = Array.from({ length: 40 }, (_, n) => String.fromCharCode(65 + n)).join('')
  const countStarted = async ($call: string): Promise<number> => {
    const { sendEach, started } = await startCalls(t, { maxConcurrentCalls: 100 })
    await sendEach(refs, { $call, input })
    return started().length
  }
  const queries = await countStarted('read')
  const mutations = await countStarted('write')
  t.ok(mutations < queries * 2 / 3, `${mutations} mutations run, and ${queries} queries`)
})

void t.test("a mutation with a random ref of the library's client retains no frame", async (t) => {
  const input = 'x'.repeat(9_000)
  const countStarted = async (call: object): Promise<number> => {
    const { send, started } = await startCalls(t, { maxConcurrentCalls: 100 })
    for (let n = 0; n < 40; n++) {
      const ref = String(1e14 + n)
      await send({ ref, sequence: `a:${n}`, input, ...call, ...'key' in call && { key: ref } })
    }
    return started().length / 15
  }
  const queries = await countStarted({ $call: 'read' })
  t.equal(await countStarted({ $call: 'write' }), queries)
  t.ok(await countStarted({ $call: 'write', key: true }) < queries * 2 / 3, 'unless it has a key')
  t.ok(await countStarted({ $call: 'write', sequence: undefined }) < queries * 2 / 3)
})

void t.test('the mutations of a batch count its frame once, until the last ends', async (t) => {
  const decodeAll = (frame: string): unknown[] => JSON.parse(frame).calls
  const codec = { opcode: 'text', encode: JSON.stringify, decodeAll } as const
  const { send, started, finish } = await startCalls(t, { codec, maxConcurrentCalls: 200 })
  const sendBatch = (refs: string[]): Promise<void> => send({
    calls: refs.map((ref) => ({ $call: 'write', ref })), padding: 'x'.repeat(8_000)
  })
  const buildRefs = (first: number): string[] =>
    Array.from({ length: 50 }, (_, n) => String.fromCharCode(first + n))

  const shared = buildRefs(0x100)
  await sendBatch(shared)
  t.equal(started(), shared.join(''))

  for (const ref of shared.slice(1)) await finish(ref)
  for (const ref of buildRefs(0x200).slice(0, 40)) await sendBatch([ref])
  t.notOk(started().includes('\u0227'), 'frames of their own exceed the limit')
  await finish(shared[0]!)
  t.ok(started().includes('\u0227'), 'the shared frame has made room')
})

void t.test('a mutation of a batch retains no parsed field but its input', async (t) => {
  const decodeAll = (frame: string): unknown[] => [JSON.parse(frame)]
  const codec = { opcode: 'text', encode: JSON.stringify, decodeAll } as const
  const { send, started } = await startCalls(t, { codec, maxMessageBytes: MIB })
  const padding = Array.from({ length: 50_000 }, () => ({}))
  const bytes = await retainedBy(async () => {
    for (const ref of 'abcdef') await send({ $call: 'write', ref, padding })
  })
  t.equal(started(), 'abcdef')
  t.ok(bytes < 6 * MIB, `${bytes} bytes`)
})

void t.test('a call that throws synchronously counts until its cleanups finish', async (t) => {
  const { sendEach, finish, outcomes } = await startCalls(t)
  await sendEach('abcd', { $call: 'tidyFailed' })
  t.strictSame(outcomes(), ['a 404', 'b 404', 'c 404'])
  await finish('a')
  t.strictSame(outcomes().at(-1), 'd 404')
})

void t.test('calls that wait for a slot count, until they are cancelled', async (t) => {
  const { send, sendEach, outcomes } = await startCalls(t, { maxConcurrentCalls: 1 })
  await sendEach('abc', READ)
  await send({ ...ROOM, ref: 'later' })
  t.strictSame(outcomes(), [])
  await send({ $leave: 'b' })
  t.strictSame(outcomes(), ['b 499', 'later ok'])
})

void t.test('a cancelled or replaced call counts while its handler runs', async (t) => {
  const { send, sendEach, started, finish } = await startCalls(t)
  await sendEach('a', READ)
  await send({ $leave: 'a' })
  await sendEach('bbc', READ)
  t.equal(started(), 'ab')
  await finish('a')
  t.equal(started(), 'abc')
})

void t.test('one input of each kind fits, whatever its size', async (t) => {
  const { send, started, outcomes } = await startCalls(t)
  await send({ ...READ, ref: 'a', input: LARGEST })
  await send({ ...FEED, ref: 'b', input: LARGEST })
  await send({ ...ROOM, ref: 'c', input: LARGEST })
  t.equal(started(), 'ab')
  t.strictSame(outcomes(), ['c ok'])
})

void t.test('many small calls do not wait for each other', async (t) => {
  const { send, started } = await startCalls(t, { maxConcurrentCalls: 300 })
  for (let ref = 100; ref < 400; ref++) await send({ ...READ, ref, input: { ids: [1, 2] } })
  t.equal(started().length, 3 * 300)
})

void t.test('a join with a tiny input fits beside the largest one', async (t) => {
  const { send, outcomes } = await startCalls(t)
  const inputs = [LARGEST, { room: 'lobby' }, 'lobby', { rooms: [] }, { room: 'x'.repeat(200) }]
  for (const [ref, input] of inputs.entries()) await send({ ...ROOM, ref, input })
  t.strictSame(outcomes(), ['0 ok', '1 ok', '2 ok', '3 409', '4 409'])
})

void t.test('a stream above the limit fails with 429, until another has ended', async (t) => {
  const { sendEach, started, finish, replies } = await startCalls(t)
  await sendEach('abc', FEED)
  const message = /320000 bytes of parsed input in streams.*maxMailboxBytes.*end a stream/
  t.match(replies(), [
    { $reply: 'c', error: { statusCode: 429, code: 'FST_WEBSOCK_TOO_MANY_CALLS', message } }
  ])
  await finish('a')
  await sendEach('d', FEED)
  t.equal(started(), 'abd')
})

void t.test('a join above the limit fails with 409, until another has ended', async (t) => {
  const { send, sendEach, replies, outcomes } = await startCalls(t)
  await sendEach('abc', ROOM)
  const message = /320000 bytes of parsed input in joins.*maxMailboxBytes.*leave a room/
  t.match(replies()[2].error, { code: 'FST_WEBSOCK_TOO_MANY_JOINS', message })
  await sendEach('b', ROOM)
  await send({ $leave: 'a' })
  await sendEach('de', ROOM)
  t.strictSame(outcomes(), ['a ok', 'b ok', 'c 409', 'b ok', 'd ok', 'e 409'])
})

void t.test('a join that was left counts while its handler runs', async (t) => {
  const { send, sendEach, finish, outcomes } = await startCalls(t)
  await sendEach('ab', { ...ROOM, $call: 'load' })
  await send({ $leave: 'a' })
  await sendEach('c', ROOM)
  await finish('a')
  await sendEach('d', ROOM)
  t.strictSame(outcomes(), ['a 499', 'c 409', 'd ok'])
})

void t.test('joins that fill the limit fit again, in reverse and with positions', async (t) => {
  const first = await startCalls(t)
  const joins: object[] = []
  while (!first.outcomes().at(-1)?.endsWith('409')) {
    const ref = joins.length
    joins.push({ ...ROOM, ref, input: ref === 0 ? LARGE : { ids: Array(100).fill(ref) } })
    await first.send(joins[ref] as object)
  }
  joins.pop()
  const second = await startCalls(t)
  for (const join of joins.reverse()) await second.send({ ...join, since: 'x'.repeat(64) })
  t.strictSame(second.outcomes().filter((outcome) => !outcome.endsWith('ok')), [])
})

for (const option of ['maxMessageBytes', 'maxMailboxBytes']) {
  void t.test(`${option} raises the limit`, async (t) => {
    const { sendEach, outcomes } = await startCalls(t, { [option]: 15_000 })
    await sendEach('abcd', ROOM)
    t.strictSame(outcomes(), ['a ok', 'b ok', 'c ok', 'd 409'])
  })
}

void t.test('each call of a batch counts with its own input', async (t) => {
  const decodeAll = (frame: string): unknown[] => [JSON.parse(frame)].flat()
  const codec = { opcode: 'text', encode: JSON.stringify, decodeAll } as const
  const { send, outcomes } = await startCalls(t, { codec })
  await send([{ ...ROOM, ref: 'a', input: LARGE }, { ...ROOM, ref: 'b' }])
  await send([{ ...ROOM, ref: 'c', input: LARGE }, { ...ROOM, ref: 'd' }])
  await send([{ ...ROOM, ref: 'e', input: LARGE }, { ...ROOM, ref: 'f' }])
  t.strictSame(outcomes(), ['a ok', 'b ok', 'c ok', 'd ok', 'e 409', 'f ok'])
})

exactTest('calls above the limit cannot block infos forever', async (t, clock) => {
  const { sendEach, ws, client, logs } = await startCalls(t, { callbackTimeoutMs: 2_000 })
  await sendEach('abc', READ)
  ws.post('banned')
  await clock.runUntil(() => client.closeCode === 1011, 3_000)
  const err = { code: 'FST_WEBSOCK_CALLBACK_TIMEOUT', message: /inputs.*maxMailboxBytes/ }
  t.match(logs.filter(({ level }) => level === 50), [{ err }])
})

void t.test('the bytes in an input do not retain the rest of their socket read', async (t) => {
  const inputs: Uint8Array[] = []
  const room = procedure.join({ input: typed(), handler (input) { inputs.push(input) } })
  const codec = { opcode: 'binary', encode, decode } as never
  const { client } = await startManual(t, { codec }, { procedures: { room } } as never)
  const join = (ref: number, length: number): Buffer =>
    binary(Buffer.from(encode({ ...ROOM, ref, input: new Uint8Array(length) })))
  await client.send(Buffer.concat([join(1, 16), join(2, 30 * KIB)]))
  t.ok((inputs[0] as Uint8Array).buffer.byteLength < KIB)
})

void t.test('a name that was cut from a message does not retain that message', async (t) => {
  const enter = procedure.mutation({
    input: typed(),
    handler (input, { ws }) {
      ws.subscribe(input.trim())
      ws.track(input.trim(), input.trim(), {})
    }
  })
  const { peer } = await start(t, { enter })
  const bytes = await retainedBy(async () => {
    for (let index = 0; index < 20; index++) {
      t.notOk((await peer.ask('enter', `the room number ${index}`.padEnd(MIB / 2))).error)
    }
  })
  t.ok(bytes < 4 * MIB, `${bytes} bytes`)
})
