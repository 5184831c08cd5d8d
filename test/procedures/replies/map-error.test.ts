import t from 'tap'
import { typed } from '../../../src/index.ts'
import {
  codedError, errorReply, fail, HIDDEN, type Callback
} from '../../helpers/procedures/failures.ts'
import { brief, procedure, start, statusError } from '../../helpers/procedures/server.ts'
import type { Teardown } from '../../helpers/server.ts'

class RowNotFound extends Error {}

const toNotFound = (error: unknown): unknown =>
  error instanceof RowNotFound ? codedError(404) : undefined

function startShop (t: Teardown, handler: Callback, mapError: Callback) {
  return start(t, { buy: procedure.mutation({ handler }) }, { handler: { mapError } })
}

const SOURCES: Record<string, object> = {
  'a handler throws': procedure.mutation({ handler: () => fail(new RowNotFound()) }),
  'an async handler throws': procedure.mutation({ handler: async () => fail(new RowNotFound()) }),
  'a handler returns': procedure.mutation({ handler: () => new RowNotFound() }),
  'a concurrent handler throws': procedure.query({ handler: async () => fail(new RowNotFound()) }),
  'a concurrent handler returns': procedure.query({ handler: async () => new RowNotFound() }),
  'a middleware throws': procedure.use(() => fail(new RowNotFound())).query({ handler () {} })
}

for (const [source, buy] of Object.entries(SOURCES)) {
  void t.test(`maps an error that ${source}`, async (t) => {
    const { peer, logs } = await start(t, { buy }, { handler: { mapError: toNotFound } })
    t.strictSame(await peer.ask('buy'), errorReply('buy', 404))
    t.strictSame(logs, [])
  })
}

void t.test('maps an error that the guard throws', async (t) => {
  const handler = { guard: () => fail(new RowNotFound()), mapError: toNotFound }
  const { peer } = await start(t, {}, { handler })
  t.strictSame(await peer.ask('state'), errorReply('state', 404))
})

void t.test('keeps the original error if mapError returns nothing', async (t) => {
  const { peer } = await startShop(t, () => fail(codedError(409)), toNotFound)
  t.strictSame(await peer.ask('buy'), errorReply('buy', 409))
})

void t.test('can hide the 4xx error of another library, and logs the original', async (t) => {
  const upstream = statusError(401, { code: 'BAD_API_KEY' })
  const { peer, logs } = await startShop(t, () => fail(upstream), () => codedError(502))
  t.strictSame((await peer.ask('buy')).error, {
    statusCode: 502, code: 'BAD_GATEWAY', message: 'Bad Gateway'
  })
  t.strictSame(logs.map(({ err }) => err?.code), ['BAD_API_KEY'])
})

void t.test('accepts a replacement that mapError throws', async (t) => {
  const { peer } = await startShop(t, () => fail(new RowNotFound()), () => fail(codedError(404)))
  t.strictSame(await peer.ask('buy'), errorReply('buy', 404))
})

void t.test('logs a bug in mapError together with the original error', async (t) => {
  const { peer, logs } = await startShop(t, () => fail(new Error('a')), () => fail(new Error('b')))
  t.strictSame((await peer.ask('buy')).error, HIDDEN)
  t.strictSame(logs.map(({ err }) => err?.message), ['a', 'b'])
})

void t.test('reports an async mapError', async (t) => {
  const { peer, logs } = await startShop(t, () => fail(new Error()), async () => fail(new Error()))
  t.strictSame((await peer.ask('buy')).error, HIDDEN)
  t.equal(logs[1]?.err?.code, 'FST_WEBSOCK_ASYNC')
})

void t.test('a catch-all mapError does not hide a result that cannot be sent', async (t) => {
  const { peer, logs } = await startShop(t, () => new Map(), () => codedError(400))
  t.strictSame((await peer.ask('buy')).error, HIDDEN)
  t.equal(logs[0]?.err?.code, 'FST_WEBSOCK_UNSENDABLE')
})

void t.test('does not apply to messages that are not calls', async (t) => {
  const { peer } = await start(t, {}, {
    schemas: { receive: typed() },
    handler: { handleIn: () => fail(new RowNotFound()), mapError: () => t.fail('mapError ran') }
  })
  peer.send({ event: 'typing' })
  t.equal((await peer.client.closed).code, 1011)
})

void t.test('a mapError that is not a function fails at startup', async (t) => {
  await t.rejects(start(t, {}, { handler: { mapError: {} } }), {
    code: 'FST_WEBSOCK_INVALID_HANDLER', message: /`websocketHandler.mapError` must be a function/
  })
})

void t.test('a join above maxPresenceBytes keeps the status that mapError chose', async (t) => {
  const { peer } = await start(t, {
    online: procedure.join({ handler: (_input, { track }) => track('room', 'ann', 'x'.repeat(99)) })
  }, { options: { maxPresenceBytes: 100 }, handler: { mapError: () => statusError(507) } })
  t.equal(brief(await peer.enter('online', 1)), '1 507')
})
