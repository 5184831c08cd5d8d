import { once } from 'node:events'
import t from 'tap'
import { z } from 'zod'
import { typed } from '../../src/index.ts'
import { codedError, errorReply, fail, HIDDEN, MODES } from '../helpers/procedures/failures.ts'
import {
  aborted, brief, connectPeer, procedure, start, statusError, type RouteSpec
} from '../helpers/procedures/server.ts'
import type { Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const Text = {
  type: 'object', properties: { text: { type: 'string', maxLength: 5 } }, required: ['text']
}
const Typing = { type: 'object', properties: { event: { const: 'typing' } }, required: ['event'] }

/** The server writes the frame around the serialized `output` itself, including the ref. */
const say = procedure.mutation({ input: Text, output: Text, handler: (input) => input })

function startChat (t: Teardown, handler: RouteSpec['handler'] = {}) {
  const schemas = { receive: Typing, send: typed() }
  return start(t, { say }, { schemas, handler: { handleIn () {}, ...handler } })
}

// ── refs

void t.test('a reply repeats the ref with its type, even if it needs escaping', async (t) => {
  const { peer } = await startChat(t)
  const refs = ['a', 'x'.repeat(64), 7, 0, -1, 'a"b', 'a\\', 'a\n', '\ud800', '","error":"']
  for (const ref of refs) {
    peer.call('say', ref, { text: 'hi' })
    t.strictSame(await peer.next(), { $reply: ref, result: { text: 'hi' } })
  }
})

void t.test('an absent, null or empty ref gets a reply with $reply null', async (t) => {
  const { peer } = await startChat(t)
  for (const ref of [undefined, null, '']) {
    peer.call('say', ref, { text: 'hi' })
    t.strictSame(await peer.next(), { $reply: null, result: { text: 'hi' } })
  }
})

void t.test('a string ref that is too long is repeated in its 400', async (t) => {
  const { peer } = await startChat(t)
  const ref = 'x'.repeat(65)
  for (const path of ['say', 'unknown']) peer.call(path, ref, { text: 'hi' })
  t.strictSame(await peer.rest(), [`${ref} 400`, `${ref} 400`])
})

void t.test('any other ref gets a 400 with $reply null', async (t) => {
  const { peer } = await startChat(t)
  for (const ref of [1.5, 2 ** 53, true, {}, ['a']]) {
    peer.call('say', ref, { text: 'hi' })
    t.equal(brief(await peer.next()), 'null 400', JSON.stringify(ref))
  }
})

// ── invalid messages

const MISMATCHES: Record<string, [input: object, message: string]> = {
  'an invalid field': [{ text: 'too long' }, 'input/text must NOT have more than 5 characters'],
  'a missing field': [{}, "input must have required property 'text'"]
}

for (const [name, [input, message]] of Object.entries(MISMATCHES)) {
  void t.test(`an input with ${name} gets a 400 that names the field`, async (t) => {
    const { peer, websock } = await startChat(t)
    const { issues, ...error } = (await peer.ask('say', input)).error
    t.strictSame(error, { statusCode: 400, code: 'FST_WEBSOCK_INVALID_MESSAGE', message })
    t.strictSame(issues.map(({ path }: any) => path), [['text']])
    t.strictSame(await peer.rest(), [], 'the connection stays open')
    t.equal(websock.stats().routes['/']?.messagesRefused.mismatch, 1)
  })
}

void t.test('an invalid message that is not a call closes the connection', async (t) => {
  const { server } = await startChat(t)
  const cases = [['{"event":"say","ref":1}', 1008], ['null', 1008], ['{"$call":1', 1007]] as const
  for (const [text, code] of cases) {
    const peer = await connectPeer(t, server)
    peer.send(text)
    t.equal((await peer.client.closed).code, code, text)
  }
})

for (const [mode, wrap] of Object.entries(MODES)) {
  void t.test(`${mode}: the 400 follows the result of handleInvalid`, async (t) => {
    const handleInvalid = wrap(({ kind }, _state, ws) => ws.push({ kind }, 'warned'))
    const { peer } = await startChat(t, { handleInvalid, guard () {} })
    peer.call('say', 1, {})
    t.strictSame(await peer.rest(), ['{"kind":"mismatch"}', '1 400'])
    t.equal((await peer.ask('state')).result, 'warned')
  })

  void t.test(`${mode}: handleInvalid can replace the 400 by throwing`, async (t) => {
    const { peer } = await startChat(t, { handleInvalid: wrap(() => fail(codedError(422))) })
    t.strictSame(await peer.ask('say', {}), errorReply('say', 422))
  })

  void t.test(`${mode}: handleInvalid cannot turn an invalid call into a success`, async (t) => {
    const { peer, logs } = await startChat(t, { handleInvalid: wrap(() => ({ text: 'hi' })) })
    t.strictSame(await peer.ask('say', {}), { $reply: 'say', error: HIDDEN })
    t.strictSame(logs.map(({ err }) => err?.code), ['FST_WEBSOCK_INVALID_RESULT'])
  })

  void t.test(`${mode}: ws.stop from handleInvalid closes without a 400`, async (t) => {
    const handleInvalid = wrap((_problem, _state, ws) => ws.stop('normal', 4400))
    const { peer } = await startChat(t, { handleInvalid })
    peer.call('say', 1, {})
    t.strictSame([(await peer.client.closed).code, peer.client.received], [4400, []])
  })
}

// ── outputs

const EMPTY_RESULTS: Record<string, [output: object, reply: object]> = {
  null: [{ type: 'null' }, { result: null }],
  'a nullable string': [{ type: ['string', 'null'] }, { result: null }],
  'typed()': [typed(), {}],
  'z.void()': [z.void(), {}],
  'a string': [{ type: 'string' }, { error: HIDDEN }],
  'an object': [{ type: 'object' }, { error: HIDDEN }]
}

for (const [name, [output, reply]] of Object.entries(EMPTY_RESULTS)) {
  void t.test(`a handler returns nothing, where the output is ${name}`, async (t) => {
    const buy = procedure.mutation({ output, handler () {} })
    const { peer } = await start(t, { buy }, { zod: output instanceof z.ZodType })
    t.strictSame(await peer.ask('buy'), { $reply: 'buy', ...reply })
  })
}

void t.test('an output that does not compile fails at startup', async (t) => {
  const buy = procedure.mutation({ output: { type: 'nothing' }, handler () {} })
  await t.rejects(start(t, { buy }), { code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /buy\.output/ })
})

const open = procedure.join({
  input: { type: 'string', maxLength: 8 },
  message: { type: 'string' },
  handler: (room, call) => call.subscribe(room)
})

void t.test('an invalid join replaces the join with its ref', async (t) => {
  const { peer, websock } = await start(t, { open })
  t.equal(brief(await peer.enter('open', 1, 'lobby')), '1 ok')
  t.equal(brief(await peer.enter('open', 1, 'a name that is too long')), '1 400')

  websock.broadcast('lobby', 'hello')
  t.strictSame(await peer.rest(), [])
})

void t.test('an error of handleInvalid becomes the reply to the call', async (t) => {
  const errors = [statusError(422), new Error('a bug')]
  const handleInvalid = (): never => { throw errors.shift() }
  const { peer, logs } = await start(t, { open }, { handler: { handleInvalid } })
  peer.call('missing', 1)
  peer.call('missing', 2)

  t.strictSame(await peer.rest(), ['1 422', '2 500'])
  t.strictSame(logs.filter(({ level }) => level >= 50).map(({ err }) => err?.message), ['a bug'])
})

void t.test('does not log that a disconnect has aborted handleInvalid', async (t) => {
  const events = new EventTarget()
  let isTerminated = false
  const handler = {
    async handleInvalid (_problem: unknown, _state: unknown, ws: { signal: AbortSignal }) {
      events.dispatchEvent(new Event('started'))
      await aborted(ws.signal)
      ws.signal.throwIfAborted()
    },
    terminate () { isTerminated = true }
  }
  const { peer, logs } = await start(t, { open }, { handler })
  const started = once(events, 'started')
  peer.call('missing', 1)
  await started

  peer.client.socket.close()
  await until(() => isTerminated)
  t.strictSame(logs.filter(({ level }) => level >= 50), [])
})
