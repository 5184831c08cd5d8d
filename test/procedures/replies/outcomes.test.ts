import t from 'tap'
import { typed } from '../../../src/index.ts'
import {
  codedError, errorReply, fail, HIDDEN, MODES, type Callback
} from '../../helpers/procedures/failures.ts'
import { procedure, start, statusError, type Peer } from '../../helpers/procedures/server.ts'
import type { Teardown } from '../../helpers/server.ts'
import { turns, until } from '../../helpers/until.ts'

const schemas = { receive: typed(), send: typed() }
const stateOf = async (peer: Peer): Promise<unknown> => (await peer.ask('state')).result

/** Starts a route with the mutation `buy`, whose connections have the state `old`. */
function startShop (t: Teardown, handler: Callback, guard?: Callback) {
  const init: Callback = (_args, ws) => ws.ok('old')
  return start(t, { buy: procedure.mutation({ handler }) }, {
    schemas, handler: { init, handleIn () {}, ...guard && { guard } }
  })
}

/** Handlers that fail on the server's side, with the code of the error that is logged. */
const SERVER_FAULTS: Record<string, [handler: Callback, loggedCode: string | undefined]> = {
  'throws an ordinary error': [() => fail(new Error('secret')), undefined],
  'throws null': [() => fail(null), undefined],
  'throws an error with a 3xx status': [() => fail(codedError(302)), 'CODE'],
  'returns a value that cannot be serialized': [() => new Map(), 'FST_WEBSOCK_UNSENDABLE']
}

for (const [mode, wrap] of Object.entries(MODES)) {
  void t.test(`${mode}: a thrown 4xx error reaches the client and is not logged`, async (t) => {
    const { peer, logs } = await startShop(t, wrap(() => fail(codedError(409))))
    t.strictSame(await peer.ask('buy'), errorReply('buy', 409))
    t.equal(await stateOf(peer), 'old')
    t.strictSame(logs, [])
  })

  void t.test(`${mode}: a thrown 5xx error shows only its status`, async (t) => {
    const error = statusError(503, { code: 'DB_DOWN', message: 'secret' })
    const { peer, logs } = await startShop(t, wrap(() => fail(error)))
    t.strictSame((await peer.ask('buy')).error, {
      statusCode: 503, code: 'SERVICE_UNAVAILABLE', message: 'Service Unavailable'
    })
    t.strictSame(logs.map(({ err }) => err?.message), ['secret'])
  })

  for (const [name, [handler, loggedCode]] of Object.entries(SERVER_FAULTS)) {
    void t.test(`${mode}: a handler that ${name} causes a logged 500`, async (t) => {
      const { peer, logs, websock } = await startShop(t, wrap(handler))
      t.strictSame(await peer.ask('buy'), { $reply: 'buy', error: HIDDEN })
      t.equal(await stateOf(peer), 'old')
      t.strictSame(logs.map(({ msg, err }) => [msg, err?.code]), [
        ['a websocket callback failed', loggedCode]
      ])
      t.equal(websock.stats().routes['/']?.procedures?.['buy']?.failures, 1)
    })
  }

  void t.test(`${mode}: an error from the guard becomes the reply`, async (t) => {
    const guard = wrap(({ $call }) => { if ($call === 'buy') throw codedError(401) })
    const { peer } = await startShop(t, () => t.fail('the handler ran'), guard)
    t.strictSame(await peer.ask('buy'), errorReply('buy', 401))
    t.equal(await stateOf(peer), 'old')
  })

  void t.test(`${mode}: a push from the guard is followed by a 403`, async (t) => {
    const guard = wrap(({ $call }, _state, ws) =>
      $call === 'buy' ? ws.push({ event: 'warning' }, 'new') : undefined)
    const { peer } = await startShop(t, () => t.fail('the handler ran'), guard)
    peer.call('buy', 1)
    t.strictSame(await peer.take(2), [
      { event: 'warning' },
      { $reply: 1, error: { statusCode: 403, code: 'FORBIDDEN', message: 'Forbidden' } }
    ])
    t.equal(await stateOf(peer), 'new')
  })

  void t.test(`${mode}: the handler gets the state from a guard that passes`, async (t) => {
    const guard = wrap((_message, _state, ws) => ws.ok('guarded'))
    const { peer } = await startShop(t, (_input, { state }) => state, guard)
    t.strictSame(await peer.ask('buy'), { $reply: 'buy', result: 'guarded' })
  })

  void t.test(`${mode}: a guard that throws for a plain message closes with 1011`, async (t) => {
    const { peer } = await startShop(t, () => {}, wrap(() => fail(codedError(401))))
    peer.send({ event: 'typing', ref: '7' })
    t.equal((await peer.client.closed).code, 1011)
    t.strictSame(peer.client.received, [])
  })

  void t.test(`${mode}: ws.stop from the guard closes without a reply`, async (t) => {
    const guard = wrap((_message, _state, ws) => ws.stop('restart'))
    const { peer, logs } = await startShop(t, () => t.fail('the handler ran'), guard)
    peer.call('buy', 1)
    t.equal((await peer.client.closed).code, 1012)
    t.strictSame([peer.client.received, logs], [[], []])
  })

  void t.test(`${mode}: ws.close in a handler closes without a reply`, async (t) => {
    const { peer, logs } = await startShop(t, wrap((_input, { ws }) => { ws.close(4000) }))
    peer.call('buy', 1)
    t.equal((await peer.client.closed).code, 4000)
    await turns()
    t.strictSame([peer.client.received, logs], [[], []])
  })

  for (const kind of ['query', 'mutation'] as const) {
    void t.test(`${mode}: the reply of a ${kind} follows what it has sent`, async (t) => {
      const handler = wrap((fails, { ws }) => {
        ws.send({ progress: 1 })
        if (fails) throw codedError(409)
      })
      const work = procedure[kind]({ input: typed(), handler })
      const { peer } = await start(t, { work }, { schemas: { send: typed() } })
      peer.call('work', 1, false)
      t.strictSame(await peer.take(2), [{ progress: 1 }, { $reply: 1 }])
      peer.call('work', 2, true)
      t.strictSame(await peer.take(2), [{ progress: 1 }, errorReply(2, 409)])
    })
  }
}

void t.test('the replies of mutations keep the order of their calls', async (t) => {
  const { peer } = await start(t, {
    slow: procedure.mutation({ async handler () { await turns() } }),
    broken: procedure.mutation({ handler: () => fail(codedError(400)) }),
    fast: procedure.mutation({ handler () {} })
  })
  for (const path of ['slow', 'broken', 'fast']) peer.call(path, path)
  t.strictSame(await peer.rest(), ['slow ok', 'broken 400', 'fast ok'])
})

void t.test('a 4xx error without a code gets the name of its status', async (t) => {
  const { peer } = await startShop(t, () => fail({ statusCode: 404 }))
  t.strictSame((await peer.ask('buy')).error, {
    statusCode: 404, code: 'NOT_FOUND', message: 'Not Found'
  })
})

void t.test('the status of an upstream response in `status` stays hidden', async (t) => {
  const upstream = Object.assign(new Error('secret'), { status: 404 })
  const { peer } = await startShop(t, () => fail(upstream))
  t.strictSame((await peer.ask('buy')).error, HIDDEN)
})

void t.test('a plain message with a ref can get a handwritten response', async (t) => {
  const { peer } = await start(t, {}, {
    schemas, handler: { handleIn: ({ ref }, _state, ws) => ws.push({ ref, error: 'no' }) }
  })
  t.strictSame(await peer.client.askJson({ event: 'buy', ref: 3 }), { ref: 3, error: 'no' })
})

void t.test('the handler of a mutation can await ws.ask', async (t) => {
  const { peer } = await startShop(t, (_input, { ws }) => ws.ask({ event: 'sure' }))
  const question = await peer.ask('buy')
  peer.send({ ref: question.ref, yes: true })
  t.strictSame(await peer.next(), { $reply: 'buy', result: { yes: true } })
})

void t.test('a disconnect during the ws.ask of a mutation is no failure', async (t) => {
  const buy = procedure.mutation({ handler: (_input, { ws }) => ws.ask({ event: 'sure' }) })
  const { peer, logs, websock } = await start(t, { buy }, { schemas: { send: typed() } })
  t.equal((await peer.ask('buy')).event, 'sure')
  peer.client.socket.close()
  await until(() => websock.stats().routes['/']?.requests?.['buy']?.['unanswered'] === 1)
  t.strictSame(logs, [])
})

void t.test("with slowPeer 'drop', a slow reader loses replies and stays connected", async (t) => {
  const load = procedure.mutation({ input: typed(), handler: (bytes) => 'x'.repeat(bytes) })
  const { peer, websock } = await start(t, { load }, { options: { slowPeer: 'drop' } })
  peer.client.socket.pause()
  peer.call('load', 'large', 16 * 2 ** 20)
  peer.call('load', 'small', 1)
  await until(() => websock.stats().routes['/']?.messagesDropped === 1)
  peer.client.socket.resume()
  t.equal((await peer.next()).$reply, 'large')
  t.strictSame(await peer.rest(), [])
})
