import { channel, subscribe, tracingChannel, unsubscribe } from 'node:diagnostics_channel'
import { Type } from 'typebox'
import t, { type Test } from 'tap'
import type { CallbackMessage } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect, connectAndSend, endAfter, refused } from '../helpers/client.ts'
import { startRoute, startServer, type Handler, type LogLine } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { connectRaw, frame, handshake, text, wireUntilClose } from '../helpers/raw.ts'

type Message = Record<string, any>

const callbackChannel = tracingChannel<CallbackMessage, CallbackMessage>('fastify-websock:callback')

/** Collects the messages of channels until the test ends, each with its channel. */
function listen (t: Test, ...names: string[]) {
  const received: Array<[name: string, message: Message]> = []
  for (const name of names) {
    const listener = (message: unknown): void => { received.push([name, message as Message]) }
    subscribe(`fastify-websock:${name}`, listener)
    t.teardown(() => unsubscribe(`fastify-websock:${name}`, listener))
  }
  const reaches = (count: number) => until(() => received.length === count, `${count} messages`)
  return { received, reaches }
}

const NONE = { opening: 0, open: 0, closing: 0 }

const isAboutWebsocket = ({ msg }: LogLine): boolean => msg.startsWith('websocket ')

const ROUTE = '/rooms/:room'
const LIFECYCLE = ['upgrade:accepted', 'connection:open', 'connection:close']

/** The summary of the connection of `startSession`, after `client.close(4001, 'bye')`. */
const SUMMARY = {
  route: ROUTE,
  type: 'remote',
  code: 4001,
  reason: 'bye',
  messagesReceived: 1,
  messagesSent: 2,
  // Frames with their headers: the messages, and a close frame in each direction.
  bytesReceived: 6 + 6 + 6 + 5,
  bytesSent: 2 * (2 + 6) + 2 + 5
}

/** Connects a client with secrets everywhere. It sends one message and receives two. */
async function startSession (t: Test) {
  const server = await startServer(t, (app) => {
    app.get(ROUTE, {
      websocketHandler: { handleIn: ({ data }, _state, ws) => ws.push([data, data]) }
    })
    app.get('/quiet', { websocketHandler: {} })
  }, { level: 'debug' })
  const client = await connect(t, server.url('/rooms/secret-room?token=secret-query'), {
    headers: { cookie: 'session=secret-cookie', authorization: 'Bearer secret-bearer' }
  })
  client.send('secret')
  t.strictSame([await client.next(), await client.next()], ['secret', 'secret'])
  return { ...server, client }
}

void t.test('counts open connections and their traffic by declared route', async (t) => {
  const { app } = await startSession(t)
  const { routes, heldReaders, slowPeers, longMailboxes, engine } = app.websock.stats()
  t.strictSame(Object.keys(routes).sort(), ['/quiet', ROUTE])
  t.strictSame(routes['/quiet']?.connections, NONE)
  t.hasStrict(routes[ROUTE], {
    connections: { ...NONE, open: 1 },
    accepted: 1,
    messagesReceived: 1,
    messagesSent: 2,
    bytesReceived: 6 + 6,
    bytesSent: 2 * (2 + 6),
    callbacks: { handleIn: { calls: 1, failures: 0 }, init: { calls: 1 } }
  })
  t.ok((routes[ROUTE]?.callbacks.handleIn?.ms ?? 0) > 0)
  t.strictSame([heldReaders, slowPeers, longMailboxes], Array(3).fill({ count: 0, first: [] }))
  t.equal(engine, undefined)
})

void t.test('counts closed connections by reason type and close code', async (t) => {
  const { app, url, client } = await startSession(t)
  const other = await connect(t, url('/rooms/2'))
  client.close(4001, 'bye')
  other.socket.terminate()
  const route = () => app.websock.stats().routes[ROUTE]
  await until(() => route()?.connections.open === 0 && route()?.connections.closing === 0)
  t.strictSame(route()?.closed, { remote: { 4001: 1, 1006: 1 } })
})

void t.test('publishes the upgrade, opening and closing of a connection', async (t) => {
  const { received, reaches } = listen(t, ...LIFECYCLE)
  const { app, client } = await startSession(t)
  client.close(4001, 'bye')
  await reaches(3)
  t.strictSame(received.map(([name]) => name), LIFECYCLE)
  const [accepted, opened, closed] = received.map(([, message]) => message)
  t.match(accepted, { route: ROUTE, request: { url: '/rooms/secret-room?token=secret-query' } })
  t.strictSame(Object.keys(opened ?? {}).sort(), ['id', 'route', 'server'])
  t.strictSame([opened?.['server'] === app, closed?.['server'] === app], [true, true])
  const { server: _server, durationMs, ...summary } = closed ?? {}
  t.type(durationMs, 'number')
  t.strictSame(summary, { id: accepted?.['id'], error: undefined, ...SUMMARY })
})

void t.test('logs the opening and closing of a connection, without its secrets', async (t) => {
  const { app, logs, client } = await startSession(t)
  const [connection] = app.websock.connections
  const websocket = connection?.ref.address
  client.close(4001, 'bye')
  await until(() => logs.some(({ msg }) => msg === 'websocket closed'))
  const entries = logs.filter(isAboutWebsocket)
  const reqId = logs.find(({ msg }) => msg === 'incoming request')?.['reqId']
  t.strictSame(entries.map(({ time, pid, hostname, durationMs, ...rest }) => rest), [
    { level: 20, msg: 'websocket opened', websocket, reqId, route: ROUTE },
    { level: 30, msg: 'websocket closed', websocket, reqId, ...SUMMARY }
  ])
  t.ok(Number.isInteger(entries[1]?.['durationMs']))
  t.notMatch(JSON.stringify(entries), /secret/)
})

function startFailingRoutes (t: Test) {
  return startServer(t, (app) => {
    app.get('/', {
      schema: {
        querystring: Type.Object({ n: Type.Integer() }),
        websocket: { receive: Type.Object({ n: Type.Number() }) }
      },
      websocketHandler: {
        handleIn () { throw new Error('no') },
        handleInvalid () {},
        async terminate () { throw new Error('terminate fails') }
      }
    })
    app.get('/slow', {
      websocketOptions: { upgradeTimeoutMs: 20 },
      onRequest: (_request, _reply, _done) => {},
      websocketHandler: {}
    })
    app.get('/hook', {
      onRequest: (_request, reply, _done) => { reply.code(401).send('who?') }, websocketHandler: {}
    })
  })
}

void t.test('publishes and counts rejected upgrades with their reason', async (t) => {
  const { received } = listen(t, 'upgrade:refused')
  const { app, url } = await startFailingRoutes(t)
  const origin = 'https://elsewhere.example'
  for (const path of ['/?n=1', '/?n=x', '/slow', '/hook', '/none']) {
    await refused(url(path), path === '/?n=1' ? { origin } : {})
  }
  const refusals = received.map(([, message]) => message)
  t.strictSame(refusals.map(({ route, statusCode, code }) => [route, statusCode, code]), [
    ['/', 403, 'FST_WEBSOCK_ORIGIN_REFUSED'], ['/', 400, 'FST_ERR_VALIDATION'],
    ['/slow', 503, 'FST_WEBSOCK_UPGRADE_TIMEOUT'], ['/hook', 401, ''], ['', 404, '']
  ])
  t.equal(refusals[0]?.['request'].url, '/?n=1')
  await until(() => app.websock.stats().upgradesPending === 0, 'an upgrade is still pending')
  const { routes, upgradesRefused } = app.websock.stats()
  t.strictSame([routes['/']?.refused, routes['/hook']?.refused, upgradesRefused],
    [{ FST_ERR_VALIDATION: 1, FST_WEBSOCK_ORIGIN_REFUSED: 1 }, { 401: 1 }, { 404: 1 }])
})

void t.test('publishes and counts invalid messages and callback failures', async (t) => {
  const { received, reaches } = listen(t, 'message:refused', 'callback:failed')
  const { app, url } = await startFailingRoutes(t)
  const client = await connect(t, url('/?n=1'))
  for (const message of ['[', '{"n":"x"}', '{"n":"y"}', Buffer.from('{}'), '{"n":1}']) {
    client.send(message)
  }
  await client.closed
  await reaches(6)
  t.strictSame(received.map(([name, { kind, callback, error }]) =>
    [name, kind ?? callback, error?.message]), [
    ...['undecodable', 'mismatch', 'mismatch', 'opcode'].map((kind) =>
      ['message:refused', kind, undefined]),
    ['callback:failed', 'handleIn', 'no'],
    ['callback:failed', 'terminate', 'terminate fails']
  ])
  const { messagesRefused, callbacks } = app.websock.stats().routes['/'] ?? {}
  t.strictSame(messagesRefused, { undecodable: 1, mismatch: 2, opcode: 1 })
  t.equal(callbacks?.handleIn?.calls, 5)
})

void t.test('paused and resumed reading, and a slow peer, are published', async (t) => {
  const { received, reaches } = listen(t, 'reading:paused', 'reading:resumed', 'peer:slow')
  const { url } = await startRoute(t, {
    handleIn ({ data }, _state, ws) {
      if (data === 'much') return ws.push('x'.repeat(10_000_000))
      ws.pause()
      if (data === 'pause') setImmediate(() => ws.resume())
    }
  }, { slowPeer: 'drop', maxBufferedBytes: 1000 })
  const client = await connectAndSend(t, url('/'), 'pause')
  await reaches(2)
  client.socket.pause()
  for (let n = 0; n < 3; n++) client.send('much')
  await reaches(3)
  client.socket.resume()
  client.send('hold')
  await reaches(4)
  client.socket.terminate()
  t.strictSame(received.map(([name, { by, slowPeer, route }]) => [name, by ?? slowPeer, route]), [
    ['reading:paused', 'handler', '/'],
    ['reading:resumed', 'handler', '/'],
    ['peer:slow', 'drop', '/'],
    ['reading:paused', 'handler', '/']
  ])
  t.ok(received[2]?.[1]['bufferedBytes'] > 1000)
})

void t.test('publishes engine connects, disconnects and gaps', async (t) => {
  const { received, reaches } = listen(t, 'engine:up', 'engine:down', 'engine:gap')
  const network = new MemoryNetwork()
  const { app } = await startServer(t, () => {}, { websock: { engine: network.createEngine() } })
  app.websock.subscribe('topic', {})
  await until(() => app.websock.ready(), 'not ready')
  network.goDown()
  network.goUp()
  await reaches(4)
  t.strictSame(received.map(([name, { engine }]) => `${name} ${engine}`), [
    'engine:up memory', 'engine:down memory', 'engine:up memory', 'engine:gap memory'
  ])
  const { node, topics, ms } = received[3]?.[1] ?? {}
  t.type(node, 'string')
  t.equal(node, received[0]?.[1]['node'])
  t.strictSame([topics, typeof ms], [3, 'number'], 'the topic, the node and presence')
  const engine = { name: 'memory', connected: true, ready: true, outages: 1, gaps: 1 }
  t.match(app.websock.stats().engine, engine)
})

void t.test('callbacks are traced as by traceSync and tracePromise', async (t) => {
  const events: string[] = []
  const note = (event: string) => ({ callback, route, result, error }: Message): void => {
    events.push(`${event} ${callback} ${route} ${result?.messages ?? error?.message ?? ''}`.trim())
  }
  const subscribers = Object.fromEntries(
    ['start', 'end', 'asyncStart', 'asyncEnd', 'error'].map((event) => [event, note(event)])
  ) as unknown as Parameters<typeof callbackChannel.subscribe>[0]
  callbackChannel.subscribe(subscribers)
  t.teardown(() => callbackChannel.unsubscribe(subscribers))
  const network = new MemoryNetwork()
  const { app, url } = await startRoute(t, {
    init: (_args, ws) => { ws.subscribe('room') },
    handleGap: (_gap, _state, ws) => ws.push('gap'),
    guard ({ data }, _state, ws) { if (data === 'guarded') return ws.push('no') },
    handleIn ({ data }, _state, ws) {
      if (data === 'throw') throw new Error('thrown')
      return data === 'async' ? Promise.resolve(ws.push('later')) : ws.push('now')
    },
    terminate () {}
  }, {}, { websock: { engine: network.createEngine() } })
  const client = await connect(t, url('/'))
  await until(() => app.websock.ready(), 'not ready')
  events.length = 0
  network.goDown()
  network.goUp()
  t.equal(await client.next(), 'gap')
  for (const [data, answer] of [['sync', 'now'], ['async', 'later'], ['guarded', 'no']]) {
    t.equal(await client.ask(data), answer)
  }
  client.send('throw')
  await client.closed
  await until(() => events.some((event) => event === 'end terminate /'), 'no terminate')
  const guarded = ['start guard /', 'end guard /', 'start handleIn /']
  t.strictSame(events, [
    'start handleGap /', 'end handleGap / gap',
    ...guarded, 'end handleIn / now',
    ...guarded, 'end handleIn /', 'asyncStart handleIn / later', 'asyncEnd handleIn / later',
    'start guard /', 'end guard / no',
    ...guarded, 'error handleIn / thrown', 'end handleIn / thrown',
    'start terminate /', 'end terminate /'
  ])
})

void t.test('a channel subscriber that throws does not affect the connection', async (t) => {
  const caught: unknown[] = []
  const listeners = process.listeners('uncaughtException')
  process.removeAllListeners('uncaughtException')
  process.on('uncaughtException', (error) => caught.push(error.message))
  t.teardown(() => {
    process.removeAllListeners('uncaughtException')
    for (const listener of listeners) process.on('uncaughtException', listener)
  })
  const fail = (): never => { throw new Error('a subscriber') }
  const names = ['upgrade:accepted', 'connection:open', 'connection:close']
  const all = [
    ...names.map((name) => channel(`fastify-websock:${name}`)),
    callbackChannel.start, callbackChannel.end
  ]
  for (const channel of all) channel.subscribe(fail)
  t.teardown(() => { for (const channel of all) channel.unsubscribe(fail) })
  const { app, url } = await startRoute(t, { handleIn: ({ data }, _state, ws) => ws.push(data) })
  const client = await connect(t, url('/'))
  t.equal(await client.ask('still here'), 'still here')
  client.close(4000)
  t.strictSame(await client.closed, { code: 4000, reason: '' })
  await until(() => app.websock.connections.size === 0, 'no end')
  await until(() => caught.length >= 5, 'the exceptions do not come')
  t.strictSame([...new Set(caught)], ['a subscriber'])
})

const DEBUG = 20
const WARN = 40

void t.test('the connection log level and fields are configurable, also per route', async (t) => {
  const silent = { websocketOptions: { connectionLogLevel: 'silent' } } as const
  const { url, logs } = await startServer(t, (app) => {
    app.get('/warned', { websocketHandler: {} })
    app.get('/silent', { ...silent, websocketHandler: {} })
  }, {
    level: 'trace',
    websock: { connectionLogLevel: 'warn', connectionLogFields: ['code', 'route'] }
  })
  for (const path of ['/silent', '/warned']) {
    const client = await connect(t, url(path))
    client.close(1000)
    await client.closed
  }
  await until(() => logs.some(({ msg }) => msg === 'websocket closed'), 'no line about the end')
  const entries = logs.filter(isAboutWebsocket)
  t.strictSame(entries.map(({ time, pid, hostname, reqId, websocket, ...rest }) => rest), [
    { level: DEBUG, msg: 'websocket opened', route: '/warned' },
    { level: WARN, msg: 'websocket closed', route: '/warned', code: 1000 }
  ])
})

void t.test('the close log entry has the code of an error, but not its message', async (t) => {
  const quota = Object.assign(new Error('secret text'), { code: 'E_QUOTA' })
  for (const [handleIn, ...expected] of [
    [(_message, _state, ws) => ws.stop(quota), 1011, 'E_QUOTA'],
    [() => { throw new RangeError('secret') }, 1011, 'RangeError'],
    [() => { throw new Proxy({}, { get () { throw Error('no') } }) }, 1011, '(cannot be read)'],
    [() => {}, 1008, 'FST_WEBSOCK_RATE_LIMITED']
  ] as Array<[NonNullable<Handler['handleIn']>, number, string]>) {
    const options = { rateLimit: { messages: 1 } }
    const { url, logs } = await startRoute(t, { handleIn }, options, { level: 'info' })
    await endAfter(t, url('/'), 'x', 'y')
    const end = (): LogLine | undefined => logs.find(({ msg }) => msg === 'websocket closed')
    await until(() => end() !== undefined, 'the connection has no line')
    t.strictSame([end()?.['type'], end()?.['code'], end()?.['error']], ['error', ...expected])
    t.notMatch(JSON.stringify(end()), /secret/)
  }
})

void t.test('logs client errors without the content of messages or headers', async (t) => {
  const Text = Type.String({ maxLength: 50 })
  const { port, logs } = await startServer(t, (app) => {
    app.get('/', {
      schema: {
        websocket: { receive: Type.Object({ text: Text }, { additionalProperties: false }) }
      },
      websocketHandler: { handleIn () { throw new Error('database at 10.1.2.3') } }
    })
  }, { level: 'trace', websock: { maxMessageBytes: 5000 } })
  const sent = 'The client sent a message that'
  const [protocol, undecodable] = ['The client broke the protocol:', `${sent} cannot be decoded:`]
  const lost = 'close 1007 message cannot be decoded'
  const wrong = 'close 1008 message does not match'
  const cases: ReadonlyArray<readonly [bytes: Buffer, end: string, problem?: string | RegExp]> = [
    [frame(1, Buffer.of(255)), 'close 1007', `${protocol} a text message that is not UTF-8`],
    [text('x'.repeat(5001)), 'close 1009', `${protocol} a message of more than 5000 bytes`],
    [frame(1, 'secret', { masked: false }), 'close 1002', `${protocol} a frame without a mask`],
    [text('secret'), lost, `${undecodable} Unexpected token 's' in JSON at position 0`],
    [text('{"secret":NaN}'), lost, `${undecodable} Unexpected token 'N' in JSON at position 10`],
    [text('{"secret":'), lost, `${undecodable} Unexpected end of JSON input`],
    [text('[object Object]'), lost, `${undecodable} "[object Object]" is not valid JSON`],
    [frame(2, 'secret'), lost, /a binary message, but this route takes text messages$/],
    [
      text('{"text":"secret","more":"secret"}'), wrong,
      `${sent} does not match: message must NOT have additional properties`
    ],
    [
      text(JSON.stringify({ text: 'secret'.repeat(20) })), wrong,
      `${sent} does not match: message/text must NOT have more than 50 characters`
    ],
    [text('{"text":"fail"}'), 'close 1011']
  ]
  for (const [bytes, end, problem] of cases) {
    logs.length = 0
    const headers = { Cookie: 'session=secret', Authorization: 'Bearer secret' }
    const raw = (await connectRaw(t, port)).write(handshake('/?token=t0ken', headers)).write(bytes)
    t.strictSame(await wireUntilClose(raw), [end])
    raw.socket.destroy()
    await until(() => logs.some(({ msg }) => msg === 'websocket closed'), end)
    t.match(logs.find(({ msg }) => msg === 'websocket closed'), { problem })
    const linesWith = (word: string): string[] =>
      logs.filter((line) => JSON.stringify(line).includes(word)).map(({ msg }) => msg)
    t.strictSame(linesWith('secret'), [])
    t.strictSame(linesWith('t0ken'), ['incoming request'], 'Fastify logs the URL')
    t.equal(linesWith('10.1.2.3').length, problem === undefined ? 1 : 0)
    t.strictSame(linesWith('request completed'), ['request completed'])
  }
})
