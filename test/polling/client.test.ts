import t, { type Test } from 'tap'
import { PollingWebSocket } from '../../src/client/polling/index.ts'
import { TEXT_PING } from '../../src/wire/text-ping.ts'
import { KIB } from '../helpers/memory.ts'
import { dial, startPolling, TYPE } from '../helpers/polling/server.ts'
import { echo } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { Proxy } from './proxy.ts'

interface Observed {
  readonly socket: PollingWebSocket
  readonly received: Array<string | ArrayBuffer>
  readonly closed: Promise<{ code: number, reason: string }>
}

function observe (socket: PollingWebSocket): Observed {
  const received: Observed['received'] = []
  socket.onmessage = ({ data }) => received.push(data)
  return { socket, received, closed: new Promise((resolve) => { socket.onclose = resolve }) }
}

async function open (t: Test, url: string): Promise<Observed> {
  const observed = observe(new PollingWebSocket(url))
  t.teardown(() => observed.socket.close())
  await until(() => observed.socket.readyState === 1)
  return observed
}

/** Makes the client's pauses between retries as short as possible. */
function skipPauses (t: Test): void {
  t.capture(Math, 'random', () => -0.5)
}

void t.test('carries text and bytes of every length encoding', async (t) => {
  const { url } = await startPolling(t)
  const { socket, received } = await open(t, url('/'))
  const messages = [0, 125, 126, 65_535, 65_536, 300 * KIB].flatMap((length) =>
    ['x'.repeat(length), Uint8Array.from({ length }, (_, at) => at % 251)])
  messages.push('\ufeffgrüße 🌍')
  for (const message of messages) socket.send(message)
  t.ok(socket.bufferedAmount > 600 * KIB)
  await until(() => received.length === messages.length && socket.bufferedAmount === 0)
  const describe = (data: string | ArrayBuffer | Uint8Array): string =>
    typeof data === 'string' ? data : `bytes ${Buffer.from(data as ArrayBuffer).toString('hex')}`
  t.ok(received.every((data, at) => describe(data) === describe(messages[at]!)))
})

void t.test('copies bytes, so that the caller may reuse its buffer', async (t) => {
  const { url } = await startPolling(t)
  const { socket, received } = await open(t, url('/'))
  const bytes = Buffer.from('one')
  socket.send(bytes)
  bytes.fill(0)
  await until(() => received.length > 0)
  t.equal(String(Buffer.from(received[0] as ArrayBuffer)), 'one')
})

void t.test('answers the pings of the heartbeat', async (t) => {
  let pongs = 0
  const { url } = await startPolling(t, { handleControl: () => { pongs++ } }, {
    heartbeatIntervalMs: 10
  })
  const { socket } = await open(t, url('/'))
  await until(() => pongs >= 2)
  t.equal(socket.readyState, 1)
})

void t.test('a large message is announced to a client that sends text pings', async (t) => {
  const { url } = await startPolling(t)
  const { socket, received } = await open(t, url('/'))
  socket.send(TEXT_PING)
  socket.send('x'.repeat(200_000))
  await until(() => String(received.at(-1)).length === 200_000)
  t.ok(received.filter((data) => data === TEXT_PING).length > 1)
})

void t.test('closes with a code and a reason, in both directions', async (t) => {
  const { app, url } = await startPolling(t)
  const first = await open(t, url('/'))
  t.throws(() => first.socket.close(1006), /cannot be sent/)
  t.throws(() => first.socket.close(1000, 'ü'.repeat(62)), /at most 123 bytes/)
  first.socket.close(4001, 'tschüss')
  t.strictSame(await first.closed, { code: 4001, reason: 'tschüss' })
  const second = await open(t, url('/'))
  for (const { ref } of app.websock.connections) ref.close(4002, 'bye')
  t.strictSame(await second.closed, { code: 4002, reason: 'bye' })
  await until(() => app.websock.stats().routes['/']?.transports?.polling === 0)
  t.equal(app.websock.stats().routes['/']?.timeouts.close, 0)
})

void t.test('a close in the tick that creates the socket ends it with 1006', async (t) => {
  const { url } = await startPolling(t)
  const { socket, closed } = observe(new PollingWebSocket(url('/')))
  socket.onopen = () => t.fail('it has opened')
  socket.close(4001)
  t.strictSame(await closed, { code: 1006, reason: '' })
})

void t.test('a close after the server has accepted the connection reaches it', async (t) => {
  const { app, url, http } = await startPolling(t)
  const realFetch = fetch
  let isOpening = true
  // The client reads the body after it has seen the status.
  t.capture(globalThis, 'fetch', async (target: string, options: RequestInit) => {
    const response = await realFetch(target, options)
    if (!isOpening || String(target) !== http('/')) return response
    isOpening = false
    const body = await response.arrayBuffer()
    return Object.assign(response, {
      async arrayBuffer () {
        socket.close()
        return body
      }
    })
  })
  const { socket, closed } = observe(new PollingWebSocket(url('/')))
  socket.onopen = () => t.fail('it has opened')
  t.strictSame(await closed, { code: 1005, reason: '' })
  await until(() => app.websock.stats().routes['/']?.closed.remote?.[1005] === 1)
})

for (const [listener, expected] of [['onopen', []], ['onmessage', ['one']]] as const) {
  void t.test(`delivers no further message after a close in ${listener}`, async (t) => {
    const { url } = await startPolling(t, {
      init (_args, ws) {
        ws.send('one')
        ws.send('two')
      }
    })
    const { socket, received, closed } = observe(new PollingWebSocket(url('/')))
    const record = socket[listener]
    socket[listener] = (event: any) => {
      record?.(event)
      socket.close(4001)
    }
    t.strictSame(await closed, { code: 4001, reason: '' })
    t.strictSame(received, expected)
  })
}

void t.test('keeps the equals signs in a value of the query', async (t) => {
  const { url } = await startPolling(t, {
    init: ({ request }, ws) => ws.push(JSON.stringify(request.query))
  })
  const { received } = await open(t, url('/?token=a=b=='))
  await until(() => received.length > 0)
  t.strictSame(received, ['{"token":"a=b=="}'])
})

void t.test('sends its close frame with keepalive when the page is left', async (t) => {
  const page = new EventTarget()
  const addEventListener = page.addEventListener.bind(page)
  t.intercept(globalThis, 'addEventListener' as never, { value: addEventListener })
  const { url } = await startPolling(t)
  const { closed } = await open(t, url('/'))
  // Leaving a page aborts all other requests.
  const realFetch = fetch
  t.capture(globalThis, 'fetch', async (url: string, options: RequestInit) => options.keepalive
    ? realFetch(url, options)
    : new Response(null, { status: 410, headers: { 'content-type': TYPE } }))
  page.dispatchEvent(new Event('pagehide'))
  t.equal((await closed).code, 1001)
})

void t.test('ends with 1006 after 12 failures in a row, and stops polling', async (t) => {
  const { port } = await startPolling(t)
  const proxy = await Proxy.start(t, port)
  const { socket, received, closed } = await open(t, proxy.url)
  skipPauses(t)
  proxy.chooseFault = (command) => command === 'send' ? 'lose the request' : undefined
  socket.send('lost')
  t.strictSame(await closed, { code: 1006, reason: '' })
  t.equal(proxy.seen.filter((each) => each === 'send /').length, 12)
  t.strictSame(received, [])
})

void t.test("does not parse a proxy's own page as frames", async (t) => {
  const { port } = await startPolling(t)
  const proxy = await Proxy.start(t, port)
  let pages = 3
  proxy.chooseFault = (command) => command === 'poll' && pages-- > 0 ? 'show a page' : undefined
  const { socket, received } = await open(t, proxy.url)
  socket.send('one')
  await until(() => received.length > 0)
  t.strictSame(received, ['one'])
})

void t.test('repeats a request for as long as the server responds with 429', async (t) => {
  const { url } = await startPolling(t, echo)
  const { socket, received } = await open(t, url('/'))
  skipPauses(t)
  const realFetch = fetch
  let refusals = 30
  t.capture(globalThis, 'fetch', async (url: string, options: RequestInit) => refusals-- > 0
    ? new Response(null, { status: 429, headers: { 'content-type': TYPE } })
    : realFetch(url, options))
  socket.send('one')
  await until(() => received.length > 0)
  t.strictSame(received, ['one'])
})

void t.test('a loop that keeps up survives a response with many small messages', async (t) => {
  const numbers = [...Array(1500).keys()]
  const { app, url } = await startPolling(t, { init: (_args, ws) => { ws.subscribe('all') } })
  const { client, opened } = dial(t, url('/'))
  await opened()
  for (const number of numbers) app.websock.broadcast('all', String(number))
  const received: unknown[] = []
  for await (const message of client) {
    if (received.push(message) === numbers.length) break
  }
  t.equal(received.join(), numbers.join())
})

void t.test('promises settle between two messages, as with a WebSocket', async (t) => {
  const { url } = await startPolling(t)
  const { socket } = await open(t, url('/'))
  const events: string[] = []
  async function handle (data: string): Promise<void> {
    events.push(`received ${data}`)
    for (let step = 0; step < 10; step++) await Promise.resolve()
    events.push(`handled ${data}`)
  }
  socket.onmessage = ({ data }) => { void handle(data as string) }
  socket.send('one')
  socket.send('two')
  await until(() => events.length === 4)
  t.strictSame(events, ['received one', 'handled one', 'received two', 'handled two'])
})
