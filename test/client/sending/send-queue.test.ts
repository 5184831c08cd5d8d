// `send`, and the queue in which messages wait for a connection.
import t from 'tap'
import type { QueueOptions } from '../../../src/client/index.ts'
import { connect, startScripted, until, type Message } from '../../helpers/client/connect.ts'
import { RECONNECT_MS, simulate, Simulation, track } from '../../helpers/client/simulation.ts'
import { until as untilTrue } from '../../helpers/until.ts'

const texts = (messages: readonly Message[]): unknown[] => messages.map(({ text }) => text)
const say = (text: string): Message => ({ event: 'say', text })

void t.test('sends the messages of onOpen, then the queue, then new messages', async (t) => {
  const server = await startScripted(t)
  const client = connect(t, server.url, {
    onOpen: () => t.equal(client.send(say('hello')), 'sent'),
    scope: () => 'same'
  })
  t.equal(client.send(say('a')), 'queued')
  t.equal(client.send(say('b')), 'queued')
  await until(client, 'open')
  t.equal(client.send(say('c')), 'sent')
  await untilTrue(() => server.received.length === 4)
  t.strictSame(texts(server.received), ['hello', 'a', 'b', 'c'])
})

// Each row queues the messages a, b, c and d, of 26 bytes each.
const OVERFLOWS: Array<{ queue: QueueOptions, sent: string[], dropped: string[] }> = [
  { queue: { maxMessages: 2 }, sent: ['a', 'b'], dropped: [] },
  { queue: { maxMessages: 2, policy: 'refuse' }, sent: ['a', 'b'], dropped: [] },
  { queue: { maxMessages: 2, policy: 'drop-oldest' }, sent: ['c', 'd'], dropped: ['a', 'b'] },
  { queue: { maxMessages: 2, policy: 'drop-newest' }, sent: ['a', 'd'], dropped: ['b', 'c'] },
  { queue: { maxBytes: 52, policy: 'drop-oldest' }, sent: ['c', 'd'], dropped: ['a', 'b'] },
  { queue: { maxBytes: 51, policy: 'drop-oldest' }, sent: ['d'], dropped: ['a', 'b', 'c'] },
  { queue: { maxBytes: 25, policy: 'drop-oldest' }, sent: [], dropped: [] },
  { queue: { maxMessages: 0, policy: 'drop-newest' }, sent: [], dropped: [] }
]

for (const { queue, sent, dropped } of OVERFLOWS) {
  void t.test(`applies the limits ${JSON.stringify(queue)}`, async (t) => {
    const reported: unknown[] = []
    const sim = new Simulation(t, { queue, onDrop: ({ text }) => reported.push(text) })
    for (const text of ['a', 'b', 'c', 'd']) {
      const isAccepted = sent.includes(text) || dropped.includes(text)
      t.equal(sim.client.send(say(text)), isAccepted ? 'queued' : 'refused')
    }
    await sim.settle()
    t.strictSame(sim.textsByConnection, [sent])
    t.strictSame(reported, dropped)
  })
}

void t.test('counts text as UTF-8', async (t) => {
  const server = await startScripted(t)
  for (const text of ['e', 'é', '€', '😀', 'aé€😀']) {
    const bytes = Buffer.byteLength(JSON.stringify(say(text)))
    const sendWithLimit = (maxBytes: number): string =>
      connect(t, server.url, { queue: { maxBytes } }).send(say(text))
    t.equal(sendWithLimit(bytes - 1), 'refused', text)
    t.equal(sendWithLimit(bytes), 'queued', text)
  }
})

void t.test('rejects a request that does not fit, and names the limits', async (t) => {
  const { client } = new Simulation(t, { queue: { maxMessages: 0 } })
  await t.rejects(client.request({}), { code: 'refused', sent: false, message: /maxMessages/ })
})

void t.test('rejects a request that is evicted', async (t) => {
  const { client } = new Simulation(t, { queue: { maxMessages: 1, policy: 'drop-oldest' } })
  const evicted = client.request({})
  client.send({})
  await t.rejects(evicted, { code: 'dropped', sent: false })
})

void t.test('rejects messages while the socket buffers more than maxBufferedBytes', async (t) => {
  const { client, socket } = await simulate(t, { maxBufferedBytes: 1000 })
  socket.bufferedAmount = 1000
  t.equal(client.send({}), 'sent')
  socket.bufferedAmount = 1001
  t.equal(client.send({}), 'refused')
  await t.rejects(client.request({}), { code: 'refused', sent: false, message: /maxBufferedBytes/ })
})

void t.test('keeps messages for the next connection during a closing handshake', async (t) => {
  const sim = await simulate(t)
  sim.socket.readyState = 2
  t.equal(sim.client.send(say('a')), 'queued')
  await sim.clock.advance(RECONNECT_MS)
  await sim.reconnect(1012)
  t.strictSame(sim.textsByConnection, [[], ['a']])
})

void t.test('reports queued messages to onDrop when the client is closed', async (t) => {
  const reported: unknown[] = []
  const sim = new Simulation(t, { onDrop: ({ text }) => reported.push(text) })
  sim.client.send(say('a'))
  track(sim.client.request(say('a request rejects instead')))
  sim.client.send(say('b'))
  sim.client.close()
  t.strictSame(reported, ['a', 'b'])
})

void t.test('rejects messages after the client is closed', async (t) => {
  const { client } = await simulate(t, { onDrop: () => t.fail('it was never queued') })
  client.close()
  t.equal(client.send({}), 'refused')
  await t.rejects(client.request({}), { code: 'refused', sent: false, message: /is closed/ })
})

for (const method of ['close', 'abort'] as const) {
  void t.test(`sends the whole queue before the close frame on ${method}`, async (t) => {
    const server = await startScripted(t)
    const controller = new AbortController()
    const client = connect(t, server.url, { signal: controller.signal })
    const queued = Array.from({ length: 200 }, (_, n) => String(n))
    for (const text of queued) client.send(say(text))
    await until(client, 'open')

    if (method === 'close') client.close()
    else controller.abort()
    await untilTrue(() => server.received.length === queued.length)
    t.strictSame(texts(server.received), queued)
  })
}
