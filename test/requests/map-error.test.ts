import t from 'tap'
import type { Teardown } from '../helpers/server.ts'
import { errorReply, fail, HIDDEN, start, statusError, type Callback } from './helpers.ts'

class RowNotFound extends Error {}

const BUY = { event: 'buy', ref: '7' }
const toNotFound = (error: unknown): unknown =>
  error instanceof RowNotFound ? statusError(404) : undefined

function startShop (t: Teardown, buy: Callback, mapError: (error: unknown) => unknown) {
  return start(t, { requests: { buy }, handler: { mapError } })
}

const SOURCES: Record<string, Callback> = {
  'a callback throws': () => fail(new RowNotFound()),
  'an async callback throws': async () => fail(new RowNotFound()),
  'is passed to ws.reply': (_message, _state, ws) => ws.reply(new RowNotFound()),
  'a task throws': (_message, _state, ws) => ws.replyLater(async () => fail(new RowNotFound())),
  'a task returns': (_message, _state, ws) => ws.replyLater(() => new RowNotFound())
}

for (const [source, buy] of Object.entries(SOURCES)) {
  void t.test(`maps an error that ${source}`, async (t) => {
    const { peer, logs } = await startShop(t, buy, toNotFound)
    t.strictSame(await peer.ask(BUY), errorReply('7', 404))
    t.strictSame(logs, [])
  })
}

void t.test('maps an error that the guard throws', async (t) => {
  const handler = { guard: () => fail(new RowNotFound()), mapError: toNotFound }
  const { peer } = await start(t, { requests: { buy () {} }, handler })
  t.strictSame(await peer.ask(BUY), errorReply('7', 404))
})

void t.test('keeps the original error if mapError returns nothing', async (t) => {
  const { peer } = await startShop(t, () => fail(statusError(409)), toNotFound)
  t.strictSame(await peer.ask(BUY), errorReply('7', 409))
})

void t.test('can hide the 4xx error of another library, and logs the original', async (t) => {
  const upstream = statusError(401, 'BAD_API_KEY', 'secret')
  const { peer, logs } = await startShop(t, () => fail(upstream), () => statusError(502))
  t.strictSame((await peer.ask(BUY)).error, {
    statusCode: 502, code: 'BAD_GATEWAY', message: 'Bad Gateway'
  })
  t.strictSame(logs.map(({ err }) => err?.code), ['BAD_API_KEY'])
})

void t.test('accepts a replacement that mapError throws', async (t) => {
  const { peer } = await startShop(t, () => fail(new RowNotFound()), () => fail(statusError(404)))
  t.strictSame(await peer.ask(BUY), errorReply('7', 404))
})

void t.test('logs a bug in mapError together with the original error', async (t) => {
  const { peer, logs } = await startShop(t, () => fail(new Error('a')), () => fail(new Error('b')))
  t.strictSame((await peer.ask(BUY)).error, HIDDEN)
  t.strictSame(logs.map(({ err }) => err?.message), ['a', 'b'])
})

void t.test('reports an async mapError', async (t) => {
  const { peer, logs } = await startShop(t, () => fail(new Error()), async () => fail(new Error()))
  t.strictSame((await peer.ask(BUY)).error, HIDDEN)
  t.equal(logs[1]?.err?.code, 'FST_WEBSOCK_ASYNC')
})

void t.test('a catch-all mapError does not hide a missing reply', async (t) => {
  const { peer, logs } = await startShop(t, () => {}, () => statusError(400))
  t.strictSame((await peer.ask(BUY)).error, HIDDEN)
  t.equal(logs[0]?.err?.code, 'FST_WEBSOCK_NO_REPLY')
})

void t.test('does not apply to messages that are not requests', async (t) => {
  const { peer } = await start(t, {
    others: { typing: () => fail(new RowNotFound()) },
    handler: { mapError: () => t.fail('mapError ran') }
  })
  peer.send({ event: 'typing' })
  t.equal((await peer.client.closed).code, 1011)
})
