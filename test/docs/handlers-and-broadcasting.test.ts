// Runs the routes of the guides "Handlers and state" and "Broadcasting".
import { compileFunction } from 'node:vm'
import { transformSync } from 'esbuild'
import t from 'tap'
import { Type } from 'typebox'
import { topic, typed } from '../../src/index.ts'
import { findCodeBlock } from '../example/helpers.ts'
import { connect, type Client } from '../helpers/client.ts'
import { startRoute, startServer, type Teardown, type TestServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { test } from '../pubsub/frozen-clock.ts'

test('the quiz sends the remaining time, and a goodbye after a minute', async (t, clock) => {
  const { client, saved, logs } = await startQuiz(t)
  await clock.advance(1000)
  t.strictSame(await client.nextJson(), { event: 'time', remainingMs: 59_000 })
  await clock.advance(59_000)
  t.strictSame(await client.closed, { code: 4000, reason: 'time is up' })
  t.equal(client.received.at(-1), '{"event":"goodbye"}')
  await until(() => saved.length > 0)
  t.strictSame(saved, [''])
  t.strictSame(logs, [])
})

test('the quiz saves the last answer of a client that disconnects', async (t) => {
  const { client, saved } = await startQuiz(t)
  client.send({ answer: 'Lyon' })
  client.send({ answer: 'Paris' })
  client.close()
  await until(() => saved.length > 0)
  t.strictSame(saved, ['Paris'])
})

void t.test('terminate cannot send to its own client', async (t) => {
  const { url } = await startRoute(t, {
    init: (_args, ws) => ws.stop('normal', 4000, 'from stop'),
    terminate (_reason, _state, ws) { ws.send('from terminate') }
  })
  const client = await connect(t, url('/'))
  await client.closed
  t.strictSame(client.received, ['from stop'])
})

for (const [cause, disconnect] of [
  ['closes', (client: Client) => client.close()],
  ['is dropped', (client: Client) => client.socket.terminate()]
] as const) {
  void t.test(`the room relays messages, and a goodbye when a connection ${cause}`, async (t) => {
    const { url, logs } = await startBlock(t, 'broadcasting', 'RoomMessage')
    const ann = await connect(t, url('/rooms/red/ann'))
    const bob = await connect(t, url('/rooms/red/bob'))
    const outsider = await connect(t, url('/rooms/blue/cy'))
    bob.send({ text: 'hello' })
    t.strictSame(await ann.nextJson(), { event: 'chat', name: 'bob', text: 'hello' })
    disconnect(ann)
    t.strictSame(await bob.nextJson(), { event: 'goodbye', name: 'ann' })
    outsider.close()
    await outsider.closed
    t.strictSame(outsider.received, [])
    t.strictSame(logs, [])
  })
}

void t.test('each connection filters the published alerts by its own state', async (t) => {
  const { app, url, logs } = await startBlock(t, 'broadcasting', 'ws.subscribe(alerts)')
  const all = await connect(t, url('/alerts?minSeverity=1'))
  const urgent = await connect(t, url('/alerts?minSeverity=3'))
  const alerts = [{ severity: 2, text: 'slow' }, { severity: 3, text: 'full' }]
  for (const payload of alerts) {
    t.equal((await app.inject({ method: 'POST', url: '/alerts', payload })).statusCode, 204)
  }
  t.strictSame([await all.nextJson(), await all.nextJson()], alerts)
  t.strictSame(await urgent.nextJson(), alerts[1])
  t.strictSame(logs, [])
})

async function startQuiz (t: Teardown) {
  const saved: string[] = []
  const { url, logs } = await startBlock(t, 'handlers', '/quiz', {
    saveAnswer: async (answer: string) => { saved.push(answer) },
    // The frozen clock does not replace `Date`.
    Date: { now: () => performance.now() }
  })
  return { client: await connect(t, url('/quiz')), saved, logs }
}

/** Starts a server with the routes of the first block of a guide that contains `marker`. */
function startBlock (t: Teardown, guide: string, marker: string, scope = {}): Promise<TestServer> {
  const block = findCodeBlock(`docs/guides/${guide}.md`, marker)
  const { code } = transformSync(block.replace(/^import .*/gm, ''), { loader: 'ts' })
  // The frozen clock could pass a heartbeat's deadline before the pong arrives.
  const websock = { heartbeatIntervalMs: 0 }
  return startServer(t, (app) => {
    const values = { app, topic, typed, Type, ...scope }
    compileFunction(code, Object.keys(values))(...Object.values(values))
  }, { websock })
}
