import t from 'tap'
import {
  ClientError, createApi, isDeclaredError, joinRoom, queryOf, readStream, ReplyError, type Client
} from '../../../src/client/index.ts'
import { simulate, track } from '../../helpers/client/simulation.ts'
import { lastCall, sentValues, simulateApi } from './procedure-simulation.ts'

const CANCELLED = { statusCode: 499, code: 'FST_WEBSOCK_CANCELLED', message: 'Cancelled' }
const FULL = { statusCode: 409, code: 'FULL', message: 'Full', data: { limit: 5 } }

void t.test('sends the path and the input, and resolves with the result', async (t) => {
  const { sim, api } = await simulateApi(t)
  const listed = api.cards.list({ boardId: 'b1' })
  const { ref, sequence } = lastCall(sim)
  t.strictSame(lastCall(sim), { $call: 'cards.list', ref, sequence, input: { boardId: 'b1' } })
  sim.socket.push({ $reply: ref, result: ['c1'] })
  t.strictSame(await listed, ['c1'])
  await sim.settle()
  t.equal(sim.socket.sent.length, 1, 'an answered call is not cancelled')
})

void t.test('resolves with the result of a reply, whatever its type', async (t) => {
  const { sim, api } = await simulateApi(t)
  for (const result of [12, 0, '', false, null, [1], { error: 'a field' }]) {
    const listed = api.cards.list(1)
    sim.socket.push({ $reply: lastCall(sim).ref, result })
    t.strictSame(await listed, result)
  }
})

void t.test('rejects with a ReplyError for an error reply', async (t) => {
  const { sim, api } = await simulateApi(t)
  const moved = api.cards.move(1)
  sim.socket.push({ $reply: lastCall(sim).ref, error: FULL })

  const error: unknown = await moved.catch((error: unknown) => error)
  t.ok(error instanceof ReplyError)
  t.notOk(error instanceof ClientError)
  const { name, statusCode, code, message } = error as ReplyError
  t.strictSame([name, statusCode, code, message], ['ReplyError', 409, 'FULL', 'Full'])
})

void t.test('does not retry a call after an error reply', async (t) => {
  const { sim, api } = await simulateApi(t)
  const call = track(api.cards.move(1, { retry: true }))
  const error = { statusCode: 503, code: 'BUSY', message: 'Busy' }
  sim.socket.push({ $reply: lastCall(sim).ref, error })
  await sim.reconnect()
  t.equal(call.error.statusCode, 503)
  t.strictSame(sim.socket.sent, [])
})

void t.test('sends later calls after one with retry has failed with a 5xx', async (t) => {
  const { sim, api } = await simulateApi(t)
  const first = track(api.cards.move(1, { retry: true }))
  const { ref } = lastCall(sim)
  track(api.cards.move(2, { retry: true }))
  sim.socket.push({ $reply: ref, error: { statusCode: 500, code: 'DOWN', message: 'Down' } })
  await sim.reconnect()
  t.equal(first.error.statusCode, 500)
  t.match(sim.socket.sent, { length: 1, 0: { input: 2 } })
})

void t.test('passes no reply to listeners, and ignores one for no pending call', async (t) => {
  const received: unknown[] = []
  const { sim, api } = await simulateApi(t, {
    onMessage: (message) => received.push(message), onError: t.error
  })
  const call = track(api.cards.list(1))
  const { ref } = lastCall(sim)
  for (const $reply of ['another', null, [ref], { toString: 1 }]) sim.socket.push({ $reply })
  sim.socket.push({ $ended: ref })
  await sim.settle()
  t.equal(call.status, 'pending')

  sim.socket.push({ $reply: ref, result: 'listed' })
  await sim.settle()
  t.strictSame([call.value, received], ['listed', []])
})

void t.test('returns the same api and members each time, and can be awaited', async (t) => {
  const { sim, api } = await simulateApi(t)
  const again = createApi(sim.client as never) as typeof api
  t.ok(again === api)
  t.ok(again.cards.list === api.cards.list)
  t.ok(await Promise.resolve(api.cards) === api.cards)
  t.strictSame(sim.socket.sent, [])
})

void t.test('cancels an aborted call, and hides its late reply from listeners', async (t) => {
  const messages: unknown[] = []
  const { sim, api } = await simulateApi(t, { onMessage: (message) => messages.push(message) })
  const controller = new AbortController()
  const reason = new ReplyError(FULL)
  const call = track(api.cards.list(1, { signal: controller.signal }))
  const { ref } = lastCall(sim)
  controller.abort(reason)
  await sim.settle()
  t.equal(call.error, reason)
  t.equal(reason.procedure, undefined, 'the reason is not attributed to this call')
  t.strictSame(sentValues(sim, '$leave'), [ref])
  sim.socket.push({ $reply: ref, error: CANCELLED })
  t.strictSame(messages, [])
})

void t.test('cancels a call that times out', async (t) => {
  const { sim, api } = await simulateApi(t)
  const call = track(api.cards.list(1, { timeoutMs: 1000 }))
  await sim.clock.advance(999)
  t.strictSame(sentValues(sim, '$leave'), [])
  await sim.clock.advance(200)
  t.equal(call.error.code, 'timeout')
  t.strictSame(sentValues(sim, '$leave'), [lastCall(sim).ref])
})

void t.test('sends nothing for a call that is aborted before it was sent', async (t) => {
  const { sim, api } = await simulateApi(t)
  const early = track(api.cards.list(1, { signal: AbortSignal.abort() }))
  t.strictSame(sim.socket.sent, [])
  sim.socket.drop()
  const controller = new AbortController()
  const queued = track(api.cards.list(2, { signal: controller.signal }))
  controller.abort()
  await sim.clock.advance(1000)
  t.strictSame([early.error.name, queued.error.name], ['AbortError', 'AbortError'])
  t.strictSame([sim.status, sim.socket.sent], ['open', []])
})

void t.test('neither resends nor cancels a call whose connection was lost', async (t) => {
  const { sim, api } = await simulateApi(t)
  const call = track(api.cards.move(1))
  await sim.reconnect()
  t.equal(call.error.code, 'lost')
  t.strictSame([sim.status, sim.socket.sent], ['open', []])
})

void t.test('paces the cancellations of many calls', async (t) => {
  const { sim, api } = await simulateApi(t)
  const controllers = Array.from({ length: 100 }, () => new AbortController())
  for (const { signal } of controllers) track(api.cards.list(1, { signal }))
  for (const controller of controllers) controller.abort()
  await sim.settle()
  t.equal(sentValues(sim, '$leave').length, 25, 'half a second at 50 messages per second')
  await sim.clock.advance(1500)
  t.equal(sentValues(sim, '$leave').length, 100)
})

void t.test('resends a call with `retry` unchanged after a reconnect', async (t) => {
  const { sim, api } = await simulateApi(t)
  const moved = api.cards.move(1, { retry: true })
  const first = lastCall(sim)
  await sim.reconnect()
  t.strictSame(sim.socket.sent, [first])
  sim.socket.push({ $reply: first.ref, result: 'moved' })
  t.equal(await moved, 'moved')
})

void t.test('keeps two calls with the same idempotency key apart', async (t) => {
  const { sim, api } = await simulateApi(t)
  const first = track(api.cards.move(1, { ref: 'form-1' }))
  const second = track(api.cards.move(1, { ref: 'form-1' }))
  t.strictSame(sentValues(sim, 'key'), ['form-1', 'form-1'])
  sim.socket.push({ $reply: lastCall(sim).ref, result: 'moved' })
  await sim.settle()
  t.strictSame([first.status, second.status], ['pending', 'resolved'])
})

void t.test('recognizes a declared error by its procedure, group and code', async (t) => {
  const { sim, api } = await simulateApi(t)
  const failWith = async (error: object): Promise<ReplyError> => {
    const call = track(api.cards.move(1))
    sim.socket.push({ $reply: lastCall(sim).ref, error })
    await sim.settle()
    return call.error
  }
  const error = await failWith(FULL)
  t.strictSame([error.procedure, error.data], ['cards.move', { limit: 5 }])
  t.ok(isDeclaredError(error, api.cards.move, 'FULL'))
  t.ok(isDeclaredError(error, api.cards))
  t.ok(isDeclaredError(error, api, 'FULL'))
  t.notOk(isDeclaredError(error, api.cards.move, 'LATE'), 'another code')
  t.notOk(isDeclaredError(error, api.card), 'a group whose name is a prefix')
  t.notOk(isDeclaredError(await failWith({ ...FULL, data: undefined }), api), 'not declared')
  t.notOk(isDeclaredError(new ReplyError(FULL), api), 'not from a procedure')

  const issues = [{ path: ['title'], message: 'Too small' }]
  t.strictSame((await failWith({ ...CANCELLED, statusCode: 400, issues })).issues, issues)
})

void t.test('queryOf returns a key by path and input, and a cancellable function', async (t) => {
  const { sim, api } = await simulateApi(t)
  t.strictSame(queryOf(api.cards.list, undefined).queryKey, ['cards', 'list'])
  const { queryKey, queryFn } = queryOf(api.cards.list, { boardId: 'b1' })
  t.strictSame(queryKey, ['cards', 'list', { boardId: 'b1' }])
  const controller = new AbortController()
  track(queryFn(controller))
  controller.abort()
  await sim.settle()
  t.strictSame(lastCall(sim)['input'], { boardId: 'b1' })
  t.strictSame(sentValues(sim, '$leave'), [lastCall(sim).ref])
})

void t.test('each function says what it needs in place of a wrong argument', async (t) => {
  const wrong = {} as never
  t.throws(() => createApi(wrong), /createApi needs a client from connect/)
  t.throws(() => joinRoom(wrong, 1), /joinRoom needs a procedure from createApi/)
  t.throws(() => readStream(wrong, 1), /readStream needs a procedure from createApi/)
  t.throws(() => queryOf(wrong, 1), /queryOf needs a procedure from createApi/)
  t.throws(() => isDeclaredError(1, wrong), /isDeclaredError needs a procedure from createApi/)
})

const RELEASED = 'timeout: no response from the server in time; raise timeoutMs'

void t.test('the timeout of a call names the mistakes that leave calls unanswered', async (t) => {
  const sim = await simulate(t)
  const api: any = createApi(sim.client as Client<any>)
  const call = track(api.greet(undefined, { timeoutMs: 1000 }))
  const request = track(sim.client.request({}, { timeoutMs: 1000 }))
  await sim.clock.advance(1100)

  t.match(call.error, { code: 'timeout', sent: true, message: /procedures, not plain functions/ })
  t.ok(call.error.message.startsWith(RELEASED))
  t.equal(request.error.message, RELEASED)
})

void t.test('an AbortController works as the options of a call, as of a request', async (t) => {
  const { sim, api } = await simulateApi(t)
  const controller = new AbortController()
  const errors: unknown[] = []
  api.cards.list(1, controller).catch((error: unknown) => errors.push(error))
  controller.abort()
  await sim.settle()
  t.strictSame(errors, [controller.signal.reason])
  t.strictSame(sentValues(sim, '$leave'), [lastCall(sim).ref])
})
