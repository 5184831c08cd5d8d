import { setImmediate as nextTurn } from 'node:timers/promises'
import { Type } from '@fastify/type-provider-typebox'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { z } from 'zod'
import type { WebsocketContext, WebsocketOptions, WebsocketRef as Ref } from '../../../src/index.ts'
import { connect, connectAndSend } from '../../helpers/client.ts'
import {
  closeFrame, connectRaw, handshake, openRaw, text, wire, type RawClient
} from '../../helpers/raw.ts'
import {
  addUntyped, startRoute, startServer, startUntyped, type Handler, type Teardown
} from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

type Ws = WebsocketContext<string, string, unknown>

void t.test('ws.send delivers in call order, before and after the result', async (t) => {
  const server = await startRoute(t, {
    handleIn: async (_message, _state, ws) => {
      const answers = [ws.send('1'), ws.send(['2', '3'])]
      await nextTurn()
      ws.send(answers.join())
      setImmediate(() => ws.send('late'))
      return ws.push('result')
    }
  })
  const client = await connectAndSend(t, server.url('/'), 'go')
  for (const expected of ['1', '2', '3', 'true,true', 'result', 'late']) {
    t.equal(await client.next(), expected)
  }
})

void t.test('an unsendable ws.send message closes with 1011 and logs once', async (t) => {
  const returned: unknown[] = []
  const server = await startUntyped(t, {
    schema: { websocket: { receive: {}, send: Type.Object({ n: Type.Integer() }) } },
    websocketHandler: {
      handleIn: (_message, _state, ws) => {
        ws.send({ n: 1 })
        returned.push(ws.send([{ n: 2 }, { n: 'no number' }]))
        return ws.push({ n: 3 })
      },
      terminate: ({ type }) => { returned.push(type) }
    }
  })
  const client = await connectAndSend(t, server.url('/'), {})
  t.equal((await client.closed).code, 1011)
  t.strictSame(client.received, ['{"n":1}'], 'no message of a list is sent when one cannot be sent')
  await until(() => returned.length > 1)
  t.strictSame(returned, [false, 'error'])
  t.strictSame(server.logs.map(({ callback }) => callback), ['ws.send'])
})

void t.test('ws.close: earlier messages are sent first, the result is not sent', async (t) => {
  const reasons: string[] = []
  const server = await startRoute(t, {
    handleIn: ({ data }, _state, ws) => {
      ws.send('bye')
      if (data === 'plain') ws.close()
      else if (data === 'wrong') ws.close(99)
      else ws.close(4001, 'moved')
      return ws.push(`never ${ws.send('never')}`)
    },
    terminate: ({ type }) => { reasons.push(type) }
  })
  const ends = [['plain', 1000, ''], ['other', 4001, 'moved'], ['wrong', 1011, '']] as const
  for (const [word, code, reason] of ends) {
    const client = await connectAndSend(t, server.url('/'), word)
    t.strictSame(await client.closed, { code, reason })
    t.strictSame(client.received, ['bye'])
  }
  await until(() => reasons.length === 3)
  t.strictSame(reasons, ['normal', 'normal', 'error'])
})

/** Connects a client that does not read. Also returns its `ws` and its terminate reasons. */
async function openPaused (
  t: Teardown, options: WebsocketOptions
): Promise<{ client: RawClient, ws: Ws, reasons: unknown[] }> {
  let ws: Ws | undefined
  const reasons: unknown[] = []
  const server = await startRoute(t, {
    init: (_args, context) => { ws = context as never; return context.push('ready') },
    terminate: (reason) => { reasons.push(reason.type === 'error' ? reason.code : reason.type) }
  }, options)
  const client = await openRaw(t, server.port)
  client.socket.pause()
  return { client, ws: ws as unknown as Ws, reasons }
}

void t.test('slowPeer wait closes when ws.send exceeds the queue limit', async (t) => {
  const limits = { maxBufferedBytes: 64 * 1024, maxMailboxLength: 4 }
  const { ws, reasons } = await openPaused(t, { slowPeer: 'wait', ...limits })
  let sent = 0
  for (; ws.send('x'.repeat(100_000)) && sent < 1000; sent++) await nextTurn()
  t.ok(sent < 1000, `${sent} messages were taken`)
  await until(() => reasons.length > 0)
  t.strictSame(reasons, [1013])
  t.strictSame([ws.send('x'), await ws.drained(), ws.close()], [false, false, undefined])
})

void t.test('ws.drained resolves when the client has read', async (t) => {
  const { client, ws } = await openPaused(t, { maxBufferedBytes: 256 * 1024, slowPeer: 'drop' })
  t.equal(await ws.drained(), true, 'it resolves at once when nothing is buffered')
  while (ws.send('x'.repeat(50_000))) await nextTurn()
  t.equal(ws.send(['one', 'other']), false)
  t.equal(ws.droppedMessages, 3, 'each dropped message counts')
  const drained: boolean[] = []
  void ws.drained().then((value) => drained.push(value))
  await turns()
  t.strictSame(drained, [])
  client.socket.resume()
  await until(() => drained.length > 0)
  t.strictSame(drained, [true])
  t.ok(ws.bufferedBytes <= 128 * 1024)
})

void t.test('a loop of ws.send and ws.drained yields to the event loop', async (t) => {
  const { opened, open } = gate()
  let count = 0
  const server = await startRoute(t, {
    async init (_args, ws) {
      const turn = { isOver: false }
      setImmediate(() => { turn.isOver = true })
      for (; !turn.isOver && count < 100_000 && ws.send('x'); count++) await ws.drained()
      open()
    }
  })
  await openRaw(t, server.port)
  await opened
  t.ok(count > 0 && count < 100_000, `after ${count} messages`)
})

void t.test('ws.drained resolves with false when the close timeout expires', async (t) => {
  const { opened: ended, open: end } = gate()
  const drained: boolean[] = []
  const server = await startRoute(t, {
    async handleIn (_message, _state, ws) {
      // More than the kernel can buffer.
      ws.send('x'.repeat(16_000_000))
      drained.push(await ws.drained(), ws.send('more'))
      end()
    }
  }, { closeTimeoutMs: 100, heartbeatIntervalMs: 0 })
  const client = await openRaw(t, server.port, { allowHalfOpen: true })
  client.write(text('go')).socket.pause().end()
  await ended
  t.strictSame(drained, [false, false])
})

void t.test('ws.broadcast and ws.publish reach all other connections', async (t) => {
  const server = await startRoute(t, {
    init: (_args, ws) => { ws.subscribe('room'); return ws.push('ready') },
    handleIn: (_message, _state, ws) => {
      ws.broadcast('room', 'hello')
      ws.publish('room', 'an info')
      ws.server.websock.broadcast('room', 'all')
    },
    handleInfo: (info, _state, ws) => ws.push(String(info))
  })
  const [one, other] = [await connect(t, server.url('/')), await connect(t, server.url('/'))]
  await Promise.all([one.next(), other.next()])
  one.send('go')
  for (const expected of ['hello', 'all', 'an info']) t.equal(await other.next(), expected)
  t.equal(await one.next(), 'all')
})

void t.test('ref.close closes the connection asynchronously', async (t) => {
  const refs: Ref[] = []
  const events: unknown[] = []
  const server = await startRoute(t, {
    init: (_args, ws) => { refs.push(ws.ref); return ws.push('ready') },
    terminate: ({ type }) => { events.push(type) }
  })
  const client = await connect(t, server.url('/'))
  await client.next()
  events.push(refs[0]?.close(4003, 'kicked'))
  t.strictSame(await client.closed, { code: 4003, reason: 'kicked' })
  await until(() => events.length === 2)
  t.strictSame(events, [true, 'normal'])
  await until(() => refs[0]?.close() === false)
  t.throws(() => refs[0]?.close(1005), { code: 'FST_WEBSOCK_UNSENDABLE' })
})

/** The keys are the paths of the routes. */
const RETURNS: Readonly<Record<string, NonNullable<Handler['handleIn']>>> = {
  '/forgotten' (_message, _state, ws) { ws.push('lost'); ws.send('sent') },
  '/twice' (_message, _state, ws) { ws.push('lost'); return ws.push('sent') },
  async '/async' (_message, _state, ws) { await nextTurn(); ws.push('lost'); ws.send('sent') },
  '/timer' (_message, _state, ws) { setImmediate(() => { ws.push('lost'); ws.send('sent') }) },
  '/info' (_message, _state, ws) { ws.post('lost'); return ws.push('sent') },
  '/right' (_message, _state, ws) { const result = ws.push('sent'); return result }
}

void t.test('unreturned results and unhandled infos warn once per route', async (t) => {
  const server = await startServer(t, (app) => {
    for (const [path, handleIn] of Object.entries(RETURNS)) {
      app.get(path, { websocketHandler: { handleIn } })
    }
  })
  for (const path of Object.keys(RETURNS)) {
    const client = await connect(t, server.url(path))
    for (let n = 0; n < 3; n++) t.equal(await client.ask('go'), 'sent')
    await nextTurn()
    await nextTurn()
    const lines = server.logs.splice(0).map(({ level, msg, route }) => `${level} ${route} ${msg}`)
    const mistake = path === '/info' ? 'an info was ' : 'ws.push() was'
    t.equal(lines.length, path === '/right' ? 0 : 1, path)
    for (const line of lines) t.ok(line.startsWith(`40 ${path} ${mistake}`), line)
  }
})

type HandleIn = NonNullable<Handler['handleIn']>

const LOST_STATES: Readonly<Record<string, HandleIn>> = {
  forgotten (_message, _state, ws) { ws.ok('new') },
  destructured (_message, _state, { ok }) { ok('new') },
  'before a push' (_message, _state, ws) { ws.ok('new'); return ws.push('sent') },
  async 'after an await' (_message, _state, ws) { await nextTurn(); ws.ok('new') },
  'in a task' (_message, _state, ws) { ws.run(async () => ws.ok(await Promise.resolve('new'))) }
}

const KEPT_STATES: Readonly<Record<string, HandleIn>> = {
  returned: (_message, _state, ws) => ws.ok({}),
  'returned later': (_message, _state, ws) => nextTurn(ws.ok({})),
  'modified in place' (_message, state, ws) { ws.ok(state) },
  'without a state' (_message, _state, ws) { ws.ok() },
  'replaced by another' (_message, _state, ws) { ws.ok({}); return ws.push('sent', {}) },
  'replaced by a stop' (_message, _state, ws) { ws.ok({}); return ws.stop() }
}

/** Lets the callback handle two messages, and returns the log once the connection has ended. */
async function logsOf (t: Test, name: 'guard' | 'handleIn', callback: HandleIn) {
  let hasEnded = false
  const server = await startRoute(t, {
    init: (_args, ws) => ws.ok({}),
    handleIn () {},
    [name]: callback,
    handleControl: (_frame, _state, ws) => ws.stop(),
    terminate (_reason, _state, ws) {
      ws.ok('last')
      hasEnded = true
    }
  } as Handler)
  const client = await connect(t, server.url('/'))
  client.send('one')
  client.send('two')
  await until(() => server.app.websock.stats().routes['/']?.messagesReceived !== 0)
  client.socket.ping()
  await until(() => hasEnded)
  return server.logs.map(({ level, msg }) => `${level} ${msg.split(',')[0]}`)
}

void t.test('a new state that is not returned warns once per route', async (t) => {
  for (const name of ['guard', 'handleIn'] as const) {
    for (const [title, callback] of Object.entries(LOST_STATES)) {
      t.strictSame(await logsOf(t, name, callback), ['40 ws.ok(state) was called'], title)
    }
    for (const [title, callback] of Object.entries(KEPT_STATES)) {
      t.strictSame(await logsOf(t, name, callback), [], title)
    }
  }
})

void t.test('an init that does not return its state warns', async (t) => {
  const server = await startRoute(t, { init (_args, ws) { ws.ok('first') } })
  await connect(t, server.url('/'))
  await until(() => server.logs.length > 0)
  t.match(server.logs, [{ level: 40, route: '/', msg: /^ws\.ok\(state\) was called/ }])
})

void t.test('missing methods of ws throw an error that names the alternative', async (t) => {
  const { ws } = await openPaused(t, {})
  const message = /^`ws` of a callback has no \w+\(\): .*(declare|call|sends p[io]ngs itself)/
  for (const name of [
    'on', 'once', 'addEventListener', 'emit', 'terminate', 'destroy', 'disconnect', 'ping', 'pong',
    'join', 'leave', 'to'
  ]) {
    const call = (): void => (ws as any)[name]('message', () => {})
    t.throws(call, { code: 'FST_WEBSOCK_NO_SUCH_METHOD', message }, name)
  }
})

void t.test('a late task can send after a FIN, but not after a close frame', async (t) => {
  const answers: boolean[] = []
  const server = await startRoute(t, {
    init: (_args, ws) => ws.push('ready'),
    handleIn: async (_message, _state, ws) => {
      while (!ws.signal.aborted) await nextTurn()
      ws.run(() => { answers.push(ws.send('answer')) })
    }
  })
  const open = await connectRaw(t, server.port)
  open.write(handshake('/')).write(text('go')).socket.end()
  await open.ended
  t.strictSame(wire(open), ['text ready', 'text answer'])
  const closing = (await connectRaw(t, server.port)).write(handshake('/'))
    .write(Buffer.concat([text('go'), closeFrame(1000)]))
  await closing.ended
  t.strictSame(wire(closing), ['text ready', 'close 1000'])
  await until(() => answers.length === 2)
  t.strictSame(answers, [true, false])
})

const said = Type.Object({ event: Type.Literal('said'), text: Type.String() })
const left = Type.Object({ event: Type.Literal('left') })
const json = JSON.stringify({ event: 'said', text: 'hello' })
const HINT = /Pass the message itself, without JSON\.stringify/

/** Returns the message of the error with which `init` closes its connection. */
async function failureOf (
  t: Teardown, send: object, init: (ws: any) => unknown
): Promise<string | undefined> {
  const { url, logs } = await startServer(t, (app) => {
    if (send instanceof z.ZodType) {
      app.setValidatorCompiler(validatorCompiler).setSerializerCompiler(serializerCompiler)
    }
    const websocketHandler = { init: (_args: unknown, ws: unknown) => init(ws) }
    addUntyped(app, { '/': { schema: { websocket: { send } }, websocketHandler } })
  })
  await (await connect(t, url('/'))).closed
  return logs.find(({ err }) => err?.code === 'FST_WEBSOCK_UNSENDABLE')?.err?.message
}

void t.test('the error for a message that is JSON already says so', async (t) => {
  for (const [name, send] of Object.entries({
    'an object': said,
    'a union': Type.Union([said, left]),
    'optional fields': Type.Partial(said),
    zod: z.object({ event: z.literal('said'), text: z.string() })
  })) {
    t.match(await failureOf(t, send, (ws) => { ws.send(json) }), HINT, name)
  }
})

void t.test('ws.push and a broadcast get the same hint', async (t) => {
  t.match(await failureOf(t, said, (ws) => ws.push(json)), HINT)
  t.match(await failureOf(t, said, (ws) => {
    ws.subscribe('room')
    ws.server.websock.broadcast('room', json)
  }), HINT)
})

void t.test('a string that is not JSON gets no such hint', async (t) => {
  const failure = await failureOf(t, said, (ws) => { ws.send('tick') })
  t.type(failure, 'string')
  t.notMatch(failure, /JSON\.stringify/)
})
