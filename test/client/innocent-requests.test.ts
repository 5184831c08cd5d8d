// A request must not fail because of a ping, or because of another request.
import t from 'tap'
import { typed } from '../../src/index.ts'
import { connect as connectRaw } from '../helpers/client.ts'
import { startUntyped } from '../helpers/server.ts'
import { connect } from './helpers.ts'
import {
  acknowledge, RECONNECT_MS, simulate, track, type Outcome, type Simulation
} from './simulation.ts'

const PING = '\x80'
const LONG = 'x'.repeat(2000)
const text = { opcode: 'text', encode: JSON.stringify }
const receive = { type: 'object', properties: { ref: { type: 'string' } }, required: ['ref'] }

const CODECS = {
  'throws for it': { ...text, decode: JSON.parse },
  'decodes it to a value that the schema rejects': {
    ...text, decode: (data: string) => data.startsWith('{') ? JSON.parse(data) : null
  },
  'has decodeAll': {
    ...text, decodeAll: (data: string) => data.split('\n').map((line) => JSON.parse(line))
  },
  'has a decodeAll whose value the schema rejects': {
    ...text, decodeAll: (data: string) => [data.startsWith('{') ? JSON.parse(data) : null]
  }
}

for (const [behaviour, codec] of Object.entries(CODECS)) {
  void t.test(`a route answers the ping if its text codec ${behaviour}`, async (t) => {
    const server = await startUntyped(t, {
      schema: { websocket: { receive, send: typed() } },
      websocketOptions: { codec },
      websocketHandler: { handleIn: ({ ref }: any, _state: unknown, ws: any) => ws.push({ ref }) }
    } as never)
    const client = connect(t, server.url('/'), { ping: true })
    t.strictSame(await client.request({ event: 'buy', ref: 'a' }), { ref: 'a' })

    const raw = await connectRaw(t, server.url('/'))
    raw.send(PING)
    t.equal(await raw.next(), PING)
  })
}

void t.test('a route with a JSON codec and no receive schema answers the ping', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { send: typed() } },
    websocketOptions: { codec: CODECS['throws for it'] },
    websocketHandler: {
      handleIn: ({ data }: any, _state: unknown, ws: any) => ws.push(JSON.parse(data))
    }
  } as never)
  const client = connect(t, server.url('/'), { ping: true })
  t.strictSame(await client.request({ event: 'buy', ref: 'a' }), { event: 'buy', ref: 'a' })
})

void t.test('the ping stays a message for a text codec that accepts it', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { receive, send: typed() } },
    websocketOptions: { codec: { ...text, decode: (ref: string) => ({ ref }) } },
    websocketHandler: { handleIn: (message: unknown, _state: unknown, ws: any) => ws.push(message) }
  } as never)
  const raw = await connectRaw(t, server.url('/'))
  raw.send(PING)
  t.equal(await raw.next(), JSON.stringify({ ref: PING }))
})

function retry ({ client }: Simulation, text: string): Outcome {
  return track(client.request({ text }, { retry: true }))
}

void t.test('after a 1009 with a reason, rejects the cause and not the largest', async (t) => {
  const sim = await simulate(t, {}, (message, socket) => {
    if (message['text'] === 'bad') socket.drop(1009, 'too many recipients')
    else acknowledge(message, socket)
  })
  const [bad, long] = ['bad', LONG].map((text) => retry(sim, text))
  await sim.clock.advance(2 * RECONNECT_MS)
  t.match(bad?.error, { code: 'lost', message: /too many recipients/ })
  t.equal(long?.status, 'resolved')
})

void t.test('after a 1009 with a reason, blames no resend beside a larger answer', async (t) => {
  const sim = await simulate(t)
  sim.client.answer('authenticate', () => ({ text: LONG }))
  const innocent = retry(sim, 'innocent')
  for (let closes = 0; closes < 3; closes++) {
    sim.socket.push({ event: 'authenticate', ref: 'question' })
    await sim.settle()
    await sim.reconnect(1009, 'the token is too long')
  }
  t.equal(innocent.status, 'pending')
})

void t.test('after 1011, a new request survives a resend that crashes again', async (t) => {
  const sim = await simulate(t)
  retry(sim, 'flaky')
  await sim.reconnect(1011)
  sim.client.send({ text: 'typing' })
  const healthy = track(sim.client.request({ text: 'healthy' }))
  await sim.clock.advance(300)
  sim.handle = acknowledge
  await sim.reconnect(1011)

  t.strictSame(sim.textsByConnection, [['flaky'], ['flaky'], ['flaky', 'typing', 'healthy']])
  t.equal(healthy.status, 'resolved')
})

for (const [timeoutMs, waitMs] of [[10_000, 1000], [600, 300]] as const) {
  void t.test(`with a timeout of ${timeoutMs} ms, waits ${waitMs} ms for a resend`, async (t) => {
    const sim = await simulate(t)
    retry(sim, 'slow')
    await sim.reconnect(1011)
    track(sim.client.request({ text: 'a' }))
    track(sim.client.request({ text: 'b' }, { timeoutMs }))
    await sim.clock.advance(waitMs - 1)
    t.strictSame(sim.textsByConnection[1], ['slow'])
    await sim.clock.advance(1)
    track(sim.client.request({ text: 'c' }))
    t.strictSame(sim.textsByConnection[1], ['slow', 'a', 'b', 'c'])
  })
}

void t.test('the wait for a resend adds up across connections', async (t) => {
  const sim = await simulate(t)
  retry(sim, 'crashes late')
  await sim.reconnect(1011)
  track(sim.client.request({ text: 'a' }))
  await sim.clock.advance(700)
  await sim.reconnect(1011)
  await sim.clock.advance(299)
  t.strictSame(sim.textsByConnection[2], ['crashes late'])
  await sim.clock.advance(1)
  t.strictSame(sim.textsByConnection[2], ['crashes late', 'a'])

  await sim.reconnect(1011)
  track(sim.client.request({ text: 'b' }))
  await sim.clock.advance(999)
  t.strictSame(sim.textsByConnection[3], ['crashes late'], 'a later request waits again')
  sim.client.close()
  t.equal(sim.clock.pendingTimers, 0)
})
