// A callback that `ws.signal` aborts has not failed, unless that costs a message.
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import t, { type Test } from 'tap'
import { createProcedure } from '../../../src/index.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { connectManually, startManualRoute } from '../../helpers/manual-link.ts'
import { closeFrame, frame, text } from '../../helpers/raw.ts'
import { askForReceipts } from '../../helpers/receipt-token.ts'
import { startUntyped, type UntypedRoute } from '../../helpers/server.ts'
import { pass, PATIENT, TOKEN } from '../../helpers/shutdown.ts'
import { gate, until } from '../../helpers/until.ts'

type Handler = UntypedRoute['websocketHandler']

/** Rejects with an `AbortError` whose cause is the signal's reason, as Node's own functions do. */
async function wait ({ signal }: { signal: AbortSignal }): Promise<void> {
  await once(new EventTarget(), 'never', { signal })
}

/** Rejects with the signal's reason itself, as `fetch` does. */
async function load ({ signal }: { signal: AbortSignal }): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort')
  signal.throwIfAborted()
}

const STALL_MS = 400

/** With a clock, `leave` lets a backlog stall, which aborts it unless it awaits a check. */
async function start (t: Test, handler: Handler, clock?: FrozenClock) {
  const tracked: string[] = []
  const track = (message: any): void => { tracked.push(message.callback) }
  subscribe('fastify-websock:callback:failed', track)
  t.teardown(() => unsubscribe('fastify-websock:callback:failed', track))
  const { app, logs, client } = await startManualRoute(
    t,
    { schema: { websocket: { receive: {} } }, websocketHandler: handler },
    { websock: clock === undefined ? PATIENT : { terminateTimeoutMs: STALL_MS }, level: 'info' }
  )
  /** Waits for the close, and returns who was told what. */
  const outcome = async () => {
    const find = () => logs.find(({ msg }) => msg === 'websocket closed')
    await until(() => find() !== undefined)
    const logged = logs.filter(({ level }) => level >= 50).map(({ callback }) => callback)
    return { logged, tracked, unhandled: find()?.['messagesUnhandled'] ?? 0 }
  }
  const leave = async (...last: Buffer[]) => {
    client.socket.end(Buffer.concat([...last, closeFrame(1000)]))
    if (clock !== undefined) await pass(clock, STALL_MS)
    return outcome()
  }
  return { app, client, leave, outcome }
}

const silent = (unhandled: number) => ({ logged: [], tracked: [], unhandled })
const reported = (callback: string, unhandled: number) =>
  ({ logged: [callback], tracked: [callback], unhandled })

interface Case {
  readonly build: (work: (ws: any) => Promise<void>) => Handler
  readonly trigger?: Buffer
}

const CALLBACKS: Record<string, Case> = {
  init: { build: (work) => ({ init: (_args, ws) => work(ws) }) },
  handleIn: {
    build: (work) => ({ handleIn: (_message, _state, ws) => work(ws) }), trigger: text('1')
  },
  handleControl: {
    build: (work) => ({ handleControl: (_frame, _state, ws) => work(ws) }),
    trigger: frame(9)
  },
  handleInfo: {
    build: (work) => ({
      init (_args, ws) { ws.post('load') },
      handleInfo: (_info: unknown, _state: unknown, ws: unknown) => work(ws)
    })
  }
}

for (const [callback, { build, trigger = Buffer.alloc(0) }] of Object.entries(CALLBACKS)) {
  test(`an abort of ${callback} that loses no message is not reported`, async (t, clock) => {
    for (const work of [wait, load]) {
      const { app, leave } = await start(t, { handleIn () {}, ...build(work) }, clock)
      t.strictSame(await leave(trigger), silent(0), work.name)
      const { callbacks } = app.websock.stats().routes['/']!
      t.strictSame(Object.values(callbacks).filter(({ failures }) => failures > 0), [])
    }
  })

  if (callback === 'init') continue
  test(`an abort of ${callback} drops a queued message, and is then reported`, async (t, clock) => {
    const handled: unknown[] = []
    const handleIn = (message: unknown): void => { handled.push(message) }
    const { leave } = await start(t, { handleIn, ...build(wait) }, clock)
    t.strictSame(await leave(trigger, text('2')), reported(callback, 1))
    t.strictSame(handled, [])
  })
}

void t.test('an abort by a kick is not reported', async (t) => {
  let kick = (): void => {}
  const { client, leave } = await start(t, {
    handleIn (_message, _state, ws) {
      kick = () => ws.close(4000)
      return wait(ws)
    }
  })
  await client.send(text('1'), text('2'))
  kick()
  t.strictSame(await leave(), silent(1), 'the kick has dropped the second message')
})

test('a queued message that starts with an aborted signal is reported', async (t, clock) => {
  const { leave } = await start(t, {
    handleIn: (number, _state, ws) => number === 1 ? wait(ws).catch(() => {}) : wait(ws)
  }, clock)
  t.strictSame(await leave(text('1'), text('2')), reported('handleIn', 0))
})

void t.test('an abort in terminate is reported', async (t) => {
  const { leave } = await start(t, { handleIn () {}, terminate: (_reason, _state, ws) => wait(ws) })
  t.strictSame(await leave(), reported('terminate', 0))
})

const OTHER_ERRORS: Record<string, (cause: unknown) => unknown> = {
  'an error that wraps the abort': (cause) => new Error('the order is not recorded', { cause }),
  'the app\'s own abort': () => AbortSignal.abort().reason,
  null: () => null
}

for (const [name, createError] of Object.entries(OTHER_ERRORS)) {
  void t.test(`${name} is still reported`, async (t) => {
    const { leave } = await start(t, {
      handleIn: (_message, _state, ws) => load(ws).catch((cause) => { throw createError(cause) })
    })
    t.strictSame(await leave(text('1')), reported('handleIn', 0))
  })
}

test('an abort on the open connection of a shutdown completes it', async (t, clock) => {
  const polling = gate()
  let signal!: AbortSignal
  const { app, logs } = await startUntyped(t, {
    schema: { websocket: { receive: {} } },
    websocketHandler: {
      init (_args, ws) {
        signal = ws.signal
        ws.run(() => polling.opened)
      },
      handleIn () {},
      handleControl: (_frame, _state, ws) => wait(ws)
    }
  }, { websock: { terminateTimeoutMs: STALL_MS } })
  const client = await connectManually(t, app, {}, `/?${askForReceipts(t, TOKEN)}`)
  void app.websock.drain()
  await pass(clock, STALL_MS / 2)
  await until(() => signal.aborted)
  // A message would be set aside for the next connection.
  await client.send(frame(9, 'ping'))
  polling.open()
  t.equal(client.closeCode, 1012)
  t.strictSame(logs.filter(({ level }) => level >= 50), [])
})

// ── calls

void t.test('an abort of a call is not reported', async (t) => {
  const search = createProcedure().query({ handler: (_input, { ws }) => load(ws!) })
  const { leave } = await start(t, { handleIn () {}, procedures: { search } })
  t.strictSame(await leave(text('{"$call":"search","ref":1}')), silent(0))
})

void t.test('a mutation that ws.signal aborts is not reported', async (t) => {
  const save = createProcedure().mutation({ handler: (_input, { ws }) => wait(ws!) })
  const { leave } = await start(t, { handleIn () {}, procedures: { save } })
  t.strictSame(await leave(text('{"$call":"save","ref":1}')), silent(0))
})

// ── guards

function startGuarded (t: Test, work: (ws: any) => Promise<void>, clock?: FrozenClock) {
  const handler = (): void => { t.fail('the guard has not passed') }
  const procedure = createProcedure()
  return start(t, {
    guard: (_message: unknown, _state: unknown, ws: unknown) => work(ws),
    handleIn: handler,
    procedures: { save: procedure.mutation({ handler }) }
  }, clock)
}

const MAY_WRITE = {
  message: text('{"event":"note"}'),
  mutation: text('{"$call":"save","ref":1}')
}

for (const [kind, message] of Object.entries(MAY_WRITE)) {
  test(`a ${kind} whose guard hangs is counted, and reported once`, async (t, clock) => {
    for (const work of [wait, load]) {
      const { leave } = await startGuarded(t, work, clock)
      const outcome = leave(message)
      await pass(clock, 12 * STALL_MS)
      t.strictSame(await outcome, reported('the running callback', 1), work.name)
    }
  })

  void t.test(`a ${kind} whose guard is aborted by a kick is only counted`, async (t) => {
    const { client, leave } = await startGuarded(t, (ws) => {
      setImmediate(() => ws.close(4000))
      return wait(ws)
    })
    await client.send(message)
    t.strictSame(await leave(), silent(1))
  })
}
