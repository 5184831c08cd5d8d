// What the log says when closing discards messages that the server has received.
import t, { type Test } from 'tap'
import { createProcedure } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { closeFrame, frame, text } from '../../helpers/raw.ts'
import { askForReceipts } from '../../helpers/receipt-token.ts'
import { startServer, startUntyped } from '../../helpers/server.ts'
import { pass, PATIENT, pause, receipt, Recorder, TOKEN } from '../../helpers/shutdown.ts'
import { gate, until } from '../../helpers/until.ts'

const DROP = { ...PATIENT, shutdownMessages: 'drop' } as const

void t.test('a shutdown counts what was queued, arrived later or crossed its close', async (t) => {
  const route = await new Recorder().start(t, DROP)
  await route.send('slow', 'queued', 'queued')
  const drained = Promise.all([route.drain(), route.drain()])
  await route.send('later')
  route.release()
  await route.untilCloseFrame()
  await route.send('crossing', '\x80')
  await route.sendClose()
  await drained

  t.strictSame(route.events, ['slow', 'terminate shutdown'])
  t.equal((await route.closingEntry())['messagesUnhandled'], 4)
  t.equal(route.warnings.length, 1, 'two drains log one warning')
  t.hasStrict(route.warnings[0], { messagesUnhandled: 4, routes: ['/'] })
  t.match(route.warnings[0]?.msg, /shutdownMessages: 'finish'/)
})

void t.test('a shutdown that drops nothing logs neither a count nor a warning', async (t) => {
  const route = await new Recorder().start(t, PATIENT)
  await route.send('a')
  const drained = route.drain()
  await route.untilCloseFrame()
  await route.sendClose()
  await drained
  t.notOk('messagesUnhandled' in await route.closingEntry())
  t.strictSame(route.warnings, [])
})

const CLOSES: Record<string, (route: Recorder) => unknown> = {
  'ws.close': ({ ws }) => ws.close(),
  'a kick': ({ server, ws }) => server.app.websock.ref(ws.id).close(4000)
}

for (const [name, close] of Object.entries(CLOSES)) {
  void t.test(`${name} counts the queued messages, but not the infos`, async (t) => {
    const route = await new Recorder().start(t, PATIENT, { handleInfo () {} })
    await route.send('slow', 'a', 'b')
    route.ws.post('info')
    close(route)
    await route.untilCloseFrame()
    const drained = route.drain()
    route.release()
    route.client.socket.end()
    await drained
    t.equal((await route.closingEntry())['messagesUnhandled'], 2)
    t.strictSame(route.warnings, [], 'a later shutdown is not blamed')
  })
}

/** After a code that makes the client reconnect, it resends the messages, so none is lost. */
const CLOSES_WITH_RECEIPTS: Record<string, [(route: Recorder) => unknown, number | undefined]> = {
  'ws.close': [({ ws }) => ws.close(), 3],
  'a kick': [({ server, ws }) => server.app.websock.ref(ws.id).close(4000), 3],
  'a close with 1013': [({ ws }) => ws.close(1013), undefined],
  'a failure': [({ ws }) => ws.send(5), undefined]
}

for (const [name, [close, counted]] of Object.entries(CLOSES_WITH_RECEIPTS)) {
  void t.test(`with receipts, ${name} counts ${counted ?? 'no'} messages`, async (t) => {
    const route = await new Recorder().start(t, PATIENT, {}, `/?${askForReceipts(t, TOKEN)}`)
    await route.send('slow', 'a', 'b')
    close(route)
    await route.untilCloseFrame()
    await route.send('crossing')
    route.release()
    await route.sendClose()
    t.equal((await route.closingEntry())['messagesUnhandled'], counted)
    t.equal(route.wire.at(-2), receipt(TOKEN, { done: 0, begun: 1 }))
    t.strictSame(route.events.slice(0, -1), ['slow'])
  })
}

for (const [outcome, options, counted] of [
  ['hands back what a hung callback has blocked', {}, undefined],
  ['counts what it cannot hand back to a dead client', { heartbeatTimeoutMs: 500 }, 2]
] as const) {
  test(`a shutdown ${outcome}`, async (t, clock) => {
    const limits = { ...PATIENT, heartbeatIntervalMs: 500, heartbeatTimeoutMs: 60_000, ...options }
    const route = await new Recorder().start(t, limits, {}, `/?${askForReceipts(t, TOKEN)}`)
    await route.send('slow', 'a')
    const drained = route.server.app.websock.drain({ timeoutMs: 3000 })
    await route.send('b')
    await pass(clock, 3000)
    route.release()
    await clock.runUntilSettled(drained)
    t.equal((await route.closingEntry())['messagesUnhandled'], counted)
    await until(() => route.client.socket.closed)
    t.equal(route.wire.includes(receipt(TOKEN, { done: 0, begun: 1 })), counted === undefined)
  })
}

void t.test('counts a message whose guard was running when the server closed', async (t) => {
  const checked = gate()
  const route = await new Recorder().start(t, PATIENT, { guard: () => checked.opened })
  await route.send('a', 'b')
  route.ws.close()
  checked.open()
  await route.sendClose()
  t.equal((await route.closingEntry())['messagesUnhandled'], 2)
  t.strictSame(route.events, ['terminate normal'])
})

test('counts the message that finds closeAt overdue', async (t) => {
  const route = await new Recorder().start(t, {})
  await route.send('slow', 'in time')
  route.ws.closeAt(Date.now() + 60_000)
  t.intercept(Date, 'now', { value: () => Number.MAX_SAFE_INTEGER })
  await route.send('late', 'later')
  route.release()
  await route.untilCloseFrame()
  await route.sendClose()
  t.equal((await route.closingEntry())['messagesUnhandled'], 2)
})

void t.test('counts calls, but not the control messages of procedures', async (t) => {
  const saved = gate()
  const save = createProcedure().mutation({ handler: () => saved.opened })
  const { app, logs, url } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { procedures: { save } } })
  }, { websock: DROP })
  const client = await connect(t, url('/'))
  client.send({ $call: 'save', ref: '1' })
  client.send({ $call: 'save', ref: '2', input: 'a text with $ack and $leave' })
  client.send({ $leave: '7' })
  await until(() => app.websock.stats().routes['/']?.messagesReceived === 3)
  const drained = app.websock.drain()
  saved.open()
  await drained
  t.strictSame(logs.map((entry) => entry['messagesUnhandled']), [1])
})

void t.test('does not count an answer to ws.ask that crosses the close frame', async (t) => {
  const { app, logs, url } = await startUntyped(t, {
    schema: { websocket: { send: { type: 'object' }, receive: { type: 'object' } } },
    websocketHandler: {
      handleIn (_message, _state, ws) {
        ws.run(() => ws.ask({}))
        setImmediate(() => ws.close())
      }
    }
  }, { level: 'info', websock: PATIENT })
  const client = await connect(t, url('/'))
  client.socket.once('message', (question) => client.send(String(question)))
  client.send({})
  await client.closed
  await app.close()
  t.equal(client.received.length, 1)
  t.strictSame(logs.filter((entry) => 'messagesUnhandled' in entry), [])
})

test('a backlog that outlasts its time is not blamed on a callback', async (t, clock) => {
  const route = await new Recorder().start(t, {}, { handleIn: () => pause(900) })
  await route.send(...'abcdefghij')
  await route.sendClose()
  route.ws.ref.close()
  await pass(clock, 5000)
  const entry = await route.closingEntry()

  t.strictSame(route.events, [...'abcde', 'terminate remote'])
  t.equal(entry['messagesUnhandled'], 4)
  t.equal(route.warnings.length, 1)
  t.match(route.warnings[0], { level: 40, messagesUnhandled: 4, msg: /their time has run out/ })
})

test('a callback that hangs is still blamed, and its backlog is counted', async (t, clock) => {
  const route = await new Recorder().start(t, {}, { handleIn: () => pause(900) })
  await route.send('a', 'slow', 'b')
  await route.sendClose()
  await pass(clock, 60_000)
  await route.closingEntry()
  t.strictSame(
    route.warnings.map((entry) => entry.err?.code ?? entry['messagesUnhandled']),
    [1, 'FST_WEBSOCK_CALLBACK_TIMEOUT']
  )
})

for (const [count, expected] of [[2, 'FST_WEBSOCK_CALLBACK_TIMEOUT'], [9, undefined]] as const) {
  test(`the last of ${count} messages is blamed only without a backlog`, async (t, clock) => {
    const route = await new Recorder().start(t, {}, {
      guard () {},
      handleIn: ({ data }) => pause(count === 2 && data === 'z' ? 6000 : 600)
    })
    await route.send(...'a'.repeat(count - 1), 'z')
    await route.sendClose()
    route.ws.ref.close()
    await pass(clock, 5000)
    await route.closingEntry()
    t.strictSame(route.warnings.map(({ err }) => err?.code), [expected])
  })
}

for (const [shutdownMessages, queued, expected] of [
  ['drop', ['a'], false], ['drop', [], true], ['finish', ['a'], true]
] as const) {
  const what = `${queued.length} queued messages and '${shutdownMessages}'`
  void t.test(`replace() resolves with ${expected} after a shutdown with ${what}`, async (t) => {
    const route = await new Recorder().start(t, { ...PATIENT, shutdownMessages })
    await route.send('slow', ...queued)
    const drained = route.drain()
    route.release()
    await route.untilCloseFrame()
    await route.sendClose()
    await drained
    t.equal(await route.server.app.websock.ref(route.ws.id).replace(), expected)
  })
}

test('replace() resolves with false if drain.timeoutMs has dropped messages', async (t, clock) => {
  const route = await new Recorder().start(t, PATIENT)
  await route.send('slow', 'a')
  const drained = route.server.app.websock.drain({ timeoutMs: 1000 })
  await pass(clock, 1000)
  route.release()
  await drained
  t.equal(await route.server.app.websock.ref(route.ws.id).replace(), false)
  t.hasStrict(route.warnings.at(-1), { messagesUnhandled: 1 })
})

// A shutdown whose time limit expires in the middle of a frame.

const PHOTO = text('x'.repeat(1000))

/**
 * Sends `before` during a shutdown, and `after` once its time limit has expired. Returns the
 * `messagesUnhandled` of each warning.
 */
async function cutOff (
  t: Test, clock: FrozenClock, before: Buffer, after: Buffer = Buffer.alloc(0)
): Promise<unknown[]> {
  const route = await new Recorder().start(t, { closeTimeoutMs: 60_000 })
  const { socket } = route.client
  const send = async (bytes: Buffer): Promise<void> => {
    const total = (route.stats?.bytesReceived ?? 0) + bytes.length
    socket.write(bytes)
    await until(() => route.stats?.bytesReceived === total)
  }
  const drained = route.drain()
  await route.untilCloseFrame()
  await send(before)
  await pass(clock, 5000)
  await until(() => route.events.length > 0)
  t.strictSame(route.events, ['terminate shutdown'])
  await send(after)
  socket.end()
  await route.closingEntry()
  await clock.runUntilSettled(drained)
  for (const { msg } of route.warnings) t.match(msg, /^a shutdown has dropped .*terminateTimeoutMs/)
  return route.warnings.map(({ messagesUnhandled }) => messagesUnhandled)
}

for (const [name, bytes] of Object.entries({
  'the first byte of a message': PHOTO.subarray(0, 1),
  'half of a message': PHOTO.subarray(0, 500),
  'the first fragment of a message': frame(2, 'part', { fin: false })
})) {
  test(`warns about ${name}`, async (t, clock) => {
    t.strictSame(await cutOff(t, clock, bytes), [1])
  })
}

test('counts a message once if its rest arrives after the time limit', async (t, clock) => {
  const rest = Buffer.concat([PHOTO.subarray(500), text('a'), text('b')])
  t.strictSame(await cutOff(t, clock, PHOTO.subarray(0, 500), rest), [3])
})

for (const [name, bytes] of Object.entries({
  ping: frame(9, 'ping'), pong: frame(10, 'pong'), close: closeFrame(1000)
})) {
  test(`does not warn about a part of a ${name} frame`, async (t, clock) => {
    t.strictSame(await cutOff(t, clock, bytes.subarray(0, -1)), [])
  })
}
