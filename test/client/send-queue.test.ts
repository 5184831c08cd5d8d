import t from 'tap'
import type { WebSocket } from 'ws'
import type { ClientError } from '../../src/client/index.ts'
import { until as untilTrue } from '../helpers/until.ts'
import { connect, defer, moveClock, startScripted, until, type Message } from './helpers.ts'

const texts = (messages: readonly Message[]): unknown[] => messages.map(({ text }) => text)
const say = (text: string): Message => ({ event: 'say', text })

void t.test('messages sent before the connection arrive after those of onOpen', async (t) => {
  const server = await startScripted(t)
  const client = connect(t, server.url, {
    onOpen: () => { t.equal(client.send(say('hello')), 'sent') }
  })
  for (const text of ['a', 'b']) t.equal(client.send(say(text)), 'queued')
  await until(client, 'open')
  t.equal(client.send(say('c')), 'sent')
  await client.request({ event: 'ask' })
  t.strictSame(texts(server.received).slice(0, 4), ['hello', 'a', 'b', 'c'])
})

void t.test('the queue keeps its bounds, and each dropped message is reported', async (t) => {
  const server = await startScripted(t)
  // 26 bytes each
  for (const [queue, refused, sent, dropped] of [
    [{ maxMessages: 2, policy: 'refuse' }, 'cd', 'ab', ''],
    [{ maxMessages: 2 }, 'cd', 'ab', ''],
    [{ maxMessages: 2, policy: 'drop-oldest' }, '', 'cd', 'ab'],
    [{ maxMessages: 2, policy: 'drop-newest' }, '', 'ad', 'bc'],
    [{ maxBytes: 52, policy: 'drop-oldest' }, '', 'cd', 'ab'],
    [{ maxBytes: 51, policy: 'drop-oldest' }, '', 'd', 'abc'],
    [{ maxBytes: 25, policy: 'drop-oldest' }, 'abcd', '', ''],
    [{ maxMessages: 0, policy: 'drop-newest' }, 'abcd', '', '']
  ] as const) {
    const reported: Message[] = []
    const client = connect(t, server.url, { queue, onDrop: (message) => reported.push(message) })
    const results = [...'abcd'].map((text) => [text, client.send(say(text))])
    const result = (text: string) => refused.includes(text) ? 'refused' : 'queued'
    t.strictSame(results, [...'abcd'].map((text) => [text, result(text)]))
    server.received.length = 0
    await until(client, 'open')
    await client.request({ event: 'ask' })
    t.strictSame(texts(server.received.slice(0, -1)), [...sent], JSON.stringify(queue))
    t.strictSame(texts(reported), [...dropped])
    client.close()
  }
})

void t.test('bytes are counted as UTF-8', async (t) => {
  const server = await startScripted(t)
  for (const text of ['e', 'é', '€', '😀', 'aé€😀']) {
    const size = Buffer.byteLength(JSON.stringify(say(text)))
    const send = (maxBytes: number): unknown =>
      connect(t, server.url, { queue: { maxBytes } }).send(say(text))
    t.strictSame([send(size - 1), send(size)], ['refused', 'queued'], text)
  }
})

void t.test('messages in the queue of a closed client are reported', async (t) => {
  const server = await startScripted(t)
  const reported: Message[] = []
  const client = connect(t, server.url, {
    onDrop: (message) => { reported.push(message); client.send(say('again')) }
  })
  client.send(say('a'))
  client.send(say('b'))
  const asked = client.request({ event: 'ask' })
  client.close()
  t.strictSame(texts(reported), ['a', 'b'])
  await t.rejects(asked, { code: 'closed', sent: false })
  t.equal(client.send(say('c')), 'refused')
  await t.rejects(client.request({ event: 'ask' }), { code: 'refused', sent: false })
  t.equal(server.upgrades, 0, 'closed in the turn of connect, it never connects')
})

void t.test('what is queued leaves before the close frame', async (t) => {
  const server = await startScripted(t)
  const said = Array.from({ length: 200 }, (_none, n) => `${n}`)
  for (const way of ['close', 'abort'] as const) {
    server.received.length = 0
    const controller = new AbortController()
    const client = connect(t, server.url, { signal: controller.signal })
    for (const text of said) client.send(say(text))
    await until(client, 'open')
    if (way === 'close') client.close()
    else controller.abort()
    await untilTrue(() => server.received.length === said.length)
    t.strictSame(texts(server.received), said)
  }
})

void t.test('send refuses while the socket holds more than maxBufferedBytes', async (t) => {
  const server = await startScripted(t, ({ socket }) => {
    ;(socket as WebSocket & { _socket: { pause(): void } })._socket.pause()
  })
  const client = connect(t, server.url, { maxBufferedBytes: 1_000_000 })
  await until(client, 'open')
  const text = 'x'.repeat(1_000_000)
  let count = 0
  while (client.send(say(text)) === 'sent') t.ok(++count < 50)
  t.ok(count > 0)
  await t.rejects(client.request({ event: 'ask', text }), { code: 'refused', sent: false })
})

void t.test('a request resolves with the message of its reference', async (t) => {
  const server = await startScripted(t, ({ socket }) => socket.on('message', (data) => {
    const { ref } = JSON.parse(String(data)) as Message
    for (const answer of [{ ref: 'another', n: 0 }, { n: 0 }, { ref, n: 1 }, { ref, n: 2 }]) {
      socket.send(JSON.stringify({ event: 'answer', ...answer }))
    }
  }))
  const client = connect(t, server.url)
  const heard: unknown[] = []
  client.on('answer', ({ n }) => { heard.push(n) })
  const asked = [{ event: 'x' }, { event: 'y' }, { event: 'z', ref: 12 }]
  const answers = await Promise.all(asked.map((message) => client.request(message)))
  t.strictSame(answers.map(({ n }) => n), [1, 1, 1])
  t.equal(answers[2]?.ref, 12, 'a reference of the message is kept')
  t.equal(new Set(answers.map(({ ref }) => ref)).size, 3)
  t.ok(heard.length >= 9, 'answers are passed to listeners too')
})

void t.test('a reference that is in use is refused', async (t) => {
  const server = await startScripted(t)
  const client = connect(t, server.url)
  const first = client.request({ event: 'ask', ref: 1 })
  await t.rejects(client.request({ event: 'ask', ref: 1 }), { code: 'refused', sent: false })
  t.match(await first, { ref: 1 })
  t.match(await client.request({ event: 'ask', ref: 1 }), { ref: 1 })
})

void t.test('a request whose connection ends rejects at once, and is not sent again', async (t) => {
  const server = await startScripted(t, ({ socket, index }) => {
    if (index === 0) socket.on('message', () => socket.terminate())
  })
  const client = connect(t, server.url)
  await until(client, 'open')
  const lost: unknown[] = []
  await Promise.all([1, 2].map((n) => client.request({ event: 'never', n })
    .catch(({ code, sent }: ClientError) => lost.push([n, code, sent]))))
  t.strictSame(lost, [[1, 'lost', true], [2, 'lost', true]])
  await until(client, 'open')
  await client.request({ event: 'ask' })
  t.equal(server.received.filter(({ n }) => n === 1).length, 1)
})

void t.test('requests with `retry` are sent again until they are answered, in order', async (t) => {
  const received: string[][] = []
  const server = await startScripted(t, ({ socket, index }) => {
    const own: string[] = received[index] = []
    socket.on('message', (data) => {
      const { text = '', ref = '' } = JSON.parse(String(data)) as Message
      own.push(text)
      if (text === 'a') socket.send(JSON.stringify({ event: 'heard', text, ref }))
      // The second connection ends between two messages that are sent again.
      if (own.length === [5, 2][index]) socket.terminate()
      if (index === 2) socket.send(JSON.stringify({ event: 'heard', text, ref: Number(ref) }))
    })
  })
  const client = connect(t, server.url, {
    queue: { messagesPerSecond: 2 }, onOpen: () => { client.send(say('hello')) }
  })
  const ask = (text: string): Promise<Message> => client.request(say(text), { retry: true })
  await until(client, 'open')
  const asked = ['a', 'b', 'c'].map(ask)
  await t.rejects(client.request(say('once')), { code: 'lost', sent: true })
  client.send(say('between'))
  asked.push(ask('d'))
  t.strictSame(texts(await Promise.all(asked)), ['a', 'b', 'c', 'd'])
  t.strictSame(received.map((own) => own.join()), ['hello,a,b,c,once', 'hello,b', 'hello,b,c,between,d'])
  const refs = new Set(server.received.flatMap(({ ref = [] }) => ref))
  t.equal(refs.size, 5, 'a repeated message has the same reference')
  for (const ref of refs) t.match(ref, /^[1-9]\d{14}$/)
})

void t.test('a message that crashes its handler each time is given up, others wait', async (t) => {
  const server = await startScripted(t, ({ socket }) =>
    socket.on('message', (data) => { if (String(data).includes('bad')) socket.close(1011) }))
  const { promise: url, resolve: open } = defer<string>('url')
  const client = connect(t, () => url)
  const early = client.request({ event: 'ask' }, { retry: true, timeoutMs: 1400 })
  const bad = client.request(say('bad'), { retry: true, timeoutMs: 300 })
  const late = client.request({ event: 'ask' }, { retry: true })
  const none = client.request(say('none'), { timeoutMs: 1500 })
  await t.rejects(none, { code: 'timeout', sent: false })
  open(server.url)
  t.match(await early, { event: 'answer' }, 'its time began when it was sent')
  await t.rejects(bad, { code: 'timeout', sent: true })
  t.match(await late, { event: 'answer' })
})

void t.test('what was sent before the computer slept is not sent again', async (t) => {
  const pass = moveClock(t)
  const server = await startScripted(t, ({ socket, index }) => {
    if (index === 0) socket.on('message', () => { pass(61_000); socket.terminate() })
  })
  const client = connect(t, server.url)
  await until(client, 'open')
  const asked = client.request(say('once'), { retry: true })
  await until(client, 'waiting')
  await client.request({ event: 'ask' })
  t.strictSame(server.received.map(({ event }) => event), ['say', 'ask'])
  client.close()
  await t.rejects(asked, { code: 'closed', sent: true })
})

void t.test('a signal without a reason, as in React Native, ends a request', async (t) => {
  const server = await startScripted(t)
  const client = connect(t, server.url)
  const listeners = new Set<() => void>()
  const signal = {
    aborted: false,
    addEventListener: (_type: string, listener: () => void) => listeners.add(listener),
    removeEventListener: (_type: string, listener: () => void) => listeners.delete(listener)
  }
  const options = { signal: signal as unknown as AbortSignal }
  await client.request({ event: 'ask' }, options)
  t.equal(listeners.size, 0)
  const asked = client.request({ event: 'never' }, options)
  signal.aborted = true
  for (const listener of listeners) listener()
  await t.rejects(asked, { name: 'AbortError' })
  await t.rejects(client.request({ event: 'never' }, options), { name: 'AbortError' })
})
