// What a shutdown with default options does with a backlog, a stop in `handleDrain` and an abort.
import { once } from 'node:events'
import t from 'tap'
import { createProcedure, defineWebsocketRoute } from '../../../src/index.ts'
import { drive } from '../../../src/testing/index.ts'
import { connect, connectAndSend } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { startServer } from '../../helpers/server.ts'
import { pass, PATIENT, pause, Recorder } from '../../helpers/shutdown.ts'
import { gate, turns, until } from '../../helpers/until.ts'

const numbers = (length: number) => Array.from({ length }, (_, index) => String(index))

for (const [count, handlingMs] of [[12, 1000], [3, 4000]] as const) {
  test(`handles ${count} queued messages of ${handlingMs} ms each`, async (t, clock) => {
    const route = await new Recorder().start(t, {}, { handleIn: () => pause(handlingMs) })
    await route.send(...numbers(count))
    void route.drain()
    await pass(clock, 5000)
    await route.untilCloseFrame()
    await route.sendClose()
    await pass(clock, 7000)
    await route.closingEntry()
    t.strictSame(route.events, [...numbers(count), 'terminate shutdown'])
    t.strictSame(route.warnings, [])
  })
}

for (const [timeoutMs, seconds] of [[10_000, 10], [100_000, 100]] as const) {
  test(`a backlog gets ${seconds} s of a drain of ${timeoutMs} ms`, async (t, clock) => {
    const route = await new Recorder().start(t, {}, { handleIn: () => pause(1100) })
    await route.send(...numbers(100))
    const drained = route.server.app.websock.drain({ timeoutMs })
    await pass(clock, 5000)
    await route.untilCloseFrame()
    await route.sendClose()
    await pass(clock, seconds * 1000 - 4700)
    await clock.runUntilSettled(drained)
    const messagesUnhandled = 100 - Math.ceil(seconds / 1.1)
    t.hasStrict(route.warnings.at(-1), { messagesUnhandled })
  })
}

test('a client that ignores the close frame cannot extend the limit', async (t, clock) => {
  const route = await new Recorder().start(t, {})
  void route.drain()
  for (const message of numbers(5)) {
    await route.send(message)
    await pass(clock, 1000)
  }
  t.strictSame(route.events, [...numbers(5), 'terminate shutdown'])
})

test('the concurrent mutations of a backlog are not aborted', async (t, clock) => {
  let stored = 0
  const save = createProcedure().mutation({
    concurrent: true,
    async handler (_input, { signal }) {
      await pause(900)
      signal.throwIfAborted()
      stored++
    }
  })
  const { app, logs, url } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { procedures: { save } } })
  }, { websock: { maxConcurrentCalls: 1 } })
  await connectAndSend(t, url('/'), ...numbers(10).map((ref) => ({ $call: 'save', ref })))
  await until(() => app.websock.stats().routes['/']?.messagesReceived === 10)
  const drained = app.websock.drain()
  await pass(clock, 9000)
  await clock.runUntilSettled(drained)
  t.equal(stored, 10)
  t.strictSame(logs, [])
})

for (const shutdownMessages of ['drop', 'finish'] as const) {
  test(`ws.signal is aborted after the last query (${shutdownMessages})`, async (t, clock) => {
    const finished = gate()
    let signal!: AbortSignal
    const report = createProcedure().query({ handler: () => finished.opened })
    const { app, url } = await startServer(t, (app) => {
      app.get('/', {
        websocketHandler: {
          init (_args, ws) {
            signal = ws.signal
            ws.run(() => once(ws.signal, 'abort'))
          },
          procedures: { report }
        }
      })
    }, { websock: { shutdownMessages } })
    const client = await connect(t, url('/'))
    client.send({ $call: 'report', ref: '1' })
    await until(() => app.websock.stats().routes['/']?.messagesReceived === 1)
    void app.websock.drain()
    await pass(clock, 3000)
    t.equal(signal.aborted, false)
    finished.open()
    await client.closed
    t.strictSame([signal.aborted, client.received.length], [true, 1])
  })
}

test('an info that the shutdown aborts is no failure, but is the last', async (t, clock) => {
  const cleanedUp = gate()
  const infos: unknown[] = []
  const route = await new Recorder().start(t, {}, {
    handleInfo (info, _state, ws) {
      infos.push(info)
      ws.signal.throwIfAborted()
    }
  })
  route.ws.run(() => cleanedUp.opened)
  void route.drain()
  await pass(clock, 2500)
  await route.untilCloseFrame()
  await route.sendClose()
  route.ws.post('check')
  route.ws.post('write')
  await turns()
  cleanedUp.open()
  await route.closingEntry()
  t.strictSame([infos, route.events], [['check'], ['terminate shutdown']])
  t.strictSame(route.warnings, [])
})

// ── a stop in `handleDrain`

void t.test('a stop in handleDrain closes, and the messages behind it are handled', async (t) => {
  const route = await new Recorder().start(t, PATIENT, {
    handleDrain: (_drain, _state, ws) => ws.stop('restart', [1013, 'later'], 'bye')
  })
  await route.send('slow', 'queued')
  const drained = route.drain()
  await turns()
  route.release()
  await route.untilCloseFrame()
  await route.send('crossing')
  await route.sendClose()
  await drained
  t.strictSame(route.wire, ['text got slow', 'text bye', 'close 1013 later'])
  t.strictSame(route.events, ['slow', 'queued', 'crossing', 'terminate normal'])
  t.hasStrict(await route.closingEntry(), { code: 1013 })
  t.strictSame(route.warnings, [])
})

void t.test('a stop in handleDrain of an idle connection loses nothing in transit', async (t) => {
  const route = await new Recorder().start(t, PATIENT, {
    handleDrain: (_drain, _state, ws) => ws.stop('restart', undefined, 'bye')
  })
  const drained = route.drain()
  await route.untilCloseFrame()
  await route.send('crossing')
  await route.sendClose()
  await drained
  t.strictSame(route.wire, ['text bye', 'close 1012'])
  t.strictSame(route.events, ['crossing', 'terminate normal'])
})

void t.test('a stop with an error in handleDrain drops and counts the messages', async (t) => {
  const route = await new Recorder().start(t, PATIENT, {
    handleDrain: (_drain, _state, ws) => ws.stop(new Error('unavailable'))
  })
  await route.send('slow', 'queued')
  const drained = route.drain()
  await turns()
  route.release()
  await route.untilCloseFrame()
  await route.sendClose()
  await drained
  t.strictSame(route.events, ['slow', 'terminate error'])
  t.hasStrict(route.warnings, [{ messagesUnhandled: 1 }])
})

void t.test('with drive, a stop in handleDrain terminates within the step', async (t) => {
  const reasons: string[] = []
  const driven = await drive(defineWebsocketRoute({
    websocketHandler: {
      init (_args, ws) { ws.run((signal) => once(signal, 'abort')) },
      handleDrain: (_drain, _state, ws) => ws.stop('restart'),
      terminate ({ type }) { reasons.push(type) }
    }
  }))
  t.teardown(() => driven[Symbol.asyncDispose]())
  await driven.drain({ timeoutMs: 1000 })
  t.strictSame(reasons, ['normal'])
  t.equal((await driven.closed).code, 1012)
})
