import t from 'tap'
import type { Teardown } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'
import {
  errorReply, fail, HIDDEN, MODES, start, statusError, type Callback
} from './helpers.ts'

const BUY = { event: 'buy', ref: '7' }
const init = (_args: unknown, ws: any): unknown => ws.ok('old')

/** Callbacks that fail on the server's side, with the code of the error that is logged. */
const SERVER_FAULTS: Record<string, [callback: Callback, loggedCode: string | undefined]> = {
  'throws an ordinary error': [() => fail(new Error('secret')), undefined],
  'throws null': [() => fail(null), undefined],
  'throws an error with a 3xx status': [() => fail(statusError(302)), 'CODE'],
  'returns nothing': [() => {}, 'FST_WEBSOCK_NO_REPLY'],
  'returns a bare value': [() => ({ order: 1 }), 'FST_WEBSOCK_NO_REPLY'],
  'returns ws.ok': [(_message, _state, ws) => ws.ok('new'), 'FST_WEBSOCK_NO_REPLY'],
  'returns ws.push': [(_message, _state, ws) => ws.push({}, 'new'), 'FST_WEBSOCK_NO_REPLY'],
  'replies with a value that cannot be serialized': [
    (_message, _state, ws) => ws.reply(new Map(), 'new'), 'FST_WEBSOCK_UNSENDABLE'
  ],
  'replies with a promise': [
    (_message, _state, ws) => ws.reply(Promise.reject(new Error()), 'new'), 'FST_WEBSOCK_UNSENDABLE'
  ],
  'passes a promise to ws.replyLater': [
    (_message, _state, ws) => ws.replyLater(Promise.reject(new Error()), 'new'),
    'FST_WEBSOCK_NO_REPLY'
  ]
}

for (const [mode, wrap] of Object.entries(MODES)) {
  const startShop = (t: Teardown, buy: Callback, guard?: Callback) => start(t, {
    requests: { buy: wrap(buy) }, handler: { init, ...guard && { guard: wrap(guard) } }
  })

  void t.test(`${mode}: ws.reply sends the result and replaces the state`, async (t) => {
    const { peer } = await startShop(t, (_message, _state, ws) => ws.reply([12], 'new'))
    t.strictSame(await peer.ask(BUY), { $reply: '7', result: [12] })
    t.equal(await peer.state(), 'new')
  })

  void t.test(`${mode}: ws.replyLater replaces the state before its task ends`, async (t) => {
    const { opened, open } = gate()
    const { peer } = await startShop(t, (_message, _state, ws) =>
      ws.replyLater(() => opened.then(() => 12), 'new'))
    peer.send(BUY)
    t.equal(await peer.state(), 'new')
    open()
    t.strictSame(await peer.next(), { $reply: '7', result: 12 })
  })

  void t.test(`${mode}: a thrown 4xx error reaches the client and is not logged`, async (t) => {
    const { peer, logs } = await startShop(t, () => fail(statusError(409)))
    t.strictSame(await peer.ask(BUY), errorReply('7', 409))
    t.equal(await peer.state(), 'old')
    t.strictSame(logs, [])
  })

  void t.test(`${mode}: a thrown 5xx error shows only its status`, async (t) => {
    const { peer, logs } = await startShop(t, () => fail(statusError(503, 'DB_DOWN', 'secret')))
    t.strictSame((await peer.ask(BUY)).error, {
      statusCode: 503, code: 'SERVICE_UNAVAILABLE', message: 'Service Unavailable'
    })
    t.strictSame(logs.map(({ err }) => err?.message), ['secret'])
  })

  for (const [name, [callback, loggedCode]] of Object.entries(SERVER_FAULTS)) {
    void t.test(`${mode}: a callback that ${name} causes a logged 500`, async (t) => {
      const { peer, logs, websock } = await startShop(t, callback)
      t.strictSame(await peer.ask(BUY), { $reply: '7', error: HIDDEN })
      t.equal(await peer.state(), 'old')
      t.strictSame(logs.map(({ msg, err }) => [msg, err?.code]), [
        ['a websocket callback failed', loggedCode]
      ])
      t.equal(websock.stats().routes['/']?.callbacks.handleIn?.failures, 1)
    })
  }

  void t.test(`${mode}: ws.reply(error, state) fails the request and sets the state`, async (t) => {
    const { peer } = await startShop(t, (_message, _state, ws) => ws.reply(statusError(402), 'new'))
    t.strictSame(await peer.ask(BUY), errorReply('7', 402))
    t.equal(await peer.state(), 'new')
  })

  void t.test(`${mode}: an error from the guard becomes the reply`, async (t) => {
    const guard: Callback = ({ event }) => { if (event === 'buy') throw statusError(401) }
    const { peer } = await startShop(t, () => t.fail('the callback ran'), guard)
    t.strictSame(await peer.ask(BUY), errorReply('7', 401))
    t.equal(await peer.state(), 'old')
  })

  void t.test(`${mode}: a push from the guard is followed by a 403`, async (t) => {
    const guard: Callback = ({ event }, _state, ws) =>
      event === 'buy' ? ws.push({ event: 'warning' }, 'new') : undefined
    const { peer } = await startShop(t, () => t.fail('the callback ran'), guard)
    peer.send(BUY)
    t.strictSame(await peer.take(2), [
      { event: 'warning' },
      { $reply: '7', error: { statusCode: 403, code: 'FORBIDDEN', message: 'Forbidden' } }
    ])
    t.equal(await peer.state(), 'new')
  })

  void t.test(`${mode}: the callback gets the state from a guard that passes`, async (t) => {
    const guard: Callback = (_message, _state, ws) => ws.ok('guarded')
    const { peer } = await startShop(t, (_message, state, ws) => ws.reply(state), guard)
    t.strictSame(await peer.ask(BUY), { $reply: '7', result: 'guarded' })
  })

  void t.test(`${mode}: a guard that throws for a non-request closes with 1011`, async (t) => {
    const { peer } = await startShop(t, () => {}, () => fail(statusError(401)))
    peer.send({ event: 'typing', ref: '7' })
    t.equal((await peer.client.closed).code, 1011)
    t.strictSame(peer.client.received, [])
  })

  void t.test(`${mode}: ws.stop closes the connection without a reply`, async (t) => {
    const { peer, logs } = await startShop(t, (_message, _state, ws) => ws.stop('restart'))
    peer.send(BUY)
    t.equal((await peer.client.closed).code, 1012)
    t.strictSame([peer.client.received, logs], [[], []])
  })

  void t.test(`${mode}: ws.close does not count as a missing reply`, async (t) => {
    const { peer, logs } = await startShop(t, (_message, _state, ws) => { ws.close(4000) })
    peer.send(BUY)
    t.equal((await peer.client.closed).code, 4000)
    await turns()
    t.strictSame([peer.client.received, logs], [[], []])
  })
}

void t.test('replies keep the order of their requests', async (t) => {
  const { peer } = await start(t, {
    requests: {
      async slow (_message, _state, ws) {
        await turns()
        return ws.reply()
      },
      broken: () => fail(statusError(400)),
      fast: (_message, _state, ws) => ws.reply()
    }
  })
  for (const event of ['slow', 'broken', 'fast']) peer.send({ event, ref: event })
  t.strictSame((await peer.take(3)).map(({ $reply }) => $reply), ['slow', 'broken', 'fast'])
})

void t.test('a 4xx error without a code gets the name of its status', async (t) => {
  const { peer } = await start(t, { requests: { buy: () => fail({ statusCode: 404 }) } })
  t.strictSame((await peer.ask(BUY)).error, {
    statusCode: 404, code: 'NOT_FOUND', message: 'Not Found'
  })
})

void t.test('the status of an upstream response in `status` stays hidden', async (t) => {
  const upstream = Object.assign(new Error('secret'), { status: 404 })
  const { peer } = await start(t, { requests: { buy: () => fail(upstream) } })
  t.strictSame((await peer.ask(BUY)).error, HIDDEN)
})

void t.test('a failed request is logged at debug level with its kind and status', async (t) => {
  const spec = { requests: { buy: () => fail(statusError(409)) } }
  const { peer, logs } = await start(t, spec, { level: 'debug' })
  await peer.ask(BUY)
  const entry = logs.find(({ msg }) => msg === 'a websocket request failed')
  t.strictSame([entry?.kind, entry?.statusCode, entry?.code], ['buy', 409, 'CODE'])
})

void t.test('ws.reply for a non-request closes with 1011 and names the remedy', async (t) => {
  const { peer, logs } = await start(t, {
    others: { typing: (_message, _state, ws) => ws.reply() }
  })
  peer.send({ event: 'typing' })
  t.equal((await peer.client.closed).code, 1011)
  t.match(logs[0]?.err?.message, /add it to `schema.websocket.replies`/)
})

void t.test('a hand-written response works beside replies', async (t) => {
  const { peer } = await start(t, {
    others: { old: ({ ref }, _state, ws) => ws.push({ ref, error: 'no' }) }
  })
  t.strictSame(await peer.ask({ event: 'old', ref: 3 }), { ref: 3, error: 'no' })
})

void t.test('the callback of a request can await ws.ask', async (t) => {
  const { peer } = await start(t, {
    requests: { buy: async (_message, _state, ws) => ws.reply(await ws.ask({ event: 'sure' })) }
  })
  const question = await peer.ask(BUY)
  const reply = await peer.ask({ ref: question.ref, yes: true })
  t.strictSame(reply, { $reply: '7', result: { yes: true } })
})

void t.test("with slowPeer 'drop', a slow reader loses replies and stays connected", async (t) => {
  const { peer, websock } = await start(t, {
    requests: { load: ({ bytes }, _state, ws) => ws.reply('x'.repeat(bytes)) },
    options: { slowPeer: 'drop' }
  })
  peer.client.socket.pause()
  peer.send({ event: 'load', bytes: 16 * 2 ** 20, ref: 'large' })
  peer.send({ event: 'load', bytes: 1, ref: 'small' })
  await until(() => websock.stats().routes['/']?.messagesDropped === 1)
  peer.client.socket.resume()
  t.equal((await peer.next()).$reply, 'large')
  t.strictSame(await peer.rest(), [])
})
