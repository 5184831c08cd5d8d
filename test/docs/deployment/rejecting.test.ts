// Runs each statement of "Rejecting a client" in the security checklist.
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { FastifyReply, FastifyRequest } from 'fastify'
import t, { type Test } from 'tap'
import { createCaller, createProcedure, typed } from '../../../src/index.ts'
import { ask, connect, connectAndSend, refused } from '../../helpers/client.ts'
import { echo, startServer, startUntyped, type UntypedRoute } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

type Check = (ws: any) => unknown
type Hook = (request: FastifyRequest, reply: FastifyReply) => Promise<unknown>

const procedure = createProcedure<{ State: any }>()
const CLOSE_CHANNEL = 'fastify-websock:connection:close'
const REJECTED = [4401, 'rejected']

function fail (): never {
  throw Object.assign(new Error('Forbidden'), { statusCode: 403 })
}

/** Starts a route that records the messages which reach `handleIn`. */
async function start (t: Test, callbacks: UntypedRoute['websocketHandler'], options = {}) {
  const handled: unknown[] = []
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed(), answer: typed() } },
    websocketOptions: options,
    websocketHandler: { handleIn: (message) => { handled.push(message) }, ...callbacks }
  })
  // Unlike the client's close, this event follows the last queued message.
  const ended = gate()
  subscribe(CLOSE_CHANNEL, ended.open)
  t.teardown(() => unsubscribe(CLOSE_CHANNEL, ended.open))
  return { ...server, handled, untilEnded: () => ended.opened }
}

/** Resolves with whether a message is handled whose client closes right after sending it. */
async function isHandled (
  t: Test, callbacks: UntypedRoute['websocketHandler'], options = {}
): Promise<boolean> {
  const { url, handled, untilEnded } = await start(t, callbacks, options)
  const client = await connectAndSend(t, url('/'), { n: 1 })
  client.close()
  await client.closed
  await untilEnded()
  return handled.length > 0
}

const untilClosing = ({ server }: any) => until(() => {
  const { opening, open } = server.websock.stats().routes['/'].connections
  return opening + open === 0
})

async function kickAfterLeaving (ws: any): Promise<void> {
  await untilClosing(ws)
  ws.ref.close(...REJECTED)
}

// Hooks

const startWithHook = (t: Test, preHandler: Hook) =>
  startServer(t, (app) => { app.get('/', { preHandler, websocketHandler: echo }) })

void t.test('a hook rejects by throwing, or by returning its reply', async (t) => {
  const throwing = await startWithHook(t, async () => fail())
  t.equal((await refused(throwing.url('/'))).status, 403)
  const sending = await startWithHook(t, async (_request, reply) => reply.code(401).send())
  t.equal((await refused(sending.url('/'))).status, 401)
})

void t.test('a hook does not reject by returning false, or by a late reply', async (t) => {
  const returning = await startWithHook(t, async () => false)
  t.equal(await ask(t, returning.url('/'), 'in'), 'in')

  const lookup = gate()
  const late = await startWithHook(t, async (_request, reply) => {
    void lookup.opened.then(() => { reply.code(401).send() })
  })
  const client = await connect(t, late.url('/'))
  lookup.open()
  t.equal(await client.ask('in'), 'in')
})

// init and guard

const INITS: Record<string, readonly [check: Check, accepts: boolean]> = {
  throws: [fail, false],
  'returns ws.stop': [(ws) => ws.stop('normal', REJECTED), false],
  'returns nothing': [() => {}, true],
  'returns a state without ws.ok': [() => ({ user: 'ann' }), false],
  'returns true': [() => true, false],
  'returns ws.push': [(ws) => ws.push({ error: 'unauthorized' }), true],
  'does not return its ws.stop': [(ws) => { ws.stop('normal', REJECTED) }, false],
  'returns after the client has left': [untilClosing, true],
  'catches the error of ws.ask': [(ws) => ws.ask({ event: 'token' }).catch(() => {}), true],
  'throws after the client has left': [(ws) => untilClosing(ws).then(fail), false],
  'calls ws.ref.close': [(ws) => { ws.ref.close(...REJECTED) }, false],
  'calls ws.ref.close after the client has left': [kickAfterLeaving, false],
  'returns ws.stop because the client has left': [
    (ws) => untilClosing(ws).then(() => ws.stop('normal', REJECTED)), false
  ]
}

for (const [name, [check, accepts]] of Object.entries(INITS)) {
  void t.test(`an init that ${name} ${accepts ? 'accepts' : 'rejects'} the client`, async (t) => {
    t.equal(await isHandled(t, { init: (_args, ws) => check(ws) }), accepts)
  })
}

void t.test('an init that returns because ws.signal is aborted rejects the client', async (t) => {
  const init = async (_args: unknown, ws: any) => { await once(ws.signal, 'abort') }
  t.equal(await isHandled(t, { init }, { terminateTimeoutMs: 20 }), false)
})

const GUARDS: Record<string, readonly [check: Check, accepts: boolean]> = {
  throws: [fail, false],
  'returns ws.stop': [(ws) => ws.stop('normal', REJECTED), false],
  'returns ws.push': [(ws) => ws.push({ error: 'forbidden' }), false],
  'does not return its ws.push': [(ws) => { ws.push({ error: 'forbidden' }) }, false],
  'calls ws.ref.close': [(ws) => { ws.ref.close(...REJECTED) }, false],
  'calls ws.ref.close after the client has left': [kickAfterLeaving, false],
  'calls ws.send': [(ws) => { ws.send({ error: 'forbidden' }) }, true],
  'does not return its ws.stop': [(ws) => { ws.stop('normal', REJECTED) }, false]
}

for (const [name, [check, accepts]] of Object.entries(GUARDS)) {
  void t.test(`a guard that ${name} ${accepts ? 'accepts' : 'rejects'} the message`, async (t) => {
    const guard = (_message: unknown, _state: unknown, ws: unknown) => check(ws)
    t.equal(await isHandled(t, { guard }), accepts)
  })
}

const AFTER_SUBSCRIBING: Record<string, readonly [end: Check, delivers: boolean]> = {
  'a plain return': [() => {}, true],
  'a stop with 4401': [(ws) => ws.stop('normal', REJECTED), false],
  'a stop with 1000': [(ws) => ws.stop('normal'), false],
  'ws.unsubscribe': [(ws) => { ws.unsubscribe('board') }, false],
  revoke: [(ws) => ws.server.websock.revoke('board'), false]
}

for (const [name, [end, delivers]] of Object.entries(AFTER_SUBSCRIBING)) {
  void t.test(`${name} ${delivers ? 'delivers' : 'drops'} the buffered broadcasts`, async (t) => {
    const [checking, checked] = [gate(), gate()]
    const { app, url } = await start(t, {
      async init (_args, ws) {
        ws.subscribe('board')
        checking.open()
        await checked.opened
        return await end(ws)
      },
      handleIn: (_message, _state, ws) => ws.stop('normal')
    })
    const client = await connectAndSend(t, url('/'), { n: 1 })
    await checking.opened
    app.websock.broadcast('board', { secret: 1 })
    checked.open()
    await client.closed
    t.strictSame(client.received, delivers ? ['{"secret":1}'] : [])
  })
}

// Middleware

/** Returns a mutation behind this middleware, and the inputs with which its handler has run. */
function protect (middleware: (call: any) => unknown, definition = {}) {
  const saved: unknown[] = []
  const save = procedure.use(async (_input, call) => { await middleware(call) }).mutation({
    ...definition,
    input: typed(),
    handler (input) { saved.push(input) }
  })
  return { save, saved }
}

void t.test('a middleware rejects by throwing', async (t) => {
  const { save, saved } = protect(fail)
  const { url } = await start(t, { procedures: { save } })
  const client = await connect(t, url('/'))
  const reply = await client.askJson({ $call: 'save', input: 1, ref: 'a' })
  t.hasStrict(reply, { error: { statusCode: 403 } })
  t.strictSame(saved, [])
})

const CLOSES: Record<string, Check> = {
  'ws.stop': (ws) => { ws.stop('normal', REJECTED) },
  'ws.close': (ws) => { ws.close(...REJECTED) },
  'ws.ref.close': (ws) => { ws.ref.close(...REJECTED) },
  'ws.ref.close after the client has left': kickAfterLeaving
}

for (const [name, close] of Object.entries(CLOSES)) {
  void t.test(`a middleware rejects with ${name}`, async (t) => {
    const { save, saved } = protect(({ ws }) => close(ws))
    const { url, untilEnded } = await start(t, { procedures: { save } })
    const client = await connectAndSend(t, url('/'), { $call: 'save', input: 1, ref: 'a' })
    client.close()
    await untilEnded()
    t.strictSame(saved, [])
  })
}

void t.test('a kick through a stored ref does not stop a call that has started', async (t) => {
  const { save, saved } = protect(({ state }) => state.ref.close(...REJECTED))
  const { url, untilEnded } = await start(t, {
    init: (_args, ws) => ws.ok({ ref: ws.ref }), procedures: { save }
  })
  const client = await connectAndSend(t, url('/'), { $call: 'save', input: 1, ref: 'a' })
  t.equal((await client.closed).code, 4401)
  await untilEnded()
  t.strictSame(saved, [1])
})

void t.test('a middleware that closes call.ws accepts the call of a caller', async (t) => {
  const { save, saved } = protect(({ ws }) => ws?.close(...REJECTED))
  const { app } = await start(t, {})
  await createCaller({ save }, { server: app, state: {} }).save(1)
  t.strictSame(saved, [1])
})

void t.test('closeAt spares the waiting mutation of a client that has left', async (t) => {
  const slow = gate()
  const expiresAt = Date.now() + 3_600_000
  const steps: string[] = []
  const { save, saved } = protect(() => {
    steps.push(Date.now() < expiresAt ? 'in time' : 'expired')
    return slow.opened
  }, { concurrent: true })
  let guarded = 0
  const { url, untilEnded } = await start(t, {
    init: (_args, ws) => ws.closeAt(expiresAt, 4403),
    guard () { guarded++ },
    procedures: { save }
  }, { maxConcurrentCalls: 1 })
  const calls = [1, 2].map((input) => ({ $call: 'save', input, ref: `${input}` }))
  const client = await connectAndSend(t, url('/'), ...calls)
  await until(() => guarded === 2 && steps.length === 1)
  client.close()
  await client.closed

  const { now } = Date
  t.teardown(() => { Date.now = now })
  Date.now = () => now() + 3_600_000
  slow.open()
  await untilEnded()
  t.strictSame([steps, saved], [['in time', 'expired'], [1, 2]])
})

// Kicks

/** Runs `kick` while the client's second message is queued, and returns the handled messages. */
async function handledAfter (t: Test, kick: (ws: any, leave: () => Promise<void>) => unknown) {
  const handled: number[] = []
  const kicked = gate()
  let context: any
  const { url, untilEnded } = await start(t, {
    init (_args, ws) { ws.subscribe('board') },
    async handleIn ({ n }, _state, ws) {
      handled.push(n)
      context = ws
      await kicked.opened
    },
    handleInfo: (_info: unknown, _state: unknown, ws: any) => ws.stop('normal', REJECTED)
  })
  const client = await connectAndSend(t, url('/'), { n: 1 }, { n: 2 })
  await until(() => context !== undefined)
  async function leave (): Promise<void> {
    client.close()
    await untilClosing(context)
  }
  await kick(context, leave)
  await turns()
  await leave()
  kicked.open()
  await untilEnded()
  return handled
}

void t.test('an outside kick drops queued messages only of a connected client', async (t) => {
  t.strictSame(await handledAfter(t, ({ ref }) => ref.close(...REJECTED)), [1])
  t.strictSame(await handledAfter(t, async ({ ref }, leave) => {
    await leave()
    ref.close(...REJECTED)
  }), [1, 2])
})

void t.test('an info, and a revocation of a subscription, drop no queued message', async (t) => {
  t.strictSame(await handledAfter(t, ({ ref }) => ref.post('banned')), [1, 2])
  t.strictSame(await handledAfter(t, ({ server }) => server.websock.revoke('board')), [1, 2])
})

void t.test('with ws.revokeOn, revoke drops the messages of a client that has left', async (t) => {
  t.strictSame(await handledAfter(t, async (ws, leave) => {
    ws.revokeOn('login ann')
    await leave()
    await ws.server.websock.revoke('login ann')
  }), [1])
})

void t.test('setState(undefined) clears the state', async (t) => {
  const { url } = await start(t, {
    init: (_args, ws) => ws.ok({ user: 'ann' }),
    procedures: {
      logOut: procedure.mutation({ handler: (_input, call: any) => call.setState(undefined) }),
      whoami: procedure.query({ handler: (_input, { state }) => state?.user ?? 'nobody' })
    }
  })
  const client = await connect(t, url('/'))
  await client.ask({ $call: 'logOut', ref: 'a' })
  const reply = await client.askJson({ $call: 'whoami', ref: 'b' })
  t.strictSame(reply, { $reply: 'b', result: 'nobody' })
})

// Checks of HTTP routes

void t.test("upgrades skip a serverFactory's request listener", async (t) => {
  const serverFactory = () => createServer((_request, response) => response.writeHead(401).end())
  const { url } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: echo })
  }, { fastify: { serverFactory } })
  t.equal(await ask(t, url('/'), 'in'), 'in')
})

void t.test('upgrades skip preSerialization', async (t) => {
  const { app, url } = await startServer(t, (app) => {
    app.addHook('preSerialization', async () => fail())
    app.get('/', { websocketHandler: echo })
    app.get('/http', async () => ({}))
  })
  t.equal((await app.inject('/http')).statusCode, 403)
  t.equal(await ask(t, url('/'), 'in'), 'in')
})
