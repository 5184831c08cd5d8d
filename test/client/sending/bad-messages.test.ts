// A message that makes the server close the connection must not fail other requests.
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { WebSocket } from 'ws'
import { createApi, joinRoom, readStream } from '../../../src/client/index.ts'
import { typed } from '../../../src/index.ts'
import { connect } from '../../helpers/client/connect.ts'
import { acknowledge, simulate, track } from '../../helpers/client/simulation.ts'
import { aborted, procedure } from '../../helpers/procedures/server.ts'
import { startUntyped } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const MAX_BYTES = 1000
const OVERSIZED = 'x'.repeat(2 * MAX_BYTES)

/** The text of a message with which the route closes the connection, and what the client says. */
const CAUSES = {
  'is too big': [OVERSIZED, 'invalid', /for this message \(close code 1009\); send less/],
  'is too big in bytes only': ['語'.repeat(400), 'invalid', /for this message \(close code 1009/],
  'cannot be decoded': ['garbled', 'invalid', /for this message \(close code 1007/],
  'fails the schema': ['', 'invalid', /for this message \(close code 1008, message does not match/]
} as const

/** Connects a client to a route that acknowledges each message, and throws for "crash". */
async function start (t: Test, asksForToken = false) {
  const seen = { handled: [] as string[], lost: [] as unknown[], connections: 0 }
  const receive = Type.Object({
    text: Type.String({ minLength: 1 }), ref: Type.Optional(Type.String())
  })
  const server = await startUntyped(t, {
    schema: { websocket: { receive, send: typed() } },
    websocketOptions: { maxMessageBytes: MAX_BYTES },
    websocketHandler: {
      async init (_args, ws) {
        seen.connections++
        if (asksForToken) await ws.ask({ event: 'authenticate' })
      },
      handleIn ({ text, ref }, _state, ws) {
        if (text === 'crash') throw new Error('crash')
        seen.handled.push(text)
        if (text === 'recipients') return ws.stop('normal', [1009, 'too many recipients'])
        if (ref) return ws.push({ ref })
      },
      procedures: {
        save: procedure.mutation({ input: Type.String(), handler: () => 'saved' }),
        room: procedure.join({ input: Type.String(), handler () {} }),
        words: procedure.stream({
          async * handler (_input, { signal }) {
            yield 'first'
            await aborted(signal)
          }
        })
      }
    }
  })
  const client = connect(t, server.url('/'), {
    WebSocket: class extends WebSocket {
      override send (data: string): void { super.send(data.replace('"garbled"', 'garbled')) }
    },
    onLost: ({ text }, reason) => { seen.lost.push([text, reason]) }
  })
  const say = (text: string, retry = true) => client.request({ event: 'say', text }, { retry })
  return { client, api: createApi(client as never) as any, say, seen }
}

for (const [cause, [text, reason, message]] of Object.entries(CAUSES)) {
  for (const retry of [true, false]) {
    void t.test(`rejects only the request that ${cause}, with retry: ${retry}`, async (t) => {
      const { say, seen } = await start(t)
      await say('before', retry)
      const bad = say(text, retry)
      const long = 'x'.repeat(MAX_BYTES - 100)
      const others = Promise.all([say(long, retry), say('last', retry)])

      await t.rejects(bad, { name: 'ClientError', code: 'invalid', sent: true, message })
      await others
      t.strictSame(seen, { handled: ['before', long, 'last'], lost: [], connections: 2 })
    })
  }

  void t.test(`fails no request for a one-way message that ${cause}`, async (t) => {
    const { client, say, seen } = await start(t)
    const before = say('before')
    client.send({ event: 'say', text })
    await Promise.all([before, say('after', false)])
    t.strictSame(seen, { handled: ['before', 'after'], lost: [[text, reason]], connections: 2 })
  })
}

void t.test('each of several bad requests costs one reconnect, and order is kept', async (t) => {
  const { client, say, seen } = await start(t)
  const requests = [OVERSIZED, 'a', 'garbled', 'b', '', 'c'].map((text) => say(text))
  const outcomes = Promise.allSettled(requests)
  await until(() => client.getSnapshot().status === 'waiting')
  client.send({ event: 'say', text: 'typing' })
  await say('new', false)

  t.strictSame((await outcomes).map(({ status }) => status === 'fulfilled'), [
    false, true, false, true, false, true
  ])
  t.strictSame(seen, { handled: ['a', 'b', 'c', 'typing', 'new'], lost: [], connections: 4 })
})

void t.test('a one-way message whose callback throws fails no request', async (t) => {
  const { client, say, seen } = await start(t)
  client.send({ event: 'say', text: 'crash' })
  await say('after', false)
  t.strictSame(seen, { handled: ['after'], lost: [['crash', 'failed']], connections: 2 })
})

void t.test('a request whose callback throws is not retried, and fails no other', async (t) => {
  const { say, seen } = await start(t)
  const [bad, good] = [say('crash'), say('good', false)]
  await t.rejects(bad, { code: 'lost', sent: true, message: /this message \(close code 1011/ })
  await good
  t.strictSame(seen, { handled: ['good'], lost: [], connections: 2 })
})

void t.test('a 1009 of the application does not fail the largest request', async (t) => {
  const { say, seen } = await start(t)
  const long = 'x'.repeat(MAX_BYTES - 100)
  const [bad, good] = [say('recipients', false), say(long, false)]
  await t.rejects(bad, { code: 'lost', message: /too many recipients/ })
  await good
  t.strictSame(seen.handled, ['recipients', long])
})

void t.test('a bad request that was aborted fails no other, and is not resent', async (t) => {
  const { client, say, seen } = await start(t)
  await say('before')
  const controller = new AbortController()
  const bad = client.request(
    { event: 'say', text: OVERSIZED }, { retry: true, signal: controller.signal }
  )
  controller.abort()
  const good = say('good', false)
  await t.rejects(bad, { name: 'AbortError' })
  await good
  t.equal(seen.connections, 2)
})

void t.test('an oversized request costs one reconnect when init asks for a token', async (t) => {
  const { client, say, seen } = await start(t, true)
  client.answer('authenticate', () => ({ event: 'token', text: 'secret' }))
  const [bad, good] = [say(OVERSIZED), say('good')]
  await t.rejects(bad, { code: 'invalid', message: /1009/ })
  await good
  t.equal(seen.connections, 2)
})

void t.test('an oversized answer to a question fails no request', async (t) => {
  const { client, say, seen } = await start(t, true)
  const tokens = [OVERSIZED, OVERSIZED, 'secret']
  client.answer('authenticate', () => ({ event: 'token', text: tokens.shift() ?? '' }))
  await say('good', false)
  t.strictSame(seen, { handled: ['good'], lost: [], connections: 3 })
})

void t.test('an oversized call and an oversized stream fail as invalid', async (t) => {
  const { api, seen } = await start(t)
  const expected = { name: 'ClientError', code: 'invalid', message: /send less/ }
  await t.rejects(api.save(OVERSIZED, { retry: true }), expected)
  await t.rejects(readStream(api.words, OVERSIZED).next(), expected)
  t.equal(await api.save('small'), 'saved')
  t.equal(seen.connections, 3)
})

void t.test('ends an oversized join, and keeps the other joins and requests', async (t) => {
  const { api, say } = await start(t)
  const events: string[] = []
  for (const [name, input] of [['bad', OVERSIZED], ['good', 'room']]) {
    joinRoom(api.room, input, {
      onJoin: () => events.push(`${name} joined`),
      onError: ({ code }) => events.push(`${name} ${code}`)
    })
  }
  await say('good', false)
  t.strictSame(events, ['bad invalid', 'good joined'])
})

void t.test('a bad request interrupts a join and a stream, but is the one blamed', async (t) => {
  const { api, say } = await start(t)
  const events: string[] = []
  joinRoom(api.room, 'room', {
    onJoin: () => events.push('joined'),
    onError: ({ code }) => events.push(code)
  })
  const stream = readStream(api.words, undefined)
  await stream.next()
  const [bad, good] = [say('garbled'), say('good')]
  await Promise.all([
    t.rejects(bad, { message: /for this message/ }),
    t.rejects(stream.next(), { code: 'lost', message: /closed before the response/ }),
    good
  ])
  t.strictSame(events, ['joined', 'joined'])
})

for (const code of [1006, 1007, 1009, 1011]) {
  void t.test(`without receipts, resends all requests with retry after ${code}`, async (t) => {
    const sim = await simulate(t)
    const requests = ['a', 'b'].map((text) => track(sim.client.request({ text }, { retry: true })))
    sim.handle = acknowledge
    await sim.reconnect(code)
    t.strictSame(sim.textsByConnection, [['a', 'b'], ['a', 'b']])
    t.strictSame(requests.map(({ status }) => status), ['resolved', 'resolved'])
  })
}

void t.test('without receipts, retries a crashing request only until its timeout', async (t) => {
  const sim = await simulate(t, {}, (_message, socket) => socket.drop(1011))
  const bad = track(sim.client.request({}, { retry: true, timeoutMs: 3000 }))
  await sim.clock.advance(2900)
  t.equal(bad.status, 'pending')
  await sim.clock.advance(400)
  t.match(bad.error, { code: 'timeout', sent: true, message: /1011/ })
  t.strictSame([sim.status, sim.socket.sent], ['open', []])
})
