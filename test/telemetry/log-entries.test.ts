// The levels, fields and frequency of the entries in docs/reference/log-messages.md.
import type { Test } from 'tap'
import { z } from 'zod'
import type { Engine, EngineListener } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { countUp } from '../../src/testing/engines/node.ts'
import { connect, refused } from '../helpers/client.ts'
import { test, type FrozenClock } from '../helpers/frozen-clock.ts'
import { falseToken, post, startPolling } from '../helpers/polling/server.ts'
import { aborted, procedure, start as startProcedures } from '../helpers/procedures/server.ts'
import { ForgetfulLog } from '../helpers/pubsub/forgetful-log.ts'
import { startMemoryNode, startNode } from '../helpers/pubsub/kept-nodes.ts'
import { join, room, startRooms } from '../helpers/pubsub/kept-rooms.ts'
import { openRaw } from '../helpers/raw.ts'
import {
  addUntyped, echo, startRoute, startServer, startUntyped, type LogLine, type TestServer
} from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

const [DEBUG, INFO, WARN, ERROR] = [20, 30, 40, 50]
const DAY = 24 * 60 * 60_000
const SECRET = 'hunter2'
const DENIED = { message: 'denied' }

type Logged = Pick<TestServer, 'logs'>

function entriesOf ({ logs }: Logged, start: string): LogLine[] {
  return logs.filter(({ msg }) => msg.startsWith(start))
}

/** Asserts that one entry starts like this and has these fields, and that none has the secret. */
function assertLogged (t: Test, server: Logged, start: string, fields: object): void {
  const entries = entriesOf(server, start)
  t.equal(entries.length, 1, start)
  t.hasStrict(entries[0], fields)
  t.notMatch(JSON.stringify(server.logs), SECRET)
}

/** Like the errors of Redis clients, it quotes the command in its message and in a field. */
function brokerError (): Error {
  const error = new Error(`denied, with args beginning with: '\n${SECRET}'`)
  return Object.assign(error, { command: { args: [SECRET] } })
}

const deny = (): Promise<never> => Promise.reject(brokerError())

/** Starts a server on an in-memory engine, whose methods a test may replace. */
async function startWithEngine (t: Test, overrides: Partial<Engine> = {}) {
  const network = new MemoryNetwork()
  const engine = { ...network.createEngine(), ...overrides }
  const starts = t.capture(engine, 'start', engine.start)
  const stops = t.capture(engine, 'stop', engine.stop)
  const websock = { engine, drain: { timeoutMs: 10 } }
  const server = await startServer(t, () => {}, { websock, level: 'info' })
  await turns()
  const listener = starts()[0]?.args[0] as Required<EngineListener>
  const close = async (clock: FrozenClock): Promise<void> => {
    await Promise.all([server.app.close(), clock.runUntil(() => stops().length > 0)])
  }
  return { ...server, websock: server.app.websock, network, engine, listener, close }
}

// ── Connections and handlers

test('a connection that is stopped with an error logs it, with its ids', async (t) => {
  const server = await startRoute(t, {
    init: (_args, ws) => ws.push(ws.id),
    handleIn: (_message, _state, ws) => ws.stop(new Error('denied'))
  }, {}, { level: 'info' })
  const client = await connect(t, server.url('/'))
  const websocket = await client.next()
  client.send(SECRET)
  await client.closed
  assertLogged(t, server, 'a websocket was stopped with an error', {
    level: INFO, err: DENIED, code: 1011, reqId: 'req-1', route: '/', websocket
  })
})

test('a connection logs no message, header or cookie at any level', async (t) => {
  const server = await startRoute(t, echo, {}, { level: 'trace' })
  const headers = { cookie: `session=${SECRET}`, authorization: SECRET }
  const client = await connect(t, server.url('/'), { headers })
  await client.ask(SECRET)
  client.close()
  await until(() => entriesOf(server, 'websocket closed').length > 0)
  t.hasStrict(entriesOf(server, 'request completed'), [{ res: { statusCode: 101 } }])
  await refused(server.url('/'), { headers, origin: 'https://other.example' })
  assertLogged(t, server, 'websocket closed', { level: INFO })
  t.match(server.logs.find(({ err }) => err)?.err?.message, 'https://other.example')
})

test('a message is logged as too large only if it exceeds the rate limit alone', async (t) => {
  const server = await startRoute(t, echo, { rateLimit: { messages: 100, bytes: 1000 } })
  const start = 'a websocket message was too large'
  const sendUntilClosed = async (...sizes: number[]): Promise<void> => {
    const client = await connect(t, server.url('/?websock-handover=r'))
    for (const size of sizes) client.send('x'.repeat(size))
    t.equal((await client.closed).reason, 'rate limit')
  }
  await sendUntilClosed(600, 600)
  t.strictSame(entriesOf(server, start), [])
  await sendUntilClosed(2000)
  t.match(entriesOf(server, start), [{ msg: /raise `rateLimit`/, rateLimit: { bytes: 1000 } }])
})

test('a message that is too large is logged once a minute', async (t, clock) => {
  const server = await startRoute(t, echo, { maxMessageBytes: 100 })
  const start = 'a websocket message was too large'
  const sendTooMuch = async (): Promise<void> => {
    const client = await connect(t, server.url('/'))
    client.send(SECRET.repeat(100))
    t.equal((await client.closed).code, 1009)
  }
  await sendTooMuch()
  await sendTooMuch()
  assertLogged(t, server, start, { level: WARN, maxMessageBytes: 100, route: '/', reqId: 'req-1' })

  await clock.advance(60_000)
  await sendTooMuch()
  t.equal(entriesOf(server, start).length, 2)
})

const LONG_KEY = 'k'.repeat(300)

for (const [title, message, problem] of [
  ['the path and the rule', { price: SECRET }, /message\/price must be number$/],
  ['200 characters of a path', { [LONG_KEY]: SECRET }, /message\/k{199} must be number$/],
  ['no part of broken JSON', `{"a":${SECRET}}`, /JSON/],
  ['no part of plain text', SECRET, /JSON/]
] as const) {
  test(`a connection with an invalid message logs ${title}`, async (t) => {
    const receive = { type: 'object', additionalProperties: { type: 'number' } }
    const server = await startUntyped(t, {
      schema: { websocket: { receive } }, websocketHandler: { handleIn () {} }
    }, { level: 'trace' })
    const client = await connect(t, server.url('/'))
    client.send(message)
    const { code } = await client.closed
    await until(() => entriesOf(server, 'websocket closed').length > 0)
    assertLogged(t, server, 'a websocket message was refused', { level: INFO, code })
    t.match(entriesOf(server, 'a websocket message was refused')[0]?.['problem'], problem)
  })
}

test("a connection does not log a codec's error, which may quote the message", async (t) => {
  const codec = {
    encode: String,
    decode (data: unknown) { throw new SyntaxError(`cannot parse ${data}`) }
  }
  const server = await startUntyped(t, {
    schema: { websocket: { receive: { type: 'object' } } },
    websocketOptions: { codec },
    websocketHandler: { handleIn () {} }
  }, { level: 'trace' })
  const client = await connect(t, server.url('/'))
  client.send(SECRET)
  await until(() => entriesOf(server, 'websocket closed').length > 0)
  assertLogged(t, server, 'a websocket message was refused', { code: 1007 })
})

test('a connection whose mailbox is full logs a warning with the limit', async (t) => {
  const server = await startRoute(t, { handleInfo () {} }, {
    maxMailboxInfos: 1, infoOverflow: 'drop'
  })
  await connect(t, server.url('/'))
  for (const { ref } of server.app.websock.connections) {
    for (let count = 0; count < 3; count++) ref.post(SECRET)
  }
  assertLogged(t, server, 'the mailbox is full', { level: WARN })
  t.match(server.logs[0]?.err?.message, 'maxMailboxInfos')
})

test('a connection that outlasts a drain is counted in a warning', async (t, clock) => {
  const server = await startRoute(t, echo)
  await openRaw(t, server.port)
  await Promise.all([server.app.websock.drain({ timeoutMs: 10 }), clock.advance(10)])
  assertLogged(t, server, 'a shutdown has timed out', { level: WARN, connections: 1 })
})

test('what a call cannot send is logged as an error', async (t) => {
  const server = await startProcedures(t, {
    get: procedure.query({ handler: () => ({ user: Promise.reject(new Error('denied')) }) }),
    watch: procedure.join({ message: z.number(), handler: (_input, call) => call.subscribe('a') })
  }, { zod: true })
  await server.peer.ask('get')
  await server.peer.enter('watch', 1)
  server.websock.broadcast('a', SECRET)
  await server.peer.rest()
  assertLogged(t, server, 'a promise that a procedure has sent', { level: ERROR, err: DENIED })
  assertLogged(t, server, 'a broadcast does not match', { level: ERROR, procedure: 'watch' })
})

test('an invalid call logs ten paths, of at most 200 characters', async (t) => {
  const buy = procedure.mutation({ input: z.record(z.string(), z.number()), handler () {} })
  const server = await startProcedures(t, { buy }, { level: 'trace', zod: true })
  const keys = [LONG_KEY, ...'abcdefghijk']
  await server.peer.ask('buy', Object.fromEntries(keys.map((key) => [key, SECRET])))
  assertLogged(t, server, 'a websocket request failed', { level: DEBUG, statusCode: 400 })
  t.strictSame(
    entriesOf(server, 'a websocket request failed')[0]?.['invalidFields'],
    keys.slice(0, 10).map((key) => `input/${key.slice(0, 199)}`)
  )
})

test('a warning about a result names 200 characters of the path', async (t) => {
  const get = procedure.query({ handler: () => ({ [LONG_KEY]: () => SECRET }) })
  const server = await startProcedures(t, { get })
  await server.peer.ask('get')
  const field = `output/${LONG_KEY}`.slice(0, 200)
  assertLogged(t, server, `\`${field}\``, { level: WARN, field })
})

test('a string that is no address is logged once, without its value', async (t, clock) => {
  const server = await startServer(t, () => {})
  for (const ms of [0, DAY]) {
    await clock.stall(ms)
    server.app.websock.ref(SECRET)
  }
  assertLogged(t, server, '`app.websock.ref` got a string', { level: WARN })
})

test('calls that fail after their end are logged once a minute', async (t) => {
  const late = procedure.query({
    async handler (_input, { signal }) {
      await aborted(signal)
      throw new Error('denied')
    }
  })
  const server = await startProcedures(t, { late })
  for (const ref of [1, 2]) {
    server.peer.call('late', ref)
    await server.peer.rest()
    server.peer.leave(ref)
    await server.peer.rest()
  }
  assertLogged(t, server, 'a websocket call failed after its end', {
    level: ERROR, procedure: 'late', err: DENIED
  })
})

test('a polling connection of another node causes one warning', async (t, clock) => {
  const server = await startPolling(t)
  for (const ms of [0, 120_000]) {
    await clock.stall(ms)
    await post(server.http('/'), `poll ${falseToken('another-node')} 0`)
  }
  assertLogged(t, server, 'long polling on several nodes', { level: WARN })
})

// ── Message history

test('a history that is too short is logged with its stats', async (t) => {
  const node = await startRooms(t)
  const [since] = await node.emit('a', ...countUp(12))
  await join(t, node, `/rooms/a?since=${since}`)
  assertLogged(t, node, 'a client came back', { level: WARN, missed: 1, messages: 10 })
})

test('a history that a route cannot serialize is logged once', async (t) => {
  const node = await startRooms(t, {}, (app) => addUntyped(app, {
    '/strict': {
      schema: { websocket: { send: { type: 'object', required: ['other'] } } },
      websocketHandler: { async init (_args, ws) { await ws.follow(room('a'), '', { last: 2 }) } }
    }
  }))
  await node.emit('a', 1, 2)
  await connect(t, node.url('/strict'))
  await turns()
  assertLogged(t, node, 'a kept message cannot be sent', { level: ERROR })
})

for (const [code, level, text] of [
  ['NOPERM', ERROR, 'the broker refuses to keep messages'],
  ['FST_WEBSOCK_ENGINE_DOWN', WARN, 'the history is temporarily unavailable']
] as const) {
  test(`a history that fails with ${code} is logged, and buffers messages`, async (t, clock) => {
    const node = await startMemoryNode(t)
    const { appendOnce } = node.log
    node.log.appendOnce = () => Promise.reject(Object.assign(brokerError(), { code }))
    const position = node.broadcastOnce(1)
    await clock.advance(3_000)
    assertLogged(t, node, text, { level, err: { ...DENIED, code } })
    node.log.appendOnce = appendOnce
    await clock.runUntilSettled(position)
    t.type(await position, 'string')
  })
}

test('a missing history is logged once, and positions are empty', async (t) => {
  const node = await startNode(t, new MemoryNetwork().createEngine())
  for (const path of ['/rooms/a', '/rooms/b']) {
    t.hasStrict((await join(t, node, path)).joined, { recovered: false, position: '' })
  }
  t.equal(await node.broadcastOnce(1), '')
  assertLogged(t, node, 'the engine has no log', { level: WARN })
})

test('an id that the history cannot use is logged once', async (t, clock) => {
  const node = await startNode(t, new ForgetfulLog().engine)
  for (const id of ['a', null, 'b', '']) {
    await node.broadcastOnce(1, id)
    await clock.stall(DAY)
  }
  assertLogged(t, node, 'the engine keeps no ids', { level: WARN })
  assertLogged(t, node, 'the `id` of a kept message is null or empty', { level: WARN })
})

// ── Engines and brokers

test('each outage of an engine is logged with its own duration and losses', async (t, clock) => {
  const node = await startWithEngine(t, { details: { region: 'north' } })
  for (const [ms, lost] of [[300, 2], [100, 1]] as const) {
    node.logs.length = 0
    node.network.goDown(undefined, brokerError())
    for (const n of countUp(lost)) node.websock.publish(`topic ${n}`, SECRET)
    await clock.advance(ms)
    node.network.goUp()
    assertLogged(t, node, 'the engine is not connected', { level: WARN, err: DENIED })
    assertLogged(t, node, 'the engine is connected', { level: INFO, ms, lost, region: 'north' })
  }
  await clock.advance(2_000)
  assertLogged(t, node, 'lost publications are announced', { level: INFO, topics: 2 })
})

test('a problem of an engine is logged once until it reconnects', async (t) => {
  const node = await startWithEngine(t)
  for (const [name, level] of [[undefined, WARN], ['error', ERROR]] as const) {
    node.logs.length = 0
    node.network.goDown()
    node.listener.warn(brokerError(), name)
    node.listener.warn(brokerError(), name)
    node.network.goUp()
    assertLogged(t, node, 'the engine reports a problem', { level, err: DENIED })
  }
})

test('at most ten problems of an engine are logged, without their messages', async (t) => {
  const node = await startWithEngine(t)
  node.listener.warn(brokerError().message)
  node.listener.warn(new Error('wrapped', { cause: brokerError() }))
  node.listener.warn(new AggregateError([brokerError()], 'several'))
  for (const n of countUp(10)) node.listener.warn(new Error(`problem ${n}`))
  t.equal(entriesOf(node, 'the engine reports a problem').length, 10)
  t.notMatch(JSON.stringify(node.logs), SECRET)
})

test('an app starts and closes although its engine can do neither', async (t, clock) => {
  const node = await startWithEngine(t, { start: deny, stop: deny })
  await node.close(clock)
  assertLogged(t, node, 'the engine cannot start', { level: ERROR, err: DENIED })
  assertLogged(t, node, 'the engine failed to stop', { level: ERROR, err: DENIED })
})

test('publications after an engine has stopped are logged once', async (t, clock) => {
  const node = await startWithEngine(t)
  await node.close(clock)
  for (const ms of [0, DAY]) {
    await clock.stall(ms)
    node.websock.publish('news', SECRET)
  }
  assertLogged(t, node, 'publications are lost: the engine has stopped', { level: WARN })
})

test('more than 16 MiB before an engine connects are logged as lost', async (t) => {
  const node = await startWithEngine(t, { async start () {} })
  const text = 'x'.repeat(1_000_000)
  for (let count = 0; count < 17; count++) node.websock.publish('news', text)
  t.equal(node.websock.lostPublications, 1)
  assertLogged(t, node, 'publications are lost: too many were made', { level: ERROR, lost: 1 })
})

test("an engine's subscribe is retried each second, and logged each minute", async (t, clock) => {
  const node = await startWithEngine(t)
  const { subscribe } = node.engine
  let attempts = 0
  node.engine.subscribe = (name) => ++attempts <= 61 ? deny() : subscribe(name)
  node.websock.subscribe('news', { handleInfo () {} })
  await clock.advance(59_999)
  t.equal(attempts, 60)
  const text = 'a topic cannot be subscribed'
  assertLogged(t, node, text, { level: ERROR, topic: 't:news', err: DENIED })
  await clock.advance(1_001)
  t.equal(entriesOf(node, text).length, 2)
  assertLogged(t, node, 'all topics are subscribed again', { level: INFO })
})

test("an engine's unsubscribe is retried each second", async (t, clock) => {
  const unsubscribe = t.captureFn(deny)
  const node = await startWithEngine(t, { unsubscribe })
  const leave = node.websock.subscribe('news', { handleInfo () {} })
  await turns()
  leave()
  await clock.advance(2_000)
  t.equal(unsubscribe.calls.length, 3)
  assertLogged(t, node, 'a topic cannot be unsubscribed', { level: ERROR, err: DENIED })
})

test('a publication that an engine rejects is logged, and again when closing', async (t, clock) => {
  const node = await startWithEngine(t)
  node.engine.publish = deny
  node.websock.publish('news', SECRET)
  await turns()
  assertLogged(t, node, 'the broker refuses publications', { level: ERROR, lost: 1, err: DENIED })
  await node.close(clock)
  assertLogged(t, node, 'lost publications were not announced', { level: WARN })
})

test('presence above the payload limit of an engine is logged', async (t, clock) => {
  const node = await startWithEngine(t)
  await clock.advance(1_000)
  node.engine.maxPayloadBytes = 10
  await clock.runUntil(() => entriesOf(node, 'presence cannot be sent').length > 0)
  assertLogged(t, node, 'presence cannot be sent to other nodes', { level: ERROR })
})

test('a malformed payload from an engine is logged once', async (t, clock) => {
  const node = await startWithEngine(t)
  node.websock.subscribe('news', { handleInfo () {} })
  for (const ms of [0, DAY]) {
    await clock.stall(ms)
    node.listener.receive('t:news', Buffer.from(SECRET))
  }
  const entries = node.logs.filter(({ msg }) => msg.includes('from the broker was dropped'))
  t.strictSame(entries.map(({ level }) => level), [WARN])
  t.notMatch(JSON.stringify(node.logs), SECRET)
})
