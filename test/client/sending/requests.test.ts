// Requests: responses by ref, timeouts, aborts and retries.
import t from 'tap'
import { connect, startScripted, until } from '../../helpers/client/connect.ts'
import {
  acknowledge, simulate, Simulation, track, type Fields
} from '../../helpers/client/simulation.ts'
import { simulateApi } from '../calls/procedure-simulation.ts'

void t.test('resolves with the first message that repeats the ref', async (t) => {
  const { client, socket } = await simulate(t)
  const response = client.request({ ref: 'a' })
  socket.push({ ref: 'another', n: 0 })
  socket.push({ ref: 'a', n: 1 })
  socket.push({ ref: 'a', n: 2 })
  t.strictSame(await response, { ref: 'a', n: 1 })
})

void t.test('passes a response by ref to listeners too', async (t) => {
  const { client, socket } = await simulate(t)
  const received: unknown[] = []
  client.on('done', (message) => received.push(message))
  const response = client.request({ ref: 'a' })
  socket.push({ event: 'done', ref: 'a' })
  t.strictSame(received, [await response])
})

void t.test('keeps a numeric ref, and matches it as a string too', async (t) => {
  const { client, socket } = await simulate(t)
  const response = client.request({ ref: 0 })
  t.strictSame(socket.sent, [{ ref: 0 }])
  socket.push({ ref: '0', text: 'done' })
  t.strictSame(await response, { ref: '0', text: 'done' })
})

void t.test('generates a unique ref in place of a missing, null or empty one', async (t) => {
  const { client, socket } = await simulate(t)
  for (const ref of [undefined, null, '']) track(client.request({ ref }))
  const refs = socket.sent.map(({ ref }) => ref)
  for (const ref of refs) t.match(ref, /^[1-9]\d{10,14}$/)
  t.equal(new Set(refs).size, 3)
})

void t.test('rejects a ref while another request has it', async (t) => {
  const server = await startScripted(t)
  const client = connect(t, server.url)
  const first = client.request({ event: 'ask', ref: 1 })
  await t.rejects(
    client.request({ event: 'ask', ref: 1 }), { code: 'refused', sent: false, message: /same ref/ }
  )
  t.equal((await first).ref, 1)
  t.equal((await client.request({ event: 'ask', ref: 1 })).ref, 1)
})

void t.test('resolves with a response that reports an error, and does not retry', async (t) => {
  const sim = await simulate(t)
  const response = sim.client.request({ ref: 'a' }, { retry: true })
  const failure = { ref: 'a', error: { statusCode: 503, code: 'BUSY', message: 'busy' } }
  sim.socket.push(failure)
  t.strictSame(await response, failure)
  await sim.reconnect()
  t.strictSame(sim.socket.sent, [])
})

void t.test('treats $reply and $ended as ordinary fields without an api', async (t) => {
  const received: unknown[] = []
  const sim = await simulate(t, { onMessage: (each) => received.push(each), onError: t.error })
  const request = track(sim.client.request({ ref: '7' }))
  const messages = [{ $reply: '7', result: 'done' }, { $ended: '7' }]
  for (const message of messages) sim.socket.push(message)
  await sim.settle()
  t.strictSame(received, messages)
  t.equal(request.status, 'pending')
})

void t.test('resolves by its ref on a client that also calls procedures', async (t) => {
  const { sim, api } = await simulateApi(t)
  sim.socket.handle = acknowledge
  const responses = await Promise.all([sim.client.request({ ref: 'a' }), api.cards.list(1)])
  t.strictSame(responses, [{ ref: 'a' }, null])
})

void t.test('times out 10 s after the call, even while it is queued', async (t) => {
  const sim = new Simulation(t, { giveUp: {} })
  sim.isReachable = false
  const request = track(sim.client.request({}))
  await sim.clock.advance(10_000)
  t.equal(request.status, 'pending')
  await sim.clock.advance(100)
  t.match(request.error, { code: 'timeout', sent: false, message: /timeoutMs/ })
})

void t.test('accepts a response that is read just after the timer has fired', async (t) => {
  const sim = await simulate(t)
  const request = track(sim.client.request({ ref: 'a' }, { timeoutMs: 1000 }))
  sim.clock.skip(5000)
  await sim.settle()
  sim.socket.push({ ref: 'a' })
  await sim.settle()
  t.equal(request.status, 'resolved')
})

void t.test('starts the timeout of a request with retry when it is first sent', async (t) => {
  const sim = new Simulation(t, { giveUp: {} })
  sim.isReachable = false
  const request = track(sim.client.request({}, { retry: true, timeoutMs: 1000 }))
  await sim.clock.advance(5000)
  sim.isReachable = true
  await sim.clock.advance(1000)
  t.equal(request.status, 'pending')
  await sim.clock.advance(200)
  t.match(request.error, { code: 'timeout', sent: true })
})

void t.test('rejects on a disconnect, and does not resend without retry', async (t) => {
  const server = await startScripted(t, ({ socket, index }) => {
    if (index === 0) socket.on('message', () => socket.terminate())
  })
  const client = connect(t, server.url)
  await until(client, 'open')
  await t.rejects(client.request({ event: 'once' }), { code: 'lost', sent: true })
  await client.request({ event: 'ask' })
  t.strictSame(server.received.map(({ event }) => event), ['once', 'ask'])
})

void t.test('resends requests in order, after onOpen and before the queue', async (t) => {
  const sim: Simulation = new Simulation(t, {
    onOpen: () => sim.client.send({ text: 'auth' }), scope: () => 'ann'
  })
  await sim.settle()
  for (const text of ['a', 'b', 'c']) track(sim.client.request({ text }, { retry: true }))
  acknowledge(sim.socket.sent.find(({ text }) => text === 'b') as Fields, sim.socket)
  sim.socket.drop()
  sim.client.send({ text: 'queued' })
  sim.client.wake()
  await sim.settle()
  t.strictSame(sim.textsByConnection[1], ['auth', 'a', 'c', 'queued'])
})

void t.test('keeps the order when a connection closes between two resends', async (t) => {
  const sim = await simulate(t, { queue: { messagesPerSecond: 2 } })
  for (const text of ['a', 'b', 'c']) track(sim.client.request({ text }, { retry: true }))
  await sim.reconnect()
  await sim.reconnect()
  await sim.clock.advance(1000)
  t.strictSame(sim.textsByConnection, [['a', 'b', 'c'], ['a'], ['a', 'b', 'c']])
})

void t.test('resends a request unchanged, with the same ref', async (t) => {
  const sim = await simulate(t)
  const message = { items: ['tea'] }
  track(sim.client.request(message, { retry: true }))
  message.items.push('added later')
  await sim.reconnect()
  t.match(sim.socket.sent, [{ ref: String, items: { length: 1 } }])
  t.strictSame(sim.socket.sent, sim.sockets[0]?.sent)
})

void t.test('does not resend a request whose timeout passed during a sleep', async (t) => {
  const sim = await simulate(t)
  const request = track(sim.client.request({}, { retry: true }))
  sim.clock.sleep(61_000)
  await sim.reconnect()
  t.strictSame(sim.socket.sent, [])
  await sim.clock.advance(60_000)
  t.match(request.error, { code: 'timeout', sent: true })
})

void t.test('rejects with the reason of an aborted signal, and leaves the queue', async (t) => {
  const sim = new Simulation(t)
  const controller = new AbortController()
  const request = track(sim.client.request({}, { signal: controller.signal }))
  controller.abort('changed my mind')
  await sim.settle()
  t.equal(request.error, 'changed my mind')
  t.strictSame(sim.socket.sent, [])
})

void t.test('rejects with an AbortError when the signal has no reason', async (t) => {
  const { client } = await simulate(t)
  const signal = Object.assign(new EventTarget(), { aborted: false })
  const options = { signal: signal as unknown as AbortSignal }
  const pending = client.request({}, options)
  signal.aborted = true
  signal.dispatchEvent(new Event('abort'))
  await t.rejects(pending, { name: 'AbortError' })
  await t.rejects(client.request({}, options), { name: 'AbortError' })
})

void t.test('close rejects all pending requests and leaves no timer', async (t) => {
  const sim = await simulate(t)
  const sent = track(sim.client.request({}, { retry: true }))
  await sim.reconnect(1011)
  sim.socket.drop(1011)
  const queued = track(sim.client.request({}))
  sim.client.close()
  await sim.settle()
  t.match(sent.error, { code: 'closed', sent: true })
  t.match(queued.error, { code: 'closed', sent: false })
  t.equal(sim.clock.pendingTimers, 0)
})
