// A shutdown with default options, within its time limits.
import t from 'tap'
import { Type } from 'typebox'
import { connect as connectInMemory } from '../../../src/testing/index.ts'
import { connect } from '../../helpers/client.ts'
import { askForReceipts } from '../../helpers/receipt-token.ts'
import { startServer } from '../../helpers/server.ts'
import { ON_OPEN_TOKEN, PATIENT, receipt, Recorder, TOKEN } from '../../helpers/shutdown.ts'
import { gate, turns, until } from '../../helpers/until.ts'

void t.test('handles queued messages and those that cross the close frame', async (t) => {
  const aborted: boolean[] = []
  const route = await new Recorder().start(t, PATIENT, {
    handleIn (_message, _state, ws) { aborted.push(ws.signal.aborted) },
    handleDrain: (_info, _state, ws) => ws.push('restarting')
  })
  await route.send('slow', 'queued')
  const drained = route.drain()
  await turns()
  route.release()
  await route.untilCloseFrame()
  await route.send('crossing')
  await route.sendClose()
  t.equal(await drained, 0)

  t.strictSame(route.events, ['slow', 'queued', 'crossing', 'terminate shutdown'])
  t.strictSame(route.wire, ['text got slow', 'text restarting', 'text got queued', 'close 1012'])
  t.strictSame(aborted, [false, false, false])
  t.strictSame(route.warnings, [])
  t.hasStrict(await route.closingEntry(), { type: 'shutdown', code: 1012 })
})

void t.test('closes TCP only after the last message, so that nobody overtakes it', async (t) => {
  const route = await new Recorder().start(t, PATIENT)
  const drained = route.drain()
  await route.untilCloseFrame()
  await route.send('slow')
  await route.sendClose()
  await turns()
  t.equal(route.client.socket.readableEnded, false)
  route.release()
  await Promise.all([drained, route.client.ended])
  t.strictSame(route.events, ['slow', 'terminate shutdown'])
})

void t.test('reads a backlog that is larger than the mailbox and maxMessageBytes', async (t) => {
  const limits = { maxMailboxLength: 4, maxMessageBytes: 2000 }
  const route = await new Recorder().start(t, { ...PATIENT, ...limits })
  const messages = Array.from({ length: 300 }, (_, n) => String(n).padEnd(1000))
  const drained = route.drain()
  await route.untilCloseFrame()
  await route.send('slow', ...messages)
  route.client.socket.end()
  route.release()
  await drained
  t.strictSame(route.events, ['slow', ...messages, 'terminate shutdown'])
})

void t.test('an info that stops the connection drops and counts what follows it', async (t) => {
  const route = await new Recorder().start(t, PATIENT, { handleInfo: (_i, _s, ws) => ws.stop() })
  await route.send('slow', 'allowed')
  const drained = route.drain()
  route.ws.post('ban')
  await turns()
  await route.send('banned')
  route.release()
  await route.untilCloseFrame()
  await route.sendClose()
  await drained
  t.strictSame(route.events, ['slow', 'allowed', 'terminate normal'])
  t.notMatch(route.warnings[0]?.msg, 'shutdownMessages', 'the route has that option already')
  t.hasStrict(route.warnings, [{ messagesUnhandled: 1 }])
})

void t.test('counts a message whose ws.ask fails because it crossed the close', async (t) => {
  const route = await new Recorder().start(t, PATIENT, {
    async handleIn (_message, _state, ws) { await ws.ask({} as never) }
  })
  const drained = route.drain()
  await route.untilCloseFrame()
  await route.send('a')
  await route.sendClose()
  await drained
  t.strictSame(route.events, ['terminate shutdown'])
  t.hasStrict(route.warnings, [{ messagesUnhandled: 1 }])
})

void t.test('replace() sends its close frame, and waits for messages in transit', async (t) => {
  const route = await new Recorder().start(t, PATIENT)
  await route.send('slow')
  const drained = route.drain()
  const replaced = route.server.app.websock.ref(route.ws.id).replace()
  await route.untilCloseFrame()
  await route.send('in transit')
  await route.sendClose()
  route.release()
  t.equal(await replaced, true)
  t.strictSame(route.events, ['slow', 'in transit', 'terminate remote'])
  t.strictSame(route.wire, ['close 1008 replaced'])
  await drained
})

for (const [kind, token, handled] of [
  ['a client that resends', TOKEN, ['slow', 'queued']],
  ['a client with onOpen', ON_OPEN_TOKEN, ['slow', 'queued', 'in transit']]
] as const) {
  void t.test(`${kind} gets its replies, and a receipt for the rest`, async (t) => {
    const route = await new Recorder().start(t, PATIENT, {}, `/?a=1&${askForReceipts(t, token)}`)
    await route.send('slow', 'queued')
    const drained = route.drain()
    await turns()
    await route.send('in transit')
    route.release()
    await route.confirmPause(token)
    await route.untilCloseFrame()
    await route.send('crossing')
    await route.sendClose()
    await drained
    t.strictSame(route.wire, [
      receipt(token, { done: 0 }),
      ...handled.map((message) => `text got ${message}`),
      receipt(token, { done: handled.length, pause: true }),
      receipt(token, { done: handled.length, begun: handled.length }),
      'close 1012'
    ])
    t.strictSame(route.events, [...handled, 'terminate shutdown'])
    t.strictSame(route.warnings, [])
  })
}

void t.test('handles what it has set aside if the client leaves first', async (t) => {
  const working = gate()
  const route = await new Recorder().start(t, PATIENT, {}, `/?${askForReceipts(t, TOKEN)}`)
  route.ws.run(() => working.opened)
  const drained = route.drain()
  await turns()
  await route.send('set aside')
  t.strictSame(route.events, [])
  await route.sendClose()
  working.open()
  await drained
  t.strictSame(route.events, ['set aside', 'terminate remote'])
})

void t.test('the rate limit exempts only two requests for a receipt in a row', async (t) => {
  const options = { ...PATIENT, rateLimit: { messages: 2, intervalMs: 3_600_000 } }
  for (const [tokens, events] of [
    [[TOKEN, TOKEN], ['slow', 'a', 'terminate shutdown']],
    [[TOKEN, TOKEN, TOKEN], ['slow', 'terminate error']]
  ] as Array<[string[], string[]]>) {
    const route = await new Recorder().start(t, options, {}, `/?${askForReceipts(t, TOKEN)}`)
    await route.send('slow', 'a')
    const drained = route.drain()
    await route.send(...tokens)
    route.release()
    if (events.includes('a')) await route.confirmPause(TOKEN)
    await route.untilCloseFrame()
    route.client.socket.end()
    await drained
    t.strictSame(route.events, events)
  }
})

void t.test('a compressed request and the close frame pass an empty bucket', async (t) => {
  const rateLimit = { messages: 1, intervalMs: 3_600_000 }
  const route = await new Recorder().start(t, { ...PATIENT, rateLimit, compress: true })
  route.client.socket.destroy()
  await route.closingEntry()
  const client = await connect(t, route.server.url(`/?${askForReceipts(t, TOKEN)}`), {
    perMessageDeflate: { threshold: 0 }
  })
  await client.next()
  await client.ask('a')
  t.equal(await client.ask(TOKEN), `${TOKEN}{"done":1,"read":2}`)
  const drained = route.drain()
  t.equal(await client.next(), `${TOKEN}{"done":1,"pause":true}`)
  client.send(`${TOKEN}.`)
  await drained
  t.strictSame(route.events.slice(1), ['a', 'terminate shutdown'])
})

for (const [why, options] of Object.entries({
  'the route drops messages': { ...PATIENT, shutdownMessages: 'drop' } as const,
  'the token exceeds maxMessageBytes': { ...PATIENT, maxMessageBytes: TOKEN.length - 1 }
})) {
  void t.test(`sends receipts even if ${why}`, async (t) => {
    const route = await new Recorder().start(t, options, {}, `/?${askForReceipts(t, TOKEN)}`)
    await route.send('a')
    await route.send(TOKEN)
    const drained = route.drain()
    const pauses = !('shutdownMessages' in options)
    if (pauses) await route.confirmPause(TOKEN)
    await route.untilCloseFrame()
    await route.sendClose()
    await drained
    t.strictSame(route.wire, [
      receipt(TOKEN, { done: 0 }),
      'text got a',
      receipt(TOKEN, { done: 1, read: 2 }),
      ...pauses ? [receipt(TOKEN, { done: 1, pause: true })] : [],
      receipt(TOKEN, { done: 1, begun: 1 }),
      'close 1012'
    ])
  })
}

for (const shutdownMessages of ['finish', 'drop'] as const) {
  void t.test(`the token passes a strict query schema (${shutdownMessages})`, async (t) => {
    const querystring = Type.Object({ name: Type.String() }, { additionalProperties: false })
    const { url, logs } = await startServer(t, (app) => {
      app.get('/', {
        schema: { querystring },
        websocketOptions: { shutdownMessages },
        websocketHandler: { init: ({ query }, ws) => ws.push(JSON.stringify(query)) }
      })
    }, { fastify: { ajv: { customOptions: { removeAdditional: false } } } })

    const client = await connect(t, url(`/?name=ann&${askForReceipts(t, TOKEN)}`))
    t.equal(await client.next(), `${TOKEN}{"done":0}`)
    t.strictSame(await client.nextJson(), { name: 'ann' })
    client.close()
    t.strictSame(logs, [])
  })
}

void t.test('the connections of tests close without waiting for a time limit', async (t) => {
  const route = await new Recorder().start(t, PATIENT)
  const { app } = route.server
  route.client.socket.destroy()
  await route.closingEntry()
  const connection = await connectInMemory(app, '/')
  const injected = await app.injectWS('/')
  t.equal(await app.websock.drain(), 0)
  t.equal((await connection.closed).code, 1012)
  await until(() => injected.readyState === injected.CLOSED)
})
