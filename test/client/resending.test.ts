// After a close that a message may have caused: which one is blamed, and which have to wait.
import t from 'tap'
import { typed } from '../../src/index.ts'
import { startUntyped } from '../helpers/server.ts'
import { connect } from './helpers.ts'
import { watchCards } from './procedure-simulation.ts'
import { acknowledge, simulate, track, type Outcome, type Simulation } from './simulation.ts'

const LONG = 'x'.repeat(2000)

function say ({ client }: Simulation, text: string): Outcome {
  return track(client.request({ text }, { retry: true }))
}

/** Asks for a token on the current connection, which the client answers with a one-way message. */
async function askForToken (sim: Simulation): Promise<void> {
  sim.socket.push({ event: 'authenticate', ref: 'question' })
  await sim.settle()
}

for (const code of [1009, 1011]) {
  void t.test(`after ${code}, a new request or join does not wait for a resend`, async (t) => {
    const sim = await simulate(t)
    say(sim, 'slow')
    sim.client.send({ text: LONG })
    await sim.reconnect(code)
    say(sim, 'new')
    watchCards(sim.client, { text: 'room' })
    await sim.settle()
    t.strictSame(sim.textsByConnection[1], ['slow', 'new', 'room'])
  })
}

void t.test('a new request does not overtake a resend that is still queued', async (t) => {
  const sim = await simulate(t)
  say(sim, 'first')
  say(sim, 'second')
  await sim.reconnect(1011)
  say(sim, 'new')
  await sim.settle()
  t.strictSame(sim.textsByConnection[1], ['first'])

  acknowledge(sim.socket.sent[0] ?? {}, sim.socket)
  await sim.settle()
  t.strictSame(sim.textsByConnection[1], ['first', 'second', 'new'])
})

void t.test('a new request takes along the one-way messages that wait for a resend', async (t) => {
  const sim = await simulate(t)
  say(sim, 'slow')
  await sim.reconnect(1011)
  t.equal(sim.client.send({ text: 'typing' }), 'queued')
  say(sim, 'new')
  await sim.settle()
  t.strictSame(sim.textsByConnection[1], ['slow', 'typing', 'new'])
})

void t.test('after 1007, a resend travels alone, so that it can be blamed', async (t) => {
  const sim = await simulate(t)
  sim.client.answer('authenticate', () => ({ text: 'token' }))
  const bad = say(sim, 'bad')
  await askForToken(sim)
  await sim.reconnect(1007)
  const good = track(sim.client.request({ text: 'good' }))
  await askForToken(sim)
  sim.handle = acknowledge
  await sim.reconnect(1007)

  t.strictSame(sim.textsByConnection, [['bad', 'token'], ['bad', 'token'], ['good']])
  t.match(bad.error, { code: 'lost', message: /1007/ })
  t.equal(good.status, 'resolved')
})

void t.test('after 1007, does not blame the resend that follows an aborted one', async (t) => {
  const sim = await simulate(t)
  const controller = new AbortController()
  track(sim.client.request({ text: 'bad' }, { retry: true, signal: controller.signal }))
  const good = say(sim, 'good')
  await sim.reconnect(1007)
  controller.abort()
  await sim.settle()
  sim.handle = acknowledge
  await sim.reconnect(1007)
  t.equal(good.status, 'resolved')
})

void t.test('after 1009, blames the largest unanswered request without resending it', async (t) => {
  const sim = await simulate(t)
  sim.client.send({ text: LONG.slice(1000) })
  const outcomes = ['before', LONG, 'after'].map((text) => say(sim, text))
  sim.handle = acknowledge
  await sim.reconnect(1009)

  t.strictSame(outcomes.map(({ status }) => status), ['resolved', 'rejected', 'resolved'])
  t.match(outcomes[1]?.error, { code: 'lost', sent: true, message: /too big/ })
  t.strictSame(sim.textsByConnection[1], ['before', 'after'])
})

void t.test('after 1009, compares bytes and not characters', async (t) => {
  const sim = await simulate(t)
  const outcomes = [LONG, '語'.repeat(1000)].map((text) => say(sim, text))
  sim.handle = acknowledge
  await sim.reconnect(1009)
  t.strictSame(outcomes.map(({ status }) => status), ['resolved', 'rejected'])
})

void t.test('after 1009, blames no request while an answer is the largest message', async (t) => {
  const sim = await simulate(t)
  sim.client.answer('authenticate', () => ({ text: LONG }))
  const innocent = say(sim, LONG.slice(1000))
  for (let closes = 0; closes < 3; closes++) {
    await askForToken(sim)
    await sim.reconnect(1009)
  }
  t.equal(innocent.status, 'pending')
})

void t.test('an oversized request costs one reconnect when init asks for a token', async (t) => {
  let connections = 0
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketOptions: { maxMessageBytes: 1000 },
    websocketHandler: {
      async init (_args, ws) {
        await ws.ask({ event: 'authenticate' })
      },
      handleIn: ({ ref }, _state, ws) => ws.push({ ref })
    }
  })
  const client = connect(t, server.url('/'), { onOpen: () => { connections++ } })
  client.answer('authenticate', () => ({ event: 'token' }))
  const oversized = client.request({ event: 'say', text: LONG }, { retry: true })
  const short = client.request({ event: 'say', text: 'hello' }, { retry: true })

  await t.rejects(oversized, { code: 'lost', message: /too big/ })
  await short
  t.equal(connections, 2)
})
