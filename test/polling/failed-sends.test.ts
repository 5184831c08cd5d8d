// When the polling client retries a `send`, and when it stops.
import type { Test } from 'tap'
import { PollingWebSocket } from '../../src/client/polling/index.ts'
import { exactTest as test, type FrozenClock } from '../helpers/frozen-clock.ts'
import {
  delay, fromNode, fromProxy, Network, noResponse, withSlowBody
} from '../helpers/polling/network.ts'
import { dial, startPolling } from '../helpers/polling/server.ts'

const PING = { intervalMs: 500, timeoutMs: 1000 }
/** Longer than the timeout of a request and all its retries. */
const SETTLE_MS = 45_000

async function start (t: Test, clock: FrozenClock) {
  const received: unknown[] = []
  const serverCodes: unknown[] = []
  const { app, url } = await startPolling(t, {
    init (_args, ws) { ws.subscribe('all') },
    handleIn ({ data }) { received.push(JSON.parse(String(data))) },
    terminate (reason) { serverCodes.push('code' in reason ? reason.code : reason) }
  }, { closeTimeoutMs: 100, heartbeatIntervalMs: 0 })
  const network = new Network(t, app)
  // The middle of the range of each pause.
  t.capture(Math, 'random', () => 0.5)

  async function openClient (options = {}) {
    const recorded = dial(t, url('/'), PollingWebSocket, { handover: false, ...options })
    const reach = (status: string): Promise<number> =>
      clock.runUntil(() => recorded.client.getSnapshot().status === status)
    await reach('open')
    return { ...recorded, reach }
  }

  async function openSocket () {
    const socket = new PollingWebSocket(url('/'))
    const codes: number[] = []
    socket.onclose = ({ code }) => { codes.push(code) }
    await clock.runUntil(() => socket.readyState === 1)
    return { socket, codes }
  }

  /** Closes all connections, and waits until the server has forgotten them. */
  async function kick (code: number): Promise<void> {
    for (const { ref } of app.websock.connections) ref.close(code)
    await clock.advance(500)
  }

  return { app, network, received, serverCodes, openClient, openSocket, kick }
}

/** Fails the next `count` sends, in addition to the network's other faults. */
function failSends (
  network: Network, count: number, respond: () => Response | Promise<Response>
): void {
  const { intercept } = network
  let left = count
  network.intercept = (exchange) =>
    exchange.command === 'send' && left-- > 0 ? respond() : intercept(exchange)
}

function slowDownloads (network: Network, ms: number): void {
  network.intercept = async ({ command, forward }) => {
    const response = await forward()
    return command === 'poll' && response.ok ? withSlowBody(response, ms) : response
  }
}

/** Answers the first poll after `ms`, without forwarding it. */
function failFirstPoll (network: Network, ms: number, response: Response): void {
  const { intercept } = network
  let polls = 0
  network.intercept = (exchange) => exchange.command === 'poll' && ++polls === 1
    ? delay(ms).then(() => response)
    : intercept(exchange)
}

test('keeps sending on the same connection after a send has got 410', async (t, clock) => {
  const { network, received, openClient } = await start(t, clock)
  const { client, codes } = await openClient()
  failSends(network, 3, () => fromNode(410))
  client.send(1)
  await clock.advance(1000)
  client.send(2)
  await clock.advance(1000)
  t.strictSame(received, [1, 2])
  t.strictSame(codes, [])
})

test('keeps sending on the same connection after a send has timed out', async (t, clock) => {
  const { network, received, openClient } = await start(t, clock)
  const { client, codes } = await openClient()
  failSends(network, 1, noResponse)
  client.send(1)
  await clock.advance(1000)
  client.send(2)
  await clock.advance(30_000)
  t.strictSame(received, [1, 2])
  t.strictSame(codes, [])
})

test('reconnects when every send has got 410 for about 7 s', async (t, clock) => {
  const { network, openClient } = await start(t, clock)
  const { client, codes, reach } = await openClient()
  failSends(network, Infinity, () => fromNode(410))
  client.send(1)
  t.equal(Math.round(await reach('waiting') / 1000), 7)
  t.strictSame(codes, [1006])
})

test('reconnects when every send gets 410 during continuous downloads', async (t, clock) => {
  const { app, network, openClient } = await start(t, clock)
  slowDownloads(network, 4000)
  const { client, reach } = await openClient()
  app.websock.broadcast('all', JSON.stringify('x'.repeat(900_000)))
  failSends(network, Infinity, () => fromNode(410))
  client.send(1)
  t.equal(await reach('waiting'), 8000, 'after the second response')
})

test('stays connected if the 410s stop before a download ends', async (t, clock) => {
  const { app, network, received, openClient } = await start(t, clock)
  slowDownloads(network, 12_000)
  const { client, codes } = await openClient()
  app.websock.broadcast('all', '"news"')
  failSends(network, 14, () => fromNode(410))
  client.send(1)
  await clock.advance(15_000)
  t.strictSame(received, [1])
  t.strictSame(codes, [])
})

for (const downloadMs of [2000, 12_000]) {
  test(`a send's 410 spares a close frame that takes ${downloadMs} ms`, async (t, clock) => {
    const { app, network, openClient, kick } = await start(t, clock)
    slowDownloads(network, downloadMs)
    const { client, messages, codes, reach } = await openClient()
    app.websock.broadcast('all', '"bye"')
    await kick(4401)
    client.send(1)
    await clock.advance(0)
    t.equal(app.websock.stats().polling?.responses[410], 1)
    await reach('closed')
    t.strictSame(messages, ['bye'])
    t.strictSame(codes, [4401])
    const requests = network.commands.length
    await clock.advance(SETTLE_MS)
    t.strictSame(network.commands.slice(requests), [])
  })
}

test("a send's 410 spares a close frame that a proxy is buffering", async (t, clock) => {
  const { network, openClient, kick } = await start(t, clock)
  network.intercept = async ({ command, forward }) => {
    const response = await forward()
    if (command === 'poll' && response.ok) await delay(12_000)
    return response
  }
  const { client, codes } = await openClient()
  await kick(4401)
  client.send(1)
  await clock.advance(15_000)
  t.strictSame(codes, [4401])
})

test("reports the server's code when the two close frames cross", async (t, clock) => {
  const { network, openSocket, kick } = await start(t, clock)
  slowDownloads(network, 3000)
  const { socket, codes } = await openSocket()
  await kick(4000)
  socket.close(1000)
  await clock.advance(SETTLE_MS)
  t.strictSame(codes, [4000])
})

for (const respond of [() => fromNode(410), () => fromProxy(502)]) {
  const { status } = respond()

  test(`a poll's 410 ends the retries of a send that has got ${status}`, async (t, clock) => {
    const { network, received, openClient } = await start(t, clock)
    failFirstPoll(network, 2000, fromNode(410))
    failSends(network, Infinity, respond)
    const { client, reach } = await openClient()
    client.send('old')
    await reach('waiting')
    network.intercept = () => undefined
    client.send('new')
    await clock.advance(SETTLE_MS)
    t.strictSame(received, ['new'])
  })

  test(`a closed client retries its last message after ${status}`, async (t, clock) => {
    const { network, received, serverCodes, openClient } = await start(t, clock)
    const { client } = await openClient()
    failSends(network, 2, respond)
    client.send('bye')
    client.close()
    await clock.advance(1000)
    t.strictSame(received, ['bye'])
    t.strictSame(serverCodes, [1000])
  })
}

test('a socket that is closed without a code retries its last message', async (t, clock) => {
  const { network, received, serverCodes, openSocket } = await start(t, clock)
  const { socket } = await openSocket()
  failSends(network, 1, () => fromProxy(502))
  socket.send('1')
  socket.close()
  await clock.advance(1000)
  t.strictSame(received, [1])
  t.strictSame(serverCodes, [1005])
})

test('a failed poll does not interrupt the upload of a closed socket', async (t, clock) => {
  const { network, received, serverCodes, openSocket } = await start(t, clock)
  network.intercept = ({ forward }) => delay(100).then(forward)
  failFirstPoll(network, 150, fromProxy(502))
  const { socket } = await openSocket()
  for (let count = 0; count < 30; count++) socket.send(JSON.stringify('x'.repeat(10_000)))
  socket.close()
  await clock.advance(2000)
  t.equal(received.length, 30)
  t.strictSame(serverCodes, [1005])
})

test('a dead connection stops retrying once the next one has opened', async (t, clock) => {
  const { network, received, serverCodes, openClient } = await start(t, clock)
  const { client, codes, reach } = await openClient({ ping: PING })
  network.intercept = ({ command }) => command === 'open' ? fromProxy(502) : undefined
  failSends(network, 1, noResponse)
  client.send('old')
  // The client must remember the dead connection across failed attempts.
  await clock.runUntil(() => codes.length === 3)
  network.intercept = () => undefined
  await reach('open')
  client.send('new')
  await clock.runUntil(() => serverCodes.length > 0, 90_000)
  t.strictSame(received, ['new'])
  t.strictSame(serverCodes, [1006], 'the old session times out')
})

test('a frozen connection stops retrying once the page has reconnected', async (t, clock) => {
  const page = new EventTarget()
  t.intercept(globalThis, 'addEventListener' as never, { value: page.addEventListener.bind(page) })
  t.intercept(globalThis, 'document' as never, { value: Object.assign(page, { hidden: true }) })
  const { network, received, openClient } = await start(t, clock)
  const { client } = await openClient()
  // The second request is the one that outlives the page.
  failSends(network, 2, noResponse)
  client.send('old')
  for (const type of ['pagehide', 'freeze', 'pageshow']) {
    page.dispatchEvent(Object.assign(new Event(type), { persisted: true }))
  }
  client.send('new')
  await clock.advance(SETTLE_MS)
  t.strictSame(received, ['new'])
})

test('a dead connection retries while the next one is still connecting', async (t, clock) => {
  const { network, received, serverCodes, openClient } = await start(t, clock)
  const { client, reach } = await openClient({ ping: PING })
  network.intercept = ({ command, forward }) =>
    command === 'open' ? delay(4000).then(forward) : undefined
  failSends(network, 1, () => delay(3000).then(() => fromProxy(504)))
  client.send('old')
  await reach('waiting')
  client.send('new')
  await reach('open')
  t.strictSame(received, ['old', 'new'])
  t.strictSame(serverCodes, [1005])
})

test('a replaced connection still delivers what backpressure has delayed', async (t, clock) => {
  const { network, received, serverCodes, openClient } = await start(t, clock)
  const { client, reach } = await openClient({ ping: PING })
  failSends(network, Infinity, () => fromNode(429))
  client.send('old')
  await reach('waiting')
  await reach('open')
  network.intercept = () => undefined
  await clock.advance(2000)
  t.strictSame(received, ['old'])
  t.strictSame(serverCodes, [1005])
})

test('a connection whose ping has timed out retries its close frame', async (t, clock) => {
  const { network, serverCodes, openClient } = await start(t, clock)
  network.intercept = ({ command }) => command === 'poll' ? noResponse() : undefined
  const { client, reach } = await openClient({ ping: PING, firstWaitMs: 100 })
  client.subscribe(({ status }) => {
    if (status !== 'waiting') return
    network.intercept = () => undefined
    failSends(network, 1, () => fromProxy(502))
  })
  await reach('waiting')
  await clock.advance(1000)
  t.strictSame(serverCodes, [1005])
})

test('a connection that is abandoned after a sleep retries its close frame', async (t, clock) => {
  const { network, serverCodes, openClient } = await start(t, clock)
  const { client } = await openClient({ firstWaitMs: 100 })
  const { now } = Date
  t.capture(Date, 'now', () => now() + 300_000)
  failSends(network, 1, () => fromProxy(502))
  client.wake()
  t.hasStrict(client.getSnapshot(), { reason: 'asleep' })
  await clock.advance(1000)
  t.strictSame(serverCodes, [1005])
})
