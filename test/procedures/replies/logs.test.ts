import { AsyncLocalStorage } from 'node:async_hooks'
import t from 'tap'
import { typed } from '../../../src/index.ts'
import { aborted, brief, procedure, start, statusError } from '../../helpers/procedures/server.ts'
import { gate } from '../../helpers/until.ts'

for (const kind of ['query', 'mutation'] as const) {
  void t.test(`the failure of a ${kind} is logged and counted by its path`, async (t) => {
    const move = procedure[kind]({ async handler () { throw new Error('bug') } })
    const { peer, logs, websock } = await start(t, { cards: { move } })
    t.strictSame((await peer.ask('cards.move')).error, {
      statusCode: 500, code: 'INTERNAL_SERVER_ERROR', message: 'Internal Server Error'
    })
    t.match(logs, [{ callback: 'procedure', procedure: 'cards.move', err: { message: 'bug' } }])
    t.match(websock.stats().routes['/']?.requests?.['cards.move'], { 200: 0, 500: 1 })
  })
}

const AFTER_ABORT: Record<string, [create: (reason: unknown) => unknown, entries: number]> = {
  'the reason': [(reason) => reason, 0],
  'an error that it has caused': [(cause) => new Error('wrapped', { cause }), 0],
  'an AbortError': [() => new DOMException('aborted', 'AbortError'), 0],
  'any other error': [() => new Error('bug'), 1],
  undefined: [() => undefined, 1]
}

for (const [name, [create, entries]] of Object.entries(AFTER_ABORT)) {
  void t.test(`after an abort, ${name} is logged ${entries} times in all`, async (t) => {
    const get = procedure.query({
      async handler (_input, { signal }) {
        await aborted(signal)
        throw create(signal.reason)
      }
    })
    const { peer, logs } = await start(t, { get })
    for (const ref of [1, 2]) {
      peer.call('get', ref)
      await peer.rest()
      peer.leave(ref)
      t.strictSame(await peer.rest(), [`${ref} 499`])
    }
    t.equal(logs.length, entries)
    const fields = { callback: 'procedure', procedure: 'get', route: '/', websocket: String }
    for (const entry of logs) t.match(entry, { ...fields, reqId: String })
  })
}

void t.test('mapError maps every error except those of call.error', async (t) => {
  const move = procedure.mutation({
    input: typed(),
    errors: { FULL: typed() },
    handler (isDeclared, { error }) {
      throw isDeclared ? error('FULL', 1, { statusCode: 409 }) : new Error('domain')
    }
  })
  const mapError = (): Error => statusError(422, { code: 'FULL', data: 2 })
  const { peer } = await start(t, { move }, { handler: { mapError } })
  t.match((await peer.ask('move', true)).error, { statusCode: 409, data: 1 })
  t.match((await peer.ask('move', false)).error, { statusCode: 422, data: 2 })
})

void t.test('a call that has waited for a slot runs in the context of its callback', async (t) => {
  const storage = new AsyncLocalStorage<unknown>()
  const proceed = gate()
  const get = procedure.query({
    input: typed(),
    async handler () {
      await proceed.opened
      return storage.getStore()
    }
  })
  const guard = ({ input }: any): void => storage.enterWith(input)
  const options = { maxConcurrentCalls: 1 }
  const { peer } = await start(t, { get }, { options, handler: { guard } })
  for (const ref of 'ab') peer.call('get', ref, ref)
  await peer.rest()
  proceed.open()
  t.strictSame((await peer.take(2)).map(({ result }) => result), ['a', 'b'])
})

void t.test('a call without a reply is counted as unanswered', async (t) => {
  const get = procedure.query({ handler: (_input, { signal }) => aborted(signal) })
  const { peer, websock, server } = await start(t, { get })
  peer.call('get', 1)
  t.equal(brief(await peer.ask('state')), 'state ok')
  peer.client.close()
  await peer.client.closed
  await server.app.close()
  t.match(websock.stats().routes['/']?.requests?.get, { unanswered: 1 })
})
