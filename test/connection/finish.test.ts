// A shutdown with `shutdownMessages: 'finish'`, within its time limits.
import t from 'tap'
import { Type } from 'typebox'
import { connect as connectInMemory } from '../../src/testing/index.ts'
import { connect, refused } from '../helpers/client.ts'
import { startServer } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'
import { PATIENT, Recorder, TOKEN } from './shutdown-helpers.ts'

const FINISH = { ...PATIENT, shutdownMessages: 'finish' } as const

void t.test('handles queued messages and those that cross the close frame', async (t) => {
  const aborted: boolean[] = []
  const route = await new Recorder().start(t, FINISH, {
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
  const route = await new Recorder().start(t, FINISH)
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
  const route = await new Recorder().start(t, { ...FINISH, ...limits })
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
  const route = await new Recorder().start(t, FINISH, { handleInfo: (_i, _s, ws) => ws.stop() })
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
  const route = await new Recorder().start(t, FINISH, {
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
  const route = await new Recorder().start(t, FINISH)
  await route.send('slow')
  const drained = route.drain()
  const replaced = route.server.app.websock.ref(route.ws.id).replace()
  await route.untilCloseFrame()
  await route.send('in transit')
  await route.sendClose()
  route.release()
  t.equal(await replaced, true)
  t.strictSame(route.events, ['slow', 'in transit', 'terminate shutdown'])
  t.strictSame(route.wire, ['close 1008 replaced'])
  await drained
})

void t.test('the close frame follows the confirmation of a handover', async (t) => {
  const route = await new Recorder().start(t, FINISH, {}, `/?a=1&${TOKEN}`)
  await route.send(TOKEN)
  const drained = route.drain()
  await route.send('in transit')
  await route.send(TOKEN)
  await route.untilCloseFrame()
  await route.send(TOKEN, 'before leaving')
  await route.sendClose()
  await drained
  t.strictSame(route.wire, [`text ${TOKEN}`, 'text got in transit', 'close 1012'])
  t.strictSame(route.events, ['in transit', 'before leaving', 'terminate shutdown'])
})

void t.test('only the confirmation is exempt from the rate limit', async (t) => {
  const options = { ...FINISH, rateLimit: { messages: 2, intervalMs: 3_600_000 } }
  for (const [tokens, events] of [
    [[TOKEN], ['slow', 'a', 'terminate shutdown']],
    [[TOKEN, TOKEN], ['slow', 'terminate error']]
  ] as const) {
    const route = await new Recorder().start(t, options, {}, `/?${TOKEN}`)
    await route.send('slow', 'a')
    const drained = route.drain()
    await route.send(...tokens)
    route.release()
    await route.untilCloseFrame()
    route.client.socket.end()
    await drained
    t.strictSame(route.events, events)
  }
})

void t.test('a compressed confirmation and the close frame pass an empty bucket', async (t) => {
  const rateLimit = { messages: 1, intervalMs: 3_600_000 }
  const route = await new Recorder().start(t, { ...FINISH, rateLimit, compress: true })
  route.client.socket.destroy()
  await route.closingEntry()
  const client = await connect(t, route.server.url(`/?${TOKEN}`), {
    perMessageDeflate: { threshold: 0 }
  })
  await client.ask('a')
  const drained = route.drain()
  client.send(await client.next())
  await drained
  t.strictSame(route.events.slice(1), ['a', 'terminate shutdown'])
})

for (const [why, options] of Object.entries({
  'the route drops messages': { ...FINISH, shutdownMessages: 'drop' } as const,
  'the token exceeds maxMessageBytes': { ...FINISH, maxMessageBytes: TOKEN.length - 1 }
})) {
  void t.test(`sends no token if ${why}`, async (t) => {
    const route = await new Recorder().start(t, options, {}, `/?${TOKEN}`)
    const drained = route.drain()
    await route.untilCloseFrame()
    await route.sendClose()
    await drained
    t.strictSame(route.wire, ['close 1012'])
  })
}

void t.test('a strict query schema passes with finish, and is explained without', async (t) => {
  const querystring = Type.Object({ name: Type.String() }, { additionalProperties: false })
  const { url, logs } = await startServer(t, (app) => {
    for (const shutdownMessages of ['finish', 'drop'] as const) {
      app.get(`/${shutdownMessages}`, {
        schema: { querystring },
        websocketOptions: { shutdownMessages },
        websocketHandler: { init: ({ query }, ws) => ws.push(JSON.stringify(query)) }
      })
    }
  }, { fastify: { ajv: { customOptions: { removeAdditional: false } } } })

  const client = await connect(t, url(`/finish?name=ann&${TOKEN}`))
  t.strictSame(await client.nextJson(), { name: 'ann' })
  t.strictSame(logs, [])

  for (let attempt = 0; attempt < 2; attempt++) {
    t.equal((await refused(url(`/drop?name=ann&${TOKEN}`))).status, 400)
  }
  t.equal(logs.length, 1)
  t.match(logs[0], { route: '/drop', msg: /`handover: true`.*shutdownMessages: 'finish'.*400/ })
  t.notMatch(JSON.stringify(logs), TOKEN)
})

void t.test('the connections of tests close without waiting for a time limit', async (t) => {
  const route = await new Recorder().start(t, FINISH)
  const { app } = route.server
  route.client.socket.destroy()
  await route.closingEntry()
  const connection = await connectInMemory(app, '/')
  const injected = await app.injectWS('/')
  t.equal(await app.websock.drain(), 0)
  t.equal((await connection.closed).code, 1012)
  await until(() => injected.readyState === injected.CLOSED)
})
