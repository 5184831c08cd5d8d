import { decode, encode } from '@msgpack/msgpack'
import t from 'tap'
import { WebSocket } from 'ws'
import { z } from 'zod'
import { connect, createApi, readStream } from '../../src/client/index.ts'
import { createCaller, topic, type BinaryCodec } from '../../src/index.ts'
import { connect as connectInTest } from '../../src/testing/index.ts'
import type { Callback } from '../helpers/procedures/failures.ts'
import { procedure, start, statusError } from '../helpers/procedures/server.ts'
import type { Teardown, TestServer } from '../helpers/server.ts'

const SEQUENCE = { sender: 'tab', number: 7 }
const msgpack: BinaryCodec = {
  opcode: 'binary',
  decode,
  encode: (message) => encode(message, { ignoreUndefined: true })
}

const procedures = {
  read: procedure.query({ handler: (_input, { sequence }) => sequence }),
  write: procedure.mutation({ handler: (_input, { sequence }) => sequence }),
  feed: procedure.stream({ async * handler (_input, { sequence }) { yield typeof sequence } })
}

function openApi (t: Teardown, server: TestServer, options = {}): any {
  const client = connect(server.url('/'), { WebSocket, firstWaitMs: 1, ...options })
  t.teardown(() => client.close())
  return createApi(client)
}

for (const [name, options] of Object.entries({ JSON: {}, MessagePack: { codec: msgpack } })) {
  void t.test(`a client numbers its queries and mutations, in ${name}`, async (t) => {
    const { server } = await start(t, procedures, { options })
    const api = openApi(t, server, options)
    const sequences = await Promise.all([
      api.write(undefined, { retry: true }), api.read(), api.write(undefined, { ref: 'own' })
    ])
    const { sender } = sequences[0]
    t.strictSame(sequences, [1, 2, 3].map((number) => ({ sender, number })))
    t.not((await openApi(t, server, options).write()).sender, sender)
    t.strictSame((await readStream(api.feed, undefined).next()).value, 'undefined')
  })
}

void t.test('a retry keeps its sequence, and the next call continues it', async (t) => {
  const seen: any[] = []
  const save = procedure.mutation({
    handler (_input, { sequence, ws }) {
      if (seen.push(sequence) === 1) ws.close(1012)
    }
  })
  const api = openApi(t, (await start(t, { save })).server)
  await api.save(undefined, { retry: true })
  await api.save()
  t.strictSame(seen, [1, 1, 2].map((number) => ({ sender: seen[0].sender, number })))
})

void t.test('call.sequence is undefined for a client that sends none', async (t) => {
  const { peer } = await start(t, procedures)
  t.strictSame(await peer.ask('write'), { $reply: 'write' })
})

void t.test('accepts a sequence at its limits', async (t) => {
  const { peer } = await start(t, procedures)
  const longest = { sender: 'aZ0_-'.padEnd(64, 'x'), number: 10 ** 15 - 1 }
  for (const { sender, number } of [{ sender: 'a', number: 0 }, longest]) {
    peer.send({ $call: 'write', ref: 1, sequence: `${sender}:${number}` })
    t.strictSame(await peer.next(), { $reply: 1, result: { sender, number } })
  }
})

void t.test('passes the sequence to middleware after async validation', async (t) => {
  const checked = procedure.use((_input, { sequence }) => ({ sequence })).mutation({
    input: z.number().refine(async () => true),
    handler: (_input, { context }) => context.sequence
  })
  const { peer } = await start(t, { checked }, { zod: true })
  peer.send({ $call: 'checked', ref: 1, input: 1, sequence: 'tab:007' })
  t.strictSame(await peer.next(), { $reply: 1, result: SEQUENCE })
})

void t.test('rejects an invalid sequence with 400, and names the field', async (t) => {
  const { peer } = await start(t, procedures)
  const invalid = [
    null, 7, SEQUENCE, ['tab:7'], '', 'tab', ':7', 'tab:', 'a:b:7', `${'x'.repeat(65)}:7`, 'a\0:7',
    '\ud800:7', 'tab:7\n', 'tab:-1', 'tab:1.5', 'tab:1e3', `tab:${10 ** 15}`
  ]
  const error = {
    statusCode: 400,
    code: 'FST_WEBSOCK_INVALID_MESSAGE',
    message: 'message/sequence must be a string such as "k3x9:7": a sender of 1 to 64 ASCII ' +
      'letters, digits, _ or -, a colon, and a number of 1 to 15 digits'
  }
  for (const sequence of invalid) {
    peer.send({ $call: 'write', ref: 1, sequence })
    t.strictSame(await peer.next(), { $reply: 1, error }, JSON.stringify(sequence))
  }
})

void t.test('a caller and a test client have a sequence only if it is passed', async (t) => {
  const { server: { app } } = await start(t, procedures)
  const apis: any[] = [
    createCaller(procedures as any, { server: app } as never),
    (await connectInTest<any>(app, '/', { timeoutMs: 10_000 })).api
  ]
  for (const api of apis) {
    t.equal(await api.write(), undefined)
    t.strictSame(await api.write(undefined, { sequence: SEQUENCE }), SEQUENCE)
  }
})

// The library's client retries calls against a real server.

const RETRY = { retry: true }

/** Returns the client's api for a route with the mutation `save`. */
async function startWithClient (t: Teardown, handler: Callback) {
  const { server } = await start(t, { save: procedure.mutation({ handler }) })
  const client = connect(server.url('/'), { WebSocket, firstWaitMs: 1 })
  t.teardown(() => client.close())
  return { api: createApi(client) as any }
}

void t.test('an error reply is final, even with retry', async (t) => {
  let calls = 0
  const { api } = await startWithClient(t, () => {
    calls++
    throw statusError(503)
  })
  await t.rejects(api.save(undefined, RETRY), { name: 'ReplyError', statusCode: 503 })
  await api.state()
  t.equal(calls, 1)
})

void t.test('a call that loses its reply is retried with its ref, and appends once', async (t) => {
  const room = topic('room', { keep: { messages: 10, ms: 60_000 } })
  const attempts: object[] = []
  const { api } = await startWithClient(t, async (_input, { append, ref, ws }) => {
    attempts.push({ ref, position: await append(room, { text: 'hi' }, { id: ['ann', ref] }) })
    if (attempts.length === 1) ws.close(1012)
    return attempts.length
  })
  t.equal(await api.save(undefined, RETRY), 2)
  t.strictSame(attempts, [attempts[0], attempts[0]])
})
