// `callbackTimeoutMs` closes a connection whose mailbox is blocked by a hung callback.
import { validatorCompiler } from 'fastify-type-provider-zod'
import type { Test } from 'tap'
import { z } from 'zod'
import { createProcedure, type WebsockOptions } from '../../../src/index.ts'
import { exactTest as test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { connectManually, startManual, type ManualClient } from '../../helpers/manual-link.ts'
import { text } from '../../helpers/raw.ts'
import { startUntyped, type Handler } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

const TIMEOUT_MS = 2_000
/** The heartbeat checks ten times per timeout, and the time starts at the first check. */
const CHECK_MS = TIMEOUT_MS / 10
const LONG_MS = 4 * TIMEOUT_MS
const OPTIONS = { callbackTimeoutMs: TIMEOUT_MS, heartbeatIntervalMs: 0 }

type Context = Awaited<ReturnType<typeof startManual>>['ws']

const hang = (): Promise<never> => new Promise(() => {})
const sleep = (ms: number): Promise<void> => new Promise((resolve) => { setTimeout(resolve, ms) })
const json = (message: object): Buffer => text(JSON.stringify(message))

/** Connects a client that sends two messages, so that the second waits for the first. */
async function startBlocked (t: Test, handler: Handler, options: WebsockOptions = {}) {
  const started = await startManual(t, { ...OPTIONS, ...options }, handler)
  await started.client.send(text('first'), text('second'))
  return started
}

async function expectTimeout (t: Test, clock: FrozenClock, client: ManualClient): Promise<void> {
  await clock.advance(TIMEOUT_MS - 1)
  t.equal(client.closeCode, undefined)
  await clock.advance(CHECK_MS + 1)
  t.equal(client.closeCode, 1011)
}

async function expectOpen (t: Test, clock: FrozenClock, client: ManualClient): Promise<void> {
  await clock.advance(LONG_MS)
  t.equal(client.closeCode, undefined)
}

for (const callback of ['handleIn', 'guard'] as const) {
  test(`a hung ${callback} closes the connection, and the log has the remedy`, async (t, clock) => {
    const { app, client, logs, reasons } =
      await startBlocked(t, { handleIn () {}, [callback]: hang })
    await expectTimeout(t, clock, client)
    const code = 'FST_WEBSOCK_CALLBACK_TIMEOUT'
    const message = new RegExp(`^\`${callback}\` did not end within 2000 ms.*callbackTimeoutMs`)
    t.match(logs.filter(({ level }) => level === 50), [{ callback, err: { code, message } }])
    t.equal(app.websock.stats().routes['/']?.timeouts.callback, 1)
    await clock.runUntil(() => reasons.length > 0)
    t.match(reasons, [{ type: 'error', code: 1011, error: { code } }])
  })
}

test('the default is 60 s', async (t, clock) => {
  const { client } = await startManual(t, { heartbeatIntervalMs: 0 }, { handleIn: hang })
  await client.send(text('first'), text('second'))
  t.equal(await clock.runUntil(() => client.closeCode === 1011, 70_000), 61_000)
})

test('0 turns it off', async (t, clock) => {
  const { client } = await startBlocked(t, { handleIn: hang }, { callbackTimeoutMs: 0 })
  await expectOpen(t, clock, client)
})

test('the time starts when an info is queued after the callback', async (t, clock) => {
  const { client, ws } = await startManual(t, OPTIONS, { handleInfo: hang })
  ws.post('first')
  await expectOpen(t, clock, client)
  ws.post('second')
  await expectTimeout(t, clock, client)
})

test('each callback has the whole time', async (t, clock) => {
  const { client } = await startBlocked(t, { handleIn: () => sleep(TIMEOUT_MS - CHECK_MS) })
  await client.send(text('third'), text('fourth'), text('fifth'))
  await expectOpen(t, clock, client)
})

test('init has only its own timeout', async (t, clock) => {
  const { client } = await startBlocked(t, { init: hang }, { initTimeoutMs: 2 * LONG_MS })
  await expectOpen(t, clock, client)
})

test('a shutdown keeps its close code', async (t, clock) => {
  const { app, client } = await startBlocked(t, { handleIn: hang })
  void app.websock.drain()
  await clock.runUntil(() => client.closeCode !== undefined)
  t.equal(client.closeCode, 1012)
})

test('a stall of the event loop does not count', async (t, clock) => {
  const { client } = await startBlocked(t, { handleIn: hang })
  await clock.advance(CHECK_MS)
  await clock.stall(LONG_MS)
  await clock.advance(CHECK_MS)
  t.equal(client.closeCode, undefined)
  await clock.advance(TIMEOUT_MS)
  t.equal(client.closeCode, 1011)
})

const STREAMS: Record<string, (ws: Context) => unknown> = {
  send: (ws) => ws.send('word'),
  broadcast: (ws) => ws.broadcast('room', 'word'),
  publish: (ws) => ws.publish('room', 'word')
}

for (const [method, send] of Object.entries(STREAMS)) {
  test(`ws.${method} in the callback restarts the time`, async (t, clock) => {
    const { client } = await startBlocked(t, {
      async handleIn (_message, _state, ws) {
        for (let ms = 0; ms < LONG_MS; ms += TIMEOUT_MS / 2) {
          await sleep(TIMEOUT_MS / 2)
          send(ws)
        }
        await hang()
      }
    })
    await expectOpen(t, clock, client)
    await expectTimeout(t, clock, client)
  })
}

/** Each starts something else that keeps sending. `every` repeats a function. */
const OTHER_SENDERS: Record<string, (ws: Context, every: (send: () => void) => void) => void> = {
  'a task': (ws, every) => {
    ws.run(() => {
      every(() => ws.send('tick'))
      return whenAborted(ws.signal)
    })
  },
  'a timer': (ws, every) => {
    ws.send('tick')
    every(() => ws.send('tick'))
  },
  'a broadcast': (ws, every) => {
    ws.subscribe('room')
    every(() => ws.server.websock.broadcast('room', 'tick'))
  }
}

function whenAborted (signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve) => signal.addEventListener('abort', resolve))
}

for (const [name, start] of Object.entries(OTHER_SENDERS)) {
  test(`${name} does not hide a hang`, async (t, clock) => {
    const { client, ws } = await startManual(t, OPTIONS, { handleIn: hang })
    start(ws, (send) => {
      const timer = setInterval(send, TIMEOUT_MS / 4)
      t.teardown(() => clearInterval(timer))
    })
    await client.send(text('first'), text('second'))
    await expectTimeout(t, clock, client)
    t.ok(client.frames().filter(({ payload }) => payload.toString() === 'tick').length >= 4)
  })
}

test('a timer that has stopped sending is forgotten', async (t, clock) => {
  const { client, ws } = await startManual(t, OPTIONS, { handleIn: hang })
  ws.send('from a timer')
  await clock.advance(TIMEOUT_MS + CHECK_MS)
  await client.send(text('first'), text('second'))
  await clock.advance(TIMEOUT_MS - CHECK_MS)
  ws.send('from the callback')
  await expectTimeout(t, clock, client)
})

test('the time is paused while the callback awaits ws.ask', async (t, clock) => {
  const { client } = await startBlocked(t, {
    async handleIn (_message, _state, ws) {
      const asked = ws.ask((ref) => `confirm ${ref}`, { timeoutMs: LONG_MS + CHECK_MS / 2 })
      await t.rejects(asked, { code: 'FST_WEBSOCK_NO_ANSWER' })
      await hang()
    }
  })
  await expectOpen(t, clock, client)
  await expectTimeout(t, clock, client)
})

test('the time is paused while the callback awaits ws.drained', async (t, clock) => {
  const { client } = await startManual(t, { ...OPTIONS, maxBufferedBytes: 1000 }, {
    async handleIn (_message, _state, ws) {
      ws.send('x'.repeat(900))
      await ws.drained()
      await hang()
    }
  })
  client.stopReading()
  await client.send(text('first'), text('second'))
  await clock.advance(LONG_MS)
  await client.read()
  await expectTimeout(t, clock, client)
})

const procedure = createProcedure()
const procedures = {
  save: procedure.mutation({ handler: hang }),
  watch: procedure.join({ handler: hang })
}
const SAVE = json({ $call: 'save', ref: 1 })
const NEXT = json({ $call: 'save', ref: 2 })

for (const [callback, handler] of Object.entries({ procedure: {}, guard: { guard: hang } })) {
  test(`a call whose ${callback} hangs is timed from its cancellation`, async (t, clock) => {
    const { client, logs } = await startManual(t, OPTIONS, { ...handler, procedures } as never)
    await client.send(SAVE, NEXT)
    await expectOpen(t, clock, client)
    await client.send(json({ $leave: 1 }))
    await expectTimeout(t, clock, client)
    t.match(logs.filter(({ level }) => level === 50), [{ callback, procedure: 'save' }])
  })
}

const NEVER_CANCELLED: Record<string, [Buffer, WebsockOptions]> = {
  'a join': [json({ $call: 'watch', kind: 'join', ref: 1 }), {}],
  'a call without a ref': [json({ $call: 'save' }), {}],
  'a call ahead of a full mailbox': [SAVE, { maxMailboxLength: 1 }]
}

for (const [name, [call, options]] of Object.entries(NEVER_CANCELLED)) {
  test(`${name} times out without a cancellation`, async (t, clock) => {
    const { client } = await startManual(t, { ...OPTIONS, ...options }, { procedures } as never)
    await client.send(call, NEXT)
    await expectTimeout(t, clock, client)
  })
}

test('hung validation of an input times out', async (t, clock) => {
  const save = procedure.mutation({ input: z.string().refine(hang), handler () {} })
  const { app } = await startUntyped(t, {
    schema: { websocket: {} },
    validatorCompiler,
    websocketOptions: OPTIONS,
    websocketHandler: { procedures: { save } }
  })
  const client = await connectManually(t, app)
  await client.send(json({ $call: 'save', ref: 1, input: 'name' }), NEXT)
  await expectTimeout(t, clock, client)
})

test('a callback that returns after the timeout runs nothing behind it', async (t, clock) => {
  const saved = gate()
  const handled: unknown[] = []
  const { client, reasons } = await startBlocked(t, {
    handleIn ({ data }) {
      handled.push(data)
      return saved.opened
    }
  })
  await expectTimeout(t, clock, client)
  saved.open()
  await clock.runUntil(() => reasons.length > 0)
  t.strictSame(handled, ['first'])
})
