import { join } from 'node:path'
import { inspect } from 'node:util'
import t, { type Test } from 'tap'
import websock, { createProcedure } from '../../src/index.ts'
import { connect, drive } from '../../src/testing/index.ts'
import { createFolder } from '../helpers/brokers.ts'
import { skipOnWindows } from '../helpers/browser.ts'
import { expireTimers } from '../helpers/expire-timers.ts'
import { buildApp, startUntyped, type UntypedRoute } from '../helpers/server.ts'
import { gate, turns } from '../helpers/until.ts'

type Handler = UntypedRoute['websocketHandler']

const error = new RangeError('password=hunter2')
const PATIENT = { timeoutMs: 20_000 }
const REJECTING = { ...PATIENT, rejectOnError: true }

function bug (): never { throw error }

function defineRoute (websocketHandler: Handler, websocketOptions = {}): any {
  return {
    schema: { websocket: { receive: { type: 'integer' } } },
    websocketOptions,
    websocketHandler: { handleIn () {}, ...websocketHandler }
  }
}

/** Calls `act`, and returns the FST_WEBSOCK_UNEXPECTED that it must throw or reject with. */
async function failureOf (t: Test, act: () => unknown): Promise<any> {
  const failure: any = await (async () => { await act() })().catch((failure) => failure)
  t.equal(failure?.code, 'FST_WEBSOCK_UNEXPECTED')
  return failure
}

/** Each of these closes the connection with `error` after one message. */
const BUGS: Record<string, Handler> = {
  'a callback': { handleIn: bug },
  'an async callback': { handleIn: async () => bug() },
  'a timer': { handleIn (_message, _state, ws) { ws.postAfter('due', 0) }, handleInfo: bug },
  'a task': { handleIn (_message, _state, ws) { ws.run(async () => bug()) } },
  'ws.stop': { handleIn: (_message, _state, ws) => ws.stop(error) }
}

for (const [place, handler] of Object.entries(BUGS)) {
  void t.test(`a failed wait of connect has the error of ${place} as its cause`, async (t) => {
    const { app } = await startUntyped(t, defineRoute(handler))
    const client = await connect(app, '/', PATIENT)
    client.send(1)
    t.equal((await failureOf(t, () => client.next())).cause, error)
  })

  void t.test(`a step that drive cannot take has the error of ${place} as its cause`, async (t) => {
    await using driven = await drive(defineRoute(handler), PATIENT)
    t.strictSame([await driven.receive(1), await driven.advance(0)], [[], []])
    t.equal(driven.end?.type, 'error')
    t.equal((await failureOf(t, () => driven.receive(1))).cause, error)
    t.equal((await failureOf(t, () => driven.post('info' as never))).cause, error)
  })

  void t.test(`with rejectOnError, a step rejects with the error of ${place}`, async (t) => {
    await using driven = await drive(defineRoute(handler), REJECTING)
    if (place === 'a timer') await driven.receive(1)
    const step = () => place === 'a timer' ? driven.advance(0) : driven.receive(1)
    const failure = await failureOf(t, step)
    t.equal(failure.cause, error)
    t.match(failure.message, /an error on the server: password=hunter2/)
  })
}

void t.test('each failure of a client has the cause, also after the app has closed', async (t) => {
  const procedures = { read: createProcedure().query({ handler: () => 1 }) }
  const { app } = await startUntyped(t, defineRoute({ init: bug, procedures }))
  const client: any = await connect(app, '/', PATIENT)
  t.equal((await failureOf(t, () => client.next())).cause, error)
  await app.close()
  const actions = [
    () => client.nextWhere(() => true), () => client.silence(1), () => client.send(1),
    () => client.ping(), () => client.api.read()
  ]
  for (const act of actions) t.equal((await failureOf(t, act)).cause, error)
})

void t.test('a wait has the cause even if the client has not read the close frame', async (t) => {
  const expire = expireTimers(t, 77_777)
  const terminated = gate()
  const { app } = await startUntyped(t, defineRoute({ handleIn: bug, terminate: terminated.open }))
  await using client = await connect(app, '/', { timeoutMs: 77_777 })
  client.socket.pause()
  client.send(1)
  const failure = failureOf(t, () => client.next())
  await terminated.opened
  await expire()
  t.equal((await failure).cause, error)
  client.socket.resume()
})

void t.test('an invalid message is the cause, and only for its own client', async (t) => {
  const { app } = await startUntyped(t, defineRoute({}))
  const [ann, bob] = await Promise.all([connect(app, '/', PATIENT), connect(app, '/', PATIENT)])
  ann.send('one')
  t.equal((await failureOf(t, () => ann.next())).cause.code, 'FST_WEBSOCK_INVALID_MESSAGE')
  await bob.close()
  t.notOk('cause' in await failureOf(t, () => bob.next()))
})

const skip = skipOnWindows('A Unix socket')
void t.test("over a Unix socket, a client never has another one's error", { skip }, async (t) => {
  const path = join(createFolder(t), 'app.sock')
  const { app } = buildApp(t)
  const bothArrived = gate()
  let arrived = 0
  await app.register(websock)
  app.get('/', {
    ...defineRoute({ handleIn (id) { throw new Error(`client ${id}`) } }),
    async preHandler () {
      if (++arrived === 2) bothArrived.open()
      await bothArrived.opened
    }
  })
  await app.listen({ path })
  const clients = await Promise.all([connect(app, '/', PATIENT), connect(app, '/', PATIENT)])
  clients.push(await connect(app, '/', PATIENT))
  for (const [id, client] of clients.entries()) client.send(id)
  await Promise.all(clients.map(({ closed }) => closed))
  const failures = await Promise.all(clients.map((client) => failureOf(t, () => client.next())))
  t.strictSame(failures.map(({ cause }) => cause?.message), [undefined, undefined, 'client 2'])
})

void t.test('a test can still check that the client learns nothing of an error', async (t) => {
  const procedures = { read: createProcedure().query({ handler: bug }) }
  const { app } = await startUntyped(t, defineRoute({ handleIn: bug, procedures }))
  const client: any = await connect(app, '/', PATIENT)
  const replyError = await client.api.read().catch((failure: unknown) => failure)
  t.notOk('cause' in replyError)
  const keys = Object.keys(replyError).sort()
  t.strictSame(keys, ['code', 'name', 'procedure', 'retried', 'statusCode'])

  client.send(1)
  const closed = await client.closed
  const unexpected = await failureOf(t, () => client.next())
  const visible = [
    inspect(replyError), closed, { ...unexpected }, unexpected.stack, client.transcript,
    client.received
  ]
  t.notMatch(inspect(visible), /hunter2/)
})

void t.test('with rejectOnError, drive rejects for an error in init', async (t) => {
  const failure = await failureOf(t, () => drive(defineRoute({ init: bug }), REJECTING))
  t.equal(failure.cause, error)
})

void t.test('with rejectOnError, a thrown undefined fails the step too', async (t) => {
  // eslint-disable-next-line prefer-promise-reject-errors
  const route = defineRoute({ handleIn: () => Promise.reject(undefined) })
  await using driven = await drive(route, REJECTING)
  const failure = await failureOf(t, () => driven.receive(1))
  t.match(failure.message, /an error on the server: undefined/)
})

void t.test('with rejectOnError, every later step rejects in the same way', async (t) => {
  await using driven = await drive(defineRoute({ handleIn: bug }), REJECTING)
  await failureOf(t, () => driven.receive(1))
  const steps = [
    () => driven.receive(1), () => driven.post('info' as never), () => driven.advance(1),
    () => driven.disconnect(), () => driven.cut(), () => driven.settled()
  ]
  for (const step of steps) {
    const failure = await failureOf(t, step)
    t.equal(failure.cause, error)
    t.match(failure.message, /an error on the server/)
  }
  t.strictSame(await driven.closed, { code: 1011, reason: '' })
})

void t.test('with rejectOnError, a call rejects if an info that it caused fails', async (t) => {
  const procedures = {
    read: createProcedure().query({ handler: bug }),
    notify: createProcedure().mutation({
      handler (_input, { server }) { server.websock.publish('news', 1) }
    })
  }
  await using driven: any = await drive(defineRoute({
    init (_args, ws) { ws.subscribe('news') }, handleInfo: bug, procedures
  }), REJECTING)
  await t.rejects(driven.api.read(), { name: 'ReplyError', statusCode: 500 })
  t.equal((await failureOf(t, () => driven.api.notify())).cause, error)
})

for (const [kind, terminate] of Object.entries({ throws: bug, rejects: async () => bug() })) {
  void t.test(`if terminate ${kind}, a step rejects only with rejectOnError`, async (t) => {
    await using rejecting = await drive(defineRoute({ terminate }), REJECTING)
    t.equal((await failureOf(t, () => rejecting.disconnect())).cause, error)

    await using driven = await drive(defineRoute({ terminate }), PATIENT)
    t.strictSame(await driven.disconnect(), [])
    t.notOk('cause' in await failureOf(t, () => driven.receive(1)))
  })
}

void t.test('with rejectOnError, a step rejects if terminate times out', async (t) => {
  const route = defineRoute({ terminate: () => new Promise(() => {}) }, { terminateTimeoutMs: 1 })
  await using driven = await drive(route, REJECTING)
  t.equal((await failureOf(t, () => driven.cut())).cause.code, 'FST_WEBSOCK_CALLBACK_TIMEOUT')
})

void t.test('with rejectOnError, a step rejects if terminate outlasts its wait', async (t) => {
  const released = gate()
  const route = defineRoute({ terminate: () => released.opened }, { terminateTimeoutMs: 60_000 })
  await using driven = await drive(route, { rejectOnError: true })
  const failure = await failureOf(t, () => driven.disconnect())
  t.match(failure.message, /`terminate` has not finished within the step's 3000 ms/)
  released.open()
})

void t.test('with rejectOnError, a step rejects if a task holds back terminate', async (t) => {
  const released = gate()
  const init: Handler['init'] = (_args, ws) => { ws.run(() => released.opened) }
  const start = (handler: Handler) =>
    drive(defineRoute(handler, { terminateTimeoutMs: 60_000 }), { rejectOnError: true })
  await using driven = await start({ init, terminate: bug })
  await using withoutTerminate = await start({ init })
  const [failure, sent] = await Promise.all([
    failureOf(t, () => driven.disconnect()), withoutTerminate.disconnect()
  ]).finally(released.open)
  t.match(failure.message, /`terminate` has not finished/)
  t.strictSame(sent, [])
})

void t.test('with rejectOnError, a step awaits terminate after an overdue cleanup', async (t) => {
  const released = gate()
  const procedures = {
    watch: createProcedure().join({ handler (_input, call) { call.defer(() => released.opened) } })
  }
  async function terminate () {
    await turns()
    bug()
  }
  const route = defineRoute({ procedures, terminate })
  await using driven: any = await drive(route, { rejectOnError: true })
  const subscription = await driven.api.watch()
  await subscription.leave()
  await driven.settled()
  released.open()
  t.equal((await failureOf(t, () => driven.cut())).cause, error)
})

void t.test('with rejectOnError, a call that closes the connection awaits terminate', async (t) => {
  const procedures = {
    leave: createProcedure().mutation({ handler (_input, { ws }) { ws!.close(4000) } })
  }
  async function terminate () {
    await turns()
    bug()
  }
  await using driven: any = await drive(defineRoute({ procedures, terminate }), REJECTING)
  // The second call cannot even be sent.
  for (let calls = 0; calls < 2; calls++) {
    const failure = await failureOf(t, () => driven.api.leave())
    t.equal(failure.cause, error)
    t.match(failure.message, /an error on the server/)
  }
})

void t.test('with rejectOnError, the error that closed precedes that of terminate', async (t) => {
  const route = defineRoute({ handleIn: bug, terminate () { throw new Error('no state') } })
  await using driven = await drive(route, REJECTING)
  t.equal((await failureOf(t, () => driven.receive(1))).cause, error)
})

void t.test('with rejectOnError, a question that the close has rejected is no error', async (t) => {
  const route = defineRoute({
    handleIn: (_message, _state, ws) => ws.ok({ answer: ws.ask({ event: 'sure?' }) }),
    async terminate (_reason, { answer }) { await answer }
  })
  route.schema.websocket.send = { type: 'object', additionalProperties: true }
  await using driven = await drive(route, REJECTING)
  await driven.receive(1)
  t.strictSame(await driven.disconnect(), [])
})

void t.test('with rejectOnError, a deliberate stop, a disconnect and a cut resolve', async (t) => {
  const route = defineRoute({
    handleIn: (_message, _state, ws) => ws.stop('normal', [4401, 'denied'], 'bye')
  })
  await using stopped = await drive(route, REJECTING)
  t.strictSame(await stopped.receive(1), ['bye'])
  await using disconnected = await drive(route, REJECTING)
  t.strictSame(await disconnected.disconnect(), [])
  await using cut = await drive(route, REJECTING)
  t.strictSame(await cut.cut(), [])
})
