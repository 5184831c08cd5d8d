// The time limits of a shutdown with default options, on a frozen clock.
import { Type } from 'typebox'
import { createProcedure } from '../../../src/index.ts'
import { connect, connectAndSend } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { askForReceipts } from '../../helpers/receipt-token.ts'
import { startServer, startUntyped } from '../../helpers/server.ts'
import { ON_OPEN_TOKEN, pass, pause, receipt, Recorder, TOKEN } from '../../helpers/shutdown.ts'
import { gate, turns, until } from '../../helpers/until.ts'

test('a busy client gets the close frame after half of the time', async (t, clock) => {
  const route = await new Recorder().start(t, {}, { handleIn: () => pause(1000) })
  await route.send(...'abcd')
  void route.drain()
  await pass(clock, 3000)
  await route.untilCloseFrame()
  await route.sendClose()
  await pass(clock, 1000)
  await route.closingEntry()
  t.strictSame(route.wire, ['text got a', 'text got b', 'text got c', 'close 1012'])
  t.strictSame(route.events, [...'abcd', 'terminate shutdown'])
})

test('a client that resends gets its queue back after half of the time', async (t, clock) => {
  const path = `/?${askForReceipts(t, TOKEN)}`
  const route = await new Recorder().start(t, {}, { handleIn: () => pause(1000) }, path)
  await route.send(...'abcd')
  void route.drain()
  await pass(clock, 4000)
  await route.untilCloseFrame()
  t.strictSame(route.wire.slice(1), [
    'text got a', 'text got b', 'text got c', receipt(TOKEN, { done: 3, begun: 3 }), 'close 1012'
  ])
  t.strictSame(route.events, [...'abc', 'terminate shutdown'])
})

test('a client with onOpen gets all its replies', async (t, clock) => {
  const handler = { handleIn: () => pause(1000) }
  const route = await new Recorder().start(t, {}, handler, `/?${askForReceipts(t, ON_OPEN_TOKEN)}`)
  await route.send(...'abcd')
  void route.drain()
  await pass(clock, 4000)
  await route.confirmPause()
  await route.untilCloseFrame()
  t.strictSame(route.wire.slice(1), [
    'text got a',
    'text got b',
    receipt(ON_OPEN_TOKEN, { done: 2, pause: true }),
    'text got c',
    'text got d',
    receipt(ON_OPEN_TOKEN, { done: 4, begun: 4 }),
    'close 1012'
  ])
  t.strictSame(route.events, [...'abcd', 'terminate shutdown'])
})

test('counts what is left at the time limit, also if it was not read', async (t, clock) => {
  const route = await new Recorder().start(t, { maxMailboxLength: 2, terminateTimeoutMs: 500 })
  await route.send('slow', ...'abc')
  const drained = route.drain()
  await pass(clock, 600)
  await route.untilCloseFrame()
  route.write(...'klm')
  route.client.socket.end()
  await pass(clock, 5500)
  t.equal((await route.closingEntry())['messagesUnhandled'], 6)
  await clock.runUntilSettled(drained)
  t.hasStrict(route.warnings.at(-1), { level: 40, messagesUnhandled: 6 })
})

for (const [limit, options] of Object.entries({
  closeTimeoutMs: { closeTimeoutMs: 500, maxMailboxLength: 1 },
  'the heartbeat': { heartbeatIntervalMs: 500, heartbeatTimeoutMs: 500 }
})) {
  test(`${limit} does not end a backlog behind the close frame`, async (t, clock) => {
    const route = await new Recorder().start(t, options)
    void route.drain()
    await route.untilCloseFrame()
    await route.send('slow', 'a')
    route.write('b')
    await pass(clock, 3000)
    t.equal(route.client.socket.closed, false)
    route.release()
    route.client.socket.end()
    await route.closingEntry()
    t.strictSame(route.events, ['slow', 'a', 'b', 'terminate shutdown'])
  })
}

test('a silent client costs 5 s, and no callback is blamed', async (t, clock) => {
  const route = await new Recorder().start(t, {})
  void route.drain()
  await pass(clock, 4900)
  t.strictSame(route.events, [])
  await pass(clock, 100)
  await route.closingEntry()
  t.strictSame(route.events, ['terminate shutdown'])
  t.strictSame(route.warnings, [])
})

test('a silent client with receipts has half of the time to pause', async (t, clock) => {
  const route = await new Recorder().start(t, {}, {}, `/?${askForReceipts(t, TOKEN)}`)
  void route.drain()
  await pass(clock, 2400)
  t.strictSame(route.events, [])
  await pass(clock, 100)
  t.strictSame(route.events, ['terminate shutdown'])
  await pass(clock, 5000)
  await route.closingEntry()
  t.strictSame(route.warnings, [])
})

test('counts the messages of a connection that stays paused', async (t, clock) => {
  const route = await new Recorder().start(t, {})
  route.ws.pause()
  void route.drain()
  await route.untilCloseFrame()
  route.write('a', 'b')
  await pass(clock, 5000)
  route.client.socket.end()
  t.equal((await route.closingEntry())['messagesUnhandled'], 2)
})

test('a client that does not read has its queued messages handled', async (t, clock) => {
  const large = 'x'.repeat(16_000_000)
  const route = await new Recorder().start(t, {}, {
    handleIn: ({ data }, _state, ws) => data === 'slow' ? ws.push([large, large]) : undefined
  })
  route.client.socket.pause()
  await route.send('slow', 'a')
  void route.drain()
  await pass(clock, 3000)
  route.release()
  await until(() => route.events.length === 2)
  t.strictSame(route.events, ['slow', 'a'])
})

test('a task of init does not abort ws.signal while messages can come', async (t, clock) => {
  const aborted: boolean[] = []
  const route = await new Recorder().start(t, {}, {
    init (_args, ws) {
      ws.run(() => new Promise((resolve) => { ws.signal.addEventListener('abort', resolve) }))
    },
    handleIn (_message, _state, ws) { aborted.push(ws.signal.aborted) }
  })
  void route.drain()
  await pass(clock, 2500)
  await route.untilCloseFrame()
  await route.send('a')
  await route.sendClose()
  await pass(clock, 1000)
  await route.closingEntry()
  t.strictSame(aborted, [false])
  t.strictSame(route.warnings, [])
})

test('a message after a slow one can still run a task and ask the client', async (t, clock) => {
  const seen: unknown[] = []
  const { app, url } = await startUntyped(t, {
    schema: {
      websocket: { receive: Type.Object({ isSlow: Type.Boolean() }), send: Type.Object({}) }
    },
    websocketHandler: {
      async handleIn ({ isSlow }, _state, ws) {
        if (isSlow) return await pause(1500)
        ws.run((signal: AbortSignal) => { seen.push(signal.aborted) })
        seen.push((await ws.ask({})).isConfirmed)
      }
    }
  })
  const client = await connectAndSend(t, url('/'), { isSlow: true }, { isSlow: false })
  await until(() => app.websock.stats().routes['/']?.messagesReceived === 2)
  void app.websock.drain()
  await pass(clock, 1500)
  client.send({ ...await client.nextJson<object>(), isSlow: false, isConfirmed: true })
  await client.closed
  t.strictSame(seen, [false, true])
})

test('infos that never end stop after half of the time', async (t, clock) => {
  const route = await new Recorder().start(t, {}, {
    handleInfo (info, _state, ws) { ws.post(info) }
  })
  route.ws.post('again')
  void route.drain()
  await pass(clock, 2500)
  await route.untilCloseFrame()
  await route.sendClose()
  await route.closingEntry()
  t.strictSame(route.events, ['terminate shutdown'])
  t.strictSame(route.warnings, [])
})

test('the close frame waits for a query that preceded the shutdown', async (t, clock) => {
  const [early, late] = [gate(), gate()]
  const procedures = {
    early: createProcedure().query({ handler: () => early.opened.then(() => 'early') }),
    late: createProcedure().query({ handler: () => late.opened })
  }
  const { app, url } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { procedures } })
  })
  const received = () => app.websock.stats().routes['/']?.messagesReceived
  const client = await connect(t, url('/'))
  client.send({ $call: 'early', ref: '1' })
  await until(() => received() === 1)
  void app.websock.drain()
  client.send({ $call: 'late', ref: '2' })
  await until(() => received() === 2)
  await pass(clock, 3000)
  early.open()
  await until(() => client.socket.readyState !== client.socket.OPEN)
  late.open()
  await turns()
  t.strictSame(client.received, ['{"$reply":"1","result":"early"}'])
})

test('a task that asks behind the close frame does not cost the other messages', async (t) => {
  const route = await new Recorder().start(t, {}, {
    handleIn ({ data }, _state, ws) { if (data === 'asks') ws.run(() => ws.ask({} as never)) }
  })
  void route.drain()
  await route.untilCloseFrame()
  await route.send('asks', 'slow', 'a')
  await until(() => route.warnings.length > 0)
  route.release()
  await route.sendClose()
  await route.closingEntry()
  t.strictSame(route.events, ['asks', 'slow', 'a', 'terminate shutdown'])
  t.match(route.warnings, [{ msg: /interrupted a task/ }])
})

test('a task of an info gets its second, and one in the last second warns', async (t, clock) => {
  const aborted: boolean[] = []
  const route = await new Recorder().start(t, {}, {
    async handleInfo (_info, _state, ws) {
      await pause(1500)
      ws.run(async (signal) => {
        await Promise.resolve()
        aborted.push(signal.aborted)
      })
    }
  })
  for (let count = 0; count < 3; count++) route.ws.post('work')
  await turns()
  void route.drain()
  await pass(clock, 3000)
  t.strictSame([aborted, route.warnings], [[false, false], []])
  await pass(clock, 1500)
  t.strictSame(aborted, [false, false, true])
  t.match(route.warnings, [{ msg: /interrupted a task/ }])
})

test('endless infos do not keep out the final receipt', async (t, clock) => {
  const route = await new Recorder().start(t, {}, {
    handleInfo (info, _state, ws) { ws.post(info) }
  }, `/?${askForReceipts(t, TOKEN)}`)
  route.ws.post('again')
  void route.drain()
  await turns()
  await route.send('set aside')
  await pass(clock, 2500)
  await route.untilCloseFrame()
  t.strictSame(route.wire.slice(1), [receipt(TOKEN, { done: 0, begun: 0 }), 'close 1012'])
  t.strictSame(route.events, ['terminate shutdown'])
})

test('with onOpen, it handles what is unread behind a full mailbox', async (t, clock) => {
  const path = `/?${askForReceipts(t, ON_OPEN_TOKEN)}`
  const route = await new Recorder().start(t, { maxMailboxLength: 1 }, {}, path)
  await route.send('slow', 'a')
  void route.drain()
  route.write('b')
  await pass(clock, 3000)
  await route.confirmPause()
  route.release()
  await route.untilCloseFrame()
  t.strictSame(route.events, ['slow', 'a', 'b', 'terminate shutdown'])
  t.equal(route.wire.at(-2), receipt(ON_OPEN_TOKEN, { done: 3, begun: 3 }))
})

test('warns when drain.timeoutMs destroys a socket with unread bytes', async (t, clock) => {
  const route = await new Recorder().start(t, {})
  route.ws.pause()
  const drained = route.server.app.websock.drain({ timeoutMs: 1000 })
  await pass(clock, 1000)
  await drained
  t.match(route.warnings, [{ msg: /timed out/, connections: 1, routes: ['/'] }])
})

for (const honoursSignal of [true, false]) {
  const kind = honoursSignal ? 'are aborted' : 'ignore their signal'
  test(`counts the concurrent mutations of a backlog that ${kind}`, async (t, clock) => {
    let started = 0
    let stored = 0
    const save = createProcedure().mutation({
      concurrent: true,
      async handler (_input, { signal }) {
        started++
        if (honoursSignal) signal.throwIfAborted()
        await pause(900)
        if (honoursSignal) signal.throwIfAborted()
        stored++
      }
    })
    const { app, logs, url } = await startServer(t, (app) => {
      app.get('/', { websocketHandler: { procedures: { save } } })
    }, { websock: { maxConcurrentCalls: 1 } })
    const calls = Array.from({ length: 10 }, (_, ref) => ({ $call: 'save', ref: String(ref) }))
    const client = await connectAndSend(t, url(`/?${askForReceipts(t, TOKEN)}`), ...calls)
    await until(() => app.websock.stats().routes['/']?.messagesReceived === 10)
    const drained = app.websock.drain({ timeoutMs: 5000 })
    await pass(clock, 5000)
    await client.closed
    const handled = honoursSignal ? stored : started
    await clock.runUntilSettled(drained)
    t.equal(handled, honoursSignal ? 4 : 6)
    t.hasStrict(logs.at(-1), { messagesUnhandled: 10 - handled })
    t.strictSame(logs.filter(({ level }) => level > 40), [], 'no call is blamed')
  })
}
