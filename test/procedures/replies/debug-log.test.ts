import t, { type Test } from 'tap'
import { z } from 'zod'
import { createCaller, typed } from '../../../src/index.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { aborted, procedure, start, statusError } from '../../helpers/procedures/server.ts'
import type { LogLine } from '../../helpers/server.ts'
import { turns, until } from '../../helpers/until.ts'

const SECRET = 'hunter2'
const SUCCEEDED = 'a websocket call succeeded'
const FAILED = 'a websocket request failed'

const procedures = {
  echo: procedure.query({ input: typed(), handler: (input) => input }),
  buy: procedure.mutation({
    input: z.object({ items: z.array(z.object({ quantity: z.number() })) }),
    handler () {}
  }),
  mapped: procedure.mutation({ handler () { throw new Error('duplicate key') } }),
  declared: procedure.mutation({
    errors: { FULL: typed() },
    handler (_input, { error }) { throw error('FULL', SECRET, { statusCode: 409 }) }
  }),
  talk: procedure.query({ handler: (_input, { log }) => log.info('hello') }),
  slow: procedure.query({ handler: () => new Promise((resolve) => setTimeout(resolve, 250)) }),
  wait: procedure.query({
    async handler (_input, { signal }) {
      await aborted(signal)
      signal.throwIfAborted()
    }
  }),
  write: procedure.mutation({ concurrent: true, handler: (_input, { signal }) => aborted(signal) }),
  rows: procedure.stream({ async * handler () { yield * [SECRET, SECRET] } }),
  room: procedure.join({
    handler (_input, { end }) { void turns().then(() => end(new Error('room is gone'))) }
  })
}

async function startLogging (t: Test, level = 'debug') {
  const mapError = (): Error => statusError(422, { code: 'MAPPED' })
  const started = await start(t, procedures, { level, zod: true, handler: { mapError } })
  const caller: any = createCaller(procedures, { server: started.server.app, mapError } as never)
  const entriesOf = (ref: string): LogLine[] => started.logs.filter((entry) => entry.ref === ref)
  return { ...started, caller, entriesOf }
}

const OUTCOMES: Array<[path: string, input: unknown, entry: object]> = [
  ['echo', SECRET, { msg: SUCCEEDED, statusCode: 200 }],
  ['buy', { items: [{ quantity: SECRET }] },
    { msg: FAILED, statusCode: 400, invalidFields: ['input/items/0/quantity'] }],
  ['mapped', undefined,
    { msg: FAILED, statusCode: 422, code: 'MAPPED', err: { message: 'duplicate key' } }],
  ['declared', undefined, { msg: FAILED, statusCode: 409, code: 'FULL' }]
]

for (const [path, input, entry] of OUTCOMES) {
  void t.test(`a call of \`${path}\` has one entry, without its values`, async (t) => {
    const { peer, caller, logs, entriesOf } = await startLogging(t)
    await peer.ask(path, input)
    await Promise.allSettled([caller[path](input, { ref: 'direct' })])
    for (const ref of [path, 'direct']) {
      t.equal(entriesOf(ref).length, 1)
      t.match(entriesOf(ref)[0], { ...entry, level: 20, procedure: path, durationMs: Number })
    }
    t.notMatch(JSON.stringify(logs), SECRET)
  })
}

void t.test('a stream has one entry, at its end', async (t) => {
  const { peer, caller, entriesOf } = await startLogging(t)
  peer.stream('rows', 'socket')
  await peer.take(3)
  for await (const row of caller.rows(undefined, { ref: 'direct' })) t.equal(row, SECRET)
  const left = caller.rows(undefined, { ref: 'left' })
  await left.next()
  await left.return()
  const statuses = ['socket', 'direct', 'left']
    .map((ref) => entriesOf(ref).map(({ statusCode }) => statusCode))
  t.strictSame(statuses, [[200], [200], [499]])
})

void t.test('a cancelled call and an unanswered one have one entry each', async (t) => {
  const { peer, caller, entriesOf } = await startLogging(t)
  for (const ref of ['cancelled', 'lost']) peer.call('wait', ref)
  peer.call('write', 'late')
  peer.leave('cancelled')
  await peer.rest()
  peer.client.close()
  await until(() => entriesOf('lost').length > 0 && entriesOf('late').length > 0)
  await t.rejects(caller.wait(undefined, { ref: 'direct', signal: AbortSignal.abort() }))
  const outcomes = ['cancelled', 'direct', 'lost', 'late']
    .map(entriesOf)
    .map((entries) => entries.map(({ statusCode, unanswered }) => ({ statusCode, unanswered })))
  t.strictSame(outcomes, [
    [{ statusCode: 499, unanswered: undefined }],
    [{ statusCode: 499, unanswered: undefined }],
    [{ statusCode: undefined, unanswered: true }],
    [{ statusCode: 200, unanswered: true }]
  ])
})

void t.test('the error of `call.end` is logged as it was before mapError', async (t) => {
  const { peer, entriesOf } = await startLogging(t)
  peer.join('room', 'a')
  await peer.take(2)
  t.match(entriesOf('a'), [{ msg: SUCCEEDED }, { statusCode: 422, err: { message: /is gone/ } }])
})

test('the entry has the duration of the call', async (t, clock) => {
  const { peer, entriesOf } = await startLogging(t)
  peer.call('slow', 'a')
  await peer.rest()
  await clock.advance(250)
  t.equal(entriesOf('a')[0]?.durationMs, 250)
})

void t.test('`call.log` names the call, and level info has no other entry', async (t) => {
  const { peer, caller, logs } = await startLogging(t, 'info')
  peer.send({ $call: 'talk', ref: 1, key: 'order-7' })
  peer.call('talk', 2)
  await peer.take(2)
  await caller.talk(undefined, { ref: 'direct' })
  const entries = logs.filter(({ procedure }) => procedure === 'talk')
  t.strictSame(entries.map(({ msg, ref }) => [msg, ref]),
    [['hello', 'order-7'], ['hello', '2'], ['hello', 'direct']])
  t.match(entries[0], { route: '/', websocket: String, reqId: String })
})

void t.test('the entry of a malformed call names the procedure and the mistake', async (t) => {
  const { peer, entriesOf } = await startLogging(t)
  peer.send({ $call: 'ecko', ref: 'misspelled', input: SECRET })
  peer.send({ $call: 'room', ref: 'as a query' })
  peer.send({ $call: 'x'.repeat(5000), ref: 'long' })
  await peer.take(3)
  const entry = { msg: FAILED, statusCode: 400, durationMs: Number }
  t.match(entriesOf('misspelled'), [{ ...entry, procedure: 'ecko', reason: /has no procedure/ }])
  t.match(entriesOf('as a query'), [{ ...entry, procedure: 'room', reason: /must be join/ }])
  t.equal(entriesOf('long')[0]?.procedure, `${'x'.repeat(100)}…`)
  t.notMatch(JSON.stringify(entriesOf('misspelled')), SECRET)
})

void t.test('a call whose handler never returns has its entry after the close', async (t) => {
  const handler = (): Promise<void> => new Promise(() => {})
  const hanging = { read: procedure.query({ handler }), write: procedure.mutation({ handler }) }
  const options = { terminateTimeoutMs: 10 }
  const { peer, logs } = await start(t, hanging, { level: 'debug', options })
  peer.call('read', 'a')
  peer.call('write', 'b')
  peer.client.close()
  await until(() => logs.some(({ msg }) => msg === 'websocket closed'))
  const entries = logs.filter(({ msg }) => msg === 'a websocket call was aborted')
  t.strictSame(entries.map(({ procedure, ref, unanswered }) => [procedure, ref, unanswered]),
    [['read', 'a', true], ['write', 'b', true]])
})
