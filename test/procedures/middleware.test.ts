import { decode, encode } from '@msgpack/msgpack'
import t from 'tap'
import { z } from 'zod'
import { typed } from '../../src/index.ts'
import { aborted, brief, procedure, start, statusError } from '../helpers/procedures/server.ts'

const INVALID_RETURNS: Record<string, (call: any) => unknown> = {
  false: () => false,
  null: () => null,
  'an error': () => statusError(403),
  'an array': () => [],
  'a promise of false': async () => false,
  'ws.push()': ({ ws }) => ws.push('forbidden')
}

for (const [name, produce] of Object.entries(INVALID_RETURNS)) {
  void t.test(`middleware that returns ${name} fails the call with 500`, async (t) => {
    const save = procedure.use((_input, call) => produce(call))
      .mutation({ handler: () => t.fail('the handler has run') })
    const mapError = (): Error => statusError(400)
    const { peer, logs } = await start(t, { save }, { handler: { mapError } })
    t.equal(brief(await peer.ask('save')), 'save 500')
    t.equal(logs.at(-1)?.err?.code, 'FST_WEBSOCK_INVALID_STEP')
  })
}

void t.test('middleware adds to the context, in order', async (t) => {
  const builder = procedure
    .use(() => ({ a: 1, b: 1 }))
    .use(async (_input, { context }) => ({ b: context.a + 1 }))
    .use(() => {})
  const get = builder.query({ handler: (_input, call) => call.context })
  const { peer } = await start(t, { get })
  t.strictSame((await peer.ask('get')).result, { a: 1, b: 2 })
})

void t.test('a result of `ws` is never sent, because it contains the state', async (t) => {
  const { peer } = await start(t, {
    leak: procedure.mutation({ input: typed(), handler: (name, { ws }) => ws[name]('normal') })
  })
  for (const name of ['ok', 'push']) peer.call('leak', name, name)
  t.strictSame(await peer.rest(), ['ok 500', 'push 500'])
  const before = peer.client.received.length
  peer.call('leak', 'stop', 'stop')
  t.equal((await peer.client.closed).code, 1000)
  t.equal(peer.client.received.length, before)
})

const INVALID_CALLS: Record<string, object> = {
  'an unknown path': { $call: 'missing' },
  'a path that is no string': { $call: false },
  'an inherited name': { $call: 'constructor' },
  'the wrong kind': { $call: 'state', kind: 'join' },
  'an empty key': { $call: 'state', key: '' },
  'a long key': { $call: 'state', key: 'x'.repeat(65) },
  'a long ref': { $call: 'state', ref: 'x'.repeat(65) },
  'a ref that is an object': { $call: 'state', ref: {} }
}

void t.test('every message with $call is a call, and an invalid one gets 400', async (t) => {
  const seen: unknown[] = []
  const record = (message: unknown): void => { seen.push(message) }
  const { peer } = await start(t, {}, { handler: { guard: record, handleIn: record } })
  for (const [name, fields] of Object.entries(INVALID_CALLS)) {
    peer.send({ ref: 1, ...fields })
    t.equal((await peer.next()).error.statusCode, 400, name)
  }
  t.strictSame(seen, [])
  peer.send('plain')
  await peer.ask('state')
  const raw = { opcode: 'text', data: 'plain' }
  t.strictSame(seen, [raw, raw, { $call: 'state', input: undefined }], 'other frames stay raw')
})

const REJECTIONS: Record<string, [guard: (ws: any) => unknown, status: number]> = {
  pushes: [(ws) => ws.push([]), 403],
  throws: [() => { throw statusError(401) }, 401],
  'returns a value': [() => 'forged', 500]
}

for (const [name, [reject, status]] of Object.entries(REJECTIONS)) {
  void t.test(`a guard that ${name} rejects the call with ${status}`, async (t) => {
    const room = procedure.join({ handler: () => t.fail('the handler has run') })
    const guard = async (_message: unknown, _state: unknown, ws: any) => reject(ws)
    const { peer } = await start(t, { room }, { handler: { guard } })
    t.equal(brief(await peer.enter('room', 1)), `1 ${status}`)
  })
}

void t.test('invalid input gets 400 with its issues, and a throwing validator 500', async (t) => {
  const handler = (): unknown => t.fail('the handler has run')
  const fail = (): never => { throw new Error('a bug') }
  const { peer, logs } = await start(t, {
    save: procedure.mutation({ input: z.object({ tags: z.array(z.string()) }), handler }),
    slow: procedure.mutation({ input: z.string().refine(fail), handler })
  }, { zod: true })
  const { error } = await peer.ask('save', { tags: Array(60).fill(1) })
  t.strictSame([error.statusCode, error.issues.length], [400, 50])
  t.strictSame(error.issues[1].path, ['tags', '1'])
  t.equal(brief(await peer.ask('slow', 'text')), 'slow 500')
  t.match(logs, [{ procedure: 'slow' }])
})

void t.test('only a declared code sends data, and only data that fits its schema', async (t) => {
  const { peer, logs } = await start(t, {
    move: procedure.mutation({
      input: typed(),
      errors: { FULL: z.object({ limit: z.number() }) },
      handler ({ code, data }) { throw statusError(409, { code, data }) }
    })
  }, { zod: true })
  const errorOf = async (code: string, data: object) =>
    (await peer.ask('move', { code, data })).error
  t.strictSame((await errorOf('FULL', { limit: 5, secret: 1 })).data, { limit: 5 })
  t.strictSame(await errorOf('OTHER', { secret: 1 }), {
    statusCode: 409, code: 'OTHER', message: 'rejected'
  })
  t.equal((await errorOf('FULL', { limit: 'five' })).statusCode, 500)
  t.match(logs, [{ procedure: 'move', err: { code: 'FST_WEBSOCK_UNSENDABLE' } }])
})

void t.test('dates round-trip, and $dates names no field that the schema hides', async (t) => {
  const Dated = z.object({ at: z.date() })
  const { peer } = await start(t, {
    echo: procedure.query({
      input: Dated, output: Dated, handler: ({ at }) => ({ at, hidden: at })
    })
  }, { zod: true })
  const at = new Date(0).toISOString()
  const $dates = { input: { at: 1, toString: { name: 1 }, deep: { deeper: 1 } }, ref: 1 }
  peer.send({ $call: 'echo', ref: 'r', input: { at }, $dates })
  t.strictSame(await peer.next(), { $reply: 'r', result: { at }, $dates: { result: { at: 1 } } })
})

void t.test('JSON Schema strips results and messages, and its dates are strings', async (t) => {
  const Dated = { type: 'object', properties: { at: { type: 'string' } } }
  const value = { at: new Date(0), hidden: 1 }
  const { peer } = await start(t, {
    get: procedure.query({ output: Dated, handler: () => value }),
    feed: procedure.stream({ message: Dated, async * handler () { yield value } })
  })
  const sent = { at: value.at.toISOString() }
  t.strictSame(await peer.ask('get'), { $reply: 'get', result: sent })
  peer.stream('feed', 'a "ref"')
  t.strictSame(await peer.take(2), [{ $to: 'a "ref"', $message: sent }, { $reply: 'a "ref"' }])
})

void t.test('an ordinary message cannot forge the fields of a call', async (t) => {
  const { peer } = await start(t, {}, {
    schemas: { receive: typed(), send: typed() },
    handler: { handleIn: (message: unknown, _state: unknown, ws: any) => ws.push(message) }
  })
  peer.send({ text: 'hi', $to: 1, $message: 1, $topic: 'a', $reply: 1, $ended: 1 })
  t.strictSame(await peer.next(), { text: 'hi' })
})

void t.test('with a batching codec, a cancel in the same frame is applied early', async (t) => {
  const codec = { opcode: 'binary', encode, decodeAll: (data: Uint8Array) => decode(data) as [] }
  const { peer } = await start(t, {
    wait: procedure.mutation({
      handler: (_input, { signal }) => aborted(signal).then(() => 'done')
    })
  }, { options: { codec } as never })
  peer.send(encode([{ $call: 'wait', ref: 1 }, { $leave: 1 }]))
  t.strictSame(decode(await peer.client.next() as Buffer), { $reply: 1, result: 'done' })
})
