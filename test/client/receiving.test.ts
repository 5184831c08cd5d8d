import t, { type Test } from 'tap'
import { decode, encode } from '@msgpack/msgpack'
import type { WebSocket } from 'ws'
import { typed, type MixedCodec, type TextCodec } from '../../src/index.ts'
import { addUntyped, startServer } from '../helpers/server.ts'
import { connect, defer, startScripted, until, type Message } from './helpers.ts'

const say = (socket: WebSocket, message: unknown): void => socket.send(JSON.stringify(message))

void t.test('a listener gets the messages with its value, until it is removed', async (t) => {
  const server = await startScripted(t, ({ socket }) => socket.on('message', () => {
    for (let n = 0; n < 3; n++) say(socket, { event: n === 1 ? 'other' : 'said', n })
  }))
  const all = defer<void>('message')
  const heard: Message[] = []
  const never: Message[] = []
  const client = connect(t, server.url, { onMessage: ({ n }) => { if (n === 5) all.resolve() } })
  client.on('said', (message) => { heard.push(message) })
  const end = client.on('said', (message) => { never.push(message) })
  await until(client, 'open')
  t.equal(client.send({ event: 'x' }), 'sent')
  end()
  for (const socket of server.sockets) {
    socket.once('message', () => say(socket, { event: 'last', n: 5 }))
  }
  await all.promise
  t.strictSame(heard.map(({ n }) => n), [0, 2])
  t.strictSame(never, [])
})

void t.test('a callback that throws or rejects is reported, others are called', async (t) => {
  const server = await startScripted(t, ({ socket }) => say(socket, { event: 'said', n: 1 }))
  const errors: unknown[] = []
  const heard = defer<Message>('message')
  const fail = (words: string) => (): never => { throw new Error(words) }
  const client = connect(t, server.url, {
    onError: (error) => {
      errors.push((error as Error).message)
      throw new Error('onError itself')
    },
    onMessage: fail('onMessage'),
    onOpen: fail('onOpen')
  })
  const uncaught = catchUncaught(t)
  client.subscribe(fail('subscriber'))
  client.on('said', fail('listener'))
  client.on('said', async () => {
    await Promise.resolve()
    throw new Error('async listener')
  })
  client.on('said', heard.resolve)
  t.match(await heard.promise, { n: 1 })
  t.match(await client.request({ event: 'ask' }), { event: 'answer' })
  client.close()
  // Node reports unhandled rejections at the end of a turn.
  await new Promise(setImmediate)
  const wanted = ['async listener', 'listener', 'onMessage', 'onOpen', 'subscriber']
  t.strictSame([...new Set(errors)].sort(), wanted)
  t.strictSame(uncaught, errors.map(() => 'onError itself'))
})

void t.test('a frame with an odd object in a field of the client is no message', async (t) => {
  const server = await startScripted(t, ({ socket }) => {
    for (const field of ['ref', 'position']) say(socket, { [field]: { toString: 1 } })
  })
  const errors: unknown[] = []
  const client = connect(t, server.url, { onError: (error) => errors.push(error) })
  await client.request({ event: 'ask' })
  t.match(errors, [{ code: 'undecodable' }, { code: 'undecodable' }])
})

void t.test('each connection may have another codec, and a frame several messages', async (t) => {
  const lines: TextCodec = {
    opcode: 'text',
    decode: JSON.parse,
    decodeAll: (text) => text.trim().split('\n').map((line): unknown => JSON.parse(line)),
    encode: (message) => [message].flat().map((one) => `${JSON.stringify(one)}\n`).join('')
  }
  const packed: MixedCodec = {
    decode: (data) => typeof data === 'string' ? { event: data } : decode(data),
    encode: (one) => typeof one === 'string' ? one : encode(one).slice().buffer as never
  }
  const answers = { packed: ['text', { event: 'more' }], lines: [[{ event: 1 }, { event: 2 }]] }
  const server = await startServer(t, (app) => addUntyped(app, Object.fromEntries(
    Object.entries({ packed, lines }).map(([name, codec]) => [`/${name}`, {
      websocketOptions: { codec: { [name]: codec }, checkOrigin: false },
      schema: { websocket: { receive: typed<Message>(), send: typed<unknown>() } },
      websocketHandler: {
        handleIn: ({ ref, event }, _state, ws) => event === 'end'
          ? ws.stop('restart')
          : ws.push([{ ref, event: name }, ...answers[name as 'lines']])
      }
    }])
  )))
  const errors: unknown[] = []
  const heard: unknown[] = []
  const paths = ['/packed']
  const client = connect(t, () => server.url(paths.pop() ?? '/lines'), {
    codec: { lines, packed },
    onError: (error) => errors.push(error),
    onMessage: ({ event }) => heard.push(event)
  })
  t.match(await client.request({ event: 'x' }), { event: 'packed' }, 'sent before it is open')
  client.send({ event: 'end' })
  await until(client, 'waiting')
  for (let n = 0; n < 2; n++) t.match(await client.request({ event: 'x' }), { event: 'lines' })
  t.strictSame(heard.slice(0, 7), ['packed', 'text', 'more', 'lines', 1, 2, 'lines'])
  t.strictSame(errors, [])
})

void t.test('a message that cannot be encoded throws, and is not sent', async (t) => {
  const server = await startScripted(t)
  const client = connect(t, server.url)
  const circle: Record<string, unknown> = { event: 'x' }
  circle['self'] = circle
  const bytes = new Uint8Array(2)
  const notJson = [
    circle, undefined, bytes, bytes.buffer, Buffer.from('x'), new Blob(['x']), new Map([[1, 2]]),
    Promise.resolve({ event: 'x' })
  ]
  for (const status of ['connecting', 'open'] as const) {
    await until(client, status)
    for (const message of notJson) t.throws(() => client.send(message as never), TypeError)
    await t.rejects(client.request(circle as never), TypeError)
  }
  await client.request({ event: 'ask' })
  t.equal(server.received.length, 1)
})

void t.test('an iteration gets each message, and ends with the client', async (t) => {
  const server = await startScripted(t, ({ socket, index }) => {
    for (let n = 0; n < 50; n++) say(socket, { event: 'n', n: index * 50 + n })
    if (index === 0) socket.close(1011)
  })
  // As in a `ref` of Vue.
  const client = new Proxy(connect(t, server.url), {})
  const got: unknown[] = []
  const other: unknown[] = []
  const both = (async () => {
    for await (const { n } of client) {
      if (other.push(n) === 3) break
    }
  })()
  for await (const { n } of client) {
    await new Promise(setImmediate)
    if (got.push(n) === 100) client.close()
  }
  await both
  t.strictSame(got, Array.from({ length: 100 }, (_, n) => n))
  t.strictSame(other, [0, 1, 2])
  t.match(await client[Symbol.asyncIterator]().next(), { done: true }, 'the client is closed')
})

void t.test('an iteration that is too slow gets an error after its last message', async (t) => {
  for (const [iteration, fits] of [[{ maxMessages: 5 }, 5], [{ maxBytes: 100 }, 3]] as const) {
    const server = await startScripted(t, ({ socket }) => {
      for (let n = 0; n < 9; n++) say(socket, { event: 'n', text: 'é'.repeat(2) })
    })
    const last = defer<void>('message')
    let count = 0
    const client = connect(t, server.url, {
      iteration, onMessage: () => { if (++count === 9) last.resolve() }
    })
    let got = 0
    await t.rejects((async () => {
      for await (const { event } of client) {
        if (event === 'n') got++
        await last.promise
      }
    })(), { name: 'ClientError', code: 'overflow' })
    t.ok(got === fits || got === fits + 1, `${got} messages, of which the reader may have held one`)
  }
})

/** Collects the messages of uncaught errors until the test ends. */
function catchUncaught (t: Test): string[] {
  const messages: string[] = []
  process.setUncaughtExceptionCaptureCallback((error: Error) => { messages.push(error.message) })
  t.teardown(() => process.setUncaughtExceptionCaptureCallback(null))
  return messages
}

void t.test('without `protocols` the WebSocket class gets no list, not an empty one', async (t) => {
  const given = await new Promise((resolve) => {
    class Own {
      constructor (_url: unknown, protocols: unknown) { resolve([protocols]) }
      close (): void {}
    }
    connect(t, 'ws://localhost', { WebSocket: Own as never })
  })
  t.strictSame(given, [undefined])
})
