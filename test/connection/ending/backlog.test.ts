// The messages of a client that has left are handled as long as they advance.
import { once } from 'node:events'
import { validatorCompiler } from 'fastify-type-provider-zod'
import type { Test } from 'tap'
import { z } from 'zod'
import { exactTest as test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { connectManually } from '../../helpers/manual-link.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { closeFrame, text } from '../../helpers/raw.ts'
import { startUntyped, type UntypedRoute } from '../../helpers/server.ts'
import { turns } from '../../helpers/until.ts'

const work = (ms: number) => new Promise<void>((resolve) => { setTimeout(resolve, ms) })
const repeat = (count: number, message: unknown) => Array.from({ length: count }, () => message)
const aborted = async (ws: any): Promise<void> => { await once(ws.signal, 'abort') }

test('a backlog that advances is handled before the abort', async (t, clock) => {
  const { leave, outcome } = await start(t, clock)
  await leave(4_000, 4_000, 4_000)
  t.strictSame(await outcome(), {
    events: ['4000: saved', '8000: saved', '12000: saved', '12000: abort', '12000: terminate'],
    logged: [],
    unhandled: 0
  })
})

test('without a backlog, the running callback is aborted immediately', async (t, clock) => {
  const { leave, outcome } = await start(t, clock)
  await leave('poll')
  t.strictSame((await outcome()).events, ['0: abort', '0: terminate'])
})

for (const [terminateTimeoutMs, limitMs] of [[5_000, 60_000], [70_000, 70_000]] as const) {
  test(`a backlog is dropped after ${limitMs} ms, and logged`, async (t, clock) => {
    const { leave, outcome } = await start(t, clock, {}, { terminateTimeoutMs })
    await leave(...repeat(100, 900))
    const { events, logged, unhandled } = await outcome()
    t.strictSame(events.slice(-2), [`${limitMs}: abort`, `${limitMs}: terminate`])
    t.strictSame([logged, unhandled], [['backlog'], 100 - Math.ceil(limitMs / 900)])
  })
}

test('a backlog that stalls gets the abort, and then goes on', async (t, clock) => {
  const { leave, outcome } = await start(t, clock)
  await leave(1_000, 'poll', 2_000)
  t.strictSame(await outcome(), {
    events: ['1000: saved', '6000: abort', '8000: saved', '8000: terminate'],
    logged: [],
    unhandled: 0
  })
})

test('a backlog outlasts a callback that ignores the abort', async (t, clock) => {
  const { leave, outcome } = await start(t, clock)
  await leave(50_000, 1_000)
  t.strictSame(await outcome(), {
    events: ['5000: abort', '50000: saved', '51000: saved', '51000: terminate'],
    logged: [],
    unhandled: 0
  })
})

for (const [terminateTimeoutMs, limitMs] of [[5_000, 60_000], [200, 2_400]] as const) {
  test(`a hung callback costs its backlog after ${limitMs} ms`, async (t, clock) => {
    const { leave, outcome } = await start(t, clock, {}, { terminateTimeoutMs })
    await leave('hang', 1)
    t.strictSame(await outcome(), {
      events: [`${terminateTimeoutMs}: abort`, `${limitMs}: terminate`],
      logged: ['backlog', 'the running callback'],
      unhandled: 1
    })
  })
}

const NOTICES: Record<string, (ws: any) => unknown> = {
  news: (ws) => ws.push('news'),
  ban: (ws) => ws.stop('normal', 4403),
  slow: () => work(2_000)
}

/** Posts infos while a first message is handled. The client then sends two more, and leaves. */
async function leaveBehind (t: Test, clock: FrozenClock, ...infos: string[]) {
  const handled: string[] = []
  const { ws, send, leave, outcome } = await start(t, clock, {
    handleInfo (info: string, _state: unknown, ws: any) {
      handled.push(info)
      return NOTICES[info]!(ws)
    }
  })
  await send(1_000)
  for (const info of infos) ws.post(info)
  await turns()
  await send(1, 1)
  ws.post('ban')
  await turns()
  await leave()
  return { handled, ...await outcome() }
}

test('only the infos ahead of a message are handled after a disconnect', async (t, clock) => {
  t.strictSame(await leaveBehind(t, clock, 'news', 'slow', 'slow', 'slow'), {
    handled: ['news', 'slow', 'slow', 'slow'],
    events: ['1000: saved', '7001: saved', '7002: saved', '7002: abort', '7002: terminate'],
    logged: [],
    unhandled: 0
  })
})

test('a queued ban stops the messages behind it', async (t, clock) => {
  t.strictSame(await leaveBehind(t, clock, 'ban', 'news'), {
    handled: ['ban'],
    events: ['1000: saved', '1000: abort', '1000: terminate'],
    logged: [],
    unhandled: 2
  })
})

test('nothing runs behind an info that the abort has stopped', async (t, clock) => {
  const { ws, send, leave, outcome } = await start(t, clock, {
    async handleInfo (_info: unknown, _state: unknown, ws: any) {
      await aborted(ws)
      ws.signal.throwIfAborted()
    }
  })
  await send(1_000)
  ws.post('check')
  await turns()
  await leave(1)
  t.strictSame(await outcome(), {
    events: ['1000: saved', '6000: abort', '6000: terminate'], logged: ['handleInfo'], unhandled: 1
  })
})

test('infos do not extend the time of a backlog', async (t, clock) => {
  const { events, logged, unhandled } = await leaveBehind(t, clock, ...Array(40).fill('slow'))
  t.strictSame(events, ['1000: saved', '60000: abort', '60000: terminate'])
  t.strictSame([logged, unhandled], [['backlog'], 2])
})

test('ref.close leaves a backlog one timeout, also if it is repeated', async (t, clock) => {
  const { ws, leave, outcome } = await start(t, clock)
  await leave(...repeat(100, 900))
  await clock.advance(10_000)
  ws.ref.close(4403)
  await clock.advance(3_000)
  ws.ref.close(4403)
  const { events, logged, unhandled } = await outcome()
  t.strictSame([events.at(-1), logged, unhandled], ['15000: terminate', ['backlog'], 83])
})

test('after ref.close, a stall is aborted while there is time left', async (t, clock) => {
  const { ws, leave, outcome } = await start(t, clock)
  await leave('poll', 1_000)
  ws.ref.close(4403)
  t.strictSame((await outcome()).events, ['2500: abort', '3500: saved', '3500: terminate'])
})

for (const [count, isComplete] of [[50, true], [100, false]] as const) {
  test(`ref.replace gives ${count} messages the time of a disconnect`, async (t, clock) => {
    const { ws, send, outcome } = await start(t, clock, {}, { closeTimeoutMs: 5_000 })
    await send(...repeat(count, 900))
    const replaced = ws.ref.replace()
    t.equal((await outcome()).events.at(-1), `${Math.min(count * 900, 60_000)}: terminate`)
    t.equal(await replaced, isComplete)
  })
}

test('ws.close drops a backlog, and aborts immediately', async (t, clock) => {
  const { ws, leave, outcome } = await start(t, clock)
  await leave('poll', 1)
  await clock.advance(1_000)
  ws.close()
  t.strictSame(await outcome(), {
    events: ['1000: abort', '1000: terminate'], logged: [], unhandled: 1
  })
})

test('concurrent mutations that wait for a slot are a backlog', async (t, clock) => {
  const save = procedure.mutation({ concurrent: true, handler: () => work(4_000) })
  const { ws, leave, outcome } =
    await start(t, clock, { procedures: { save } }, { maxConcurrentCalls: 1 })
  ws.run(() => aborted(ws))
  await leave(...[1, 2, 3].map((ref) => ({ $call: 'save', ref })))
  t.strictSame(await outcome(), {
    events: ['8000: abort', '12000: terminate'], logged: [], unhandled: 0
  })
})

// ── init and guard

test('a message that is in its guard is a backlog', async (t, clock) => {
  const { leave, outcome } = await start(t, clock, { guard: () => work(1_000) })
  await leave(1_000)
  t.strictSame((await outcome()).events, ['2000: saved', '2000: abort', '2000: terminate'])
})

test('a call that is in async validation is a backlog', async (t, clock) => {
  let hasRun = false
  const save = procedure.mutation({
    input: z.number().refine(async () => await work(1_000).then(() => true)),
    handler () { hasRun = true }
  })
  const { leave, outcome } = await start(t, clock, { guard () {}, procedures: { save } })
  await leave({ $call: 'save', ref: 1, input: 1 })
  t.strictSame((await outcome()).events, ['1000: abort', '1000: terminate'])
  t.equal(hasRun, true)
})

const GIVING_UP: Record<string, UntypedRoute['websocketHandler']> = {
  init: { init: (_args, ws) => aborted(ws) },
  guard: { guard: (_message: unknown, _state: unknown, ws: unknown) => aborted(ws) }
}

for (const [name, handler] of Object.entries(GIVING_UP)) {
  for (const message of [1, { $call: 'save', ref: 1 }]) {
    test(`${name} does not admit ${JSON.stringify(message)} after the abort`, async (t, clock) => {
      const save = procedure.mutation({ handler () { t.fail('the mutation has run') } })
      const { ws, leave, outcome } = await start(t, clock, { ...handler, procedures: { save } })
      await leave(message, 1)
      t.strictSame(await outcome(), {
        events: ['60000: abort', '60000: terminate'],
        logged: ['backlog', 'the running callback'],
        unhandled: 2
      })
      t.equal(await ws.ref.replace(), false)
    })
  }
}

const STALLS: Record<string, [UntypedRoute['websocketHandler'], number]> = {
  init: [{ init: () => work(9_000) }, 1_000],
  guard: [{ guard: (message: unknown) => message === 1_000 ? work(9_000) : undefined }, 1_000],
  'handleIn, behind a guard,': [{ guard () {} }, 10_000]
}

for (const [name, [handler, firstMs]] of Object.entries(STALLS)) {
  test(`a stall of ${name} costs no message on a route that uses ws.signal`, async (t, clock) => {
    const { leave, outcome } = await start(t, clock, handler)
    await leave(firstMs, 1)
    t.strictSame(await outcome(), {
      events: ['10000: saved', '10001: saved', '10001: abort', '10001: terminate'],
      logged: [],
      unhandled: 0
    })
  })
}

test('an init that catches the rejection of its question admits the backlog', async (t, clock) => {
  const { leave, outcome } = await start(t, clock, {
    async init (_args, ws) { await ws.ask({}).catch(() => 'UTC') }
  })
  await leave(1_000)
  t.strictSame((await outcome()).events, ['1000: saved', '1000: abort', '1000: terminate'])
})

// ── tasks

const TASKS: Record<string, [(ws: any) => unknown, string[]]> = {
  'fails costs no message': [() => Promise.reject(new Error('as planned')), ['ws.run']],
  'asks the client is no failure': [(ws) => ws.ask({}), []]
}

for (const [name, [task, expected]] of Object.entries(TASKS)) {
  test(`a task of the backlog that ${name}`, async (t, clock) => {
    const { leave, outcome } = await start(t, clock, {
      async handleIn (_message, _state, ws) {
        await work(1_000)
        ws.run(() => task(ws))
      }
    })
    await leave(1, 2, 3)
    const { logged, unhandled } = await outcome()
    t.strictSame([logged.slice(0, 1), unhandled], [expected, 0])
  })
}

test('the last message may take the last slot of a task', async (t, clock) => {
  const { leave, outcome } = await start(t, clock, {
    init: () => work(1_000),
    handleIn (_message, _state, ws) { ws.run((signal: AbortSignal) => once(signal, 'abort')) }
  }, { maxTasks: 1, taskOverflow: 'wait' })
  await leave(1)
  t.strictSame((await outcome()).events, ['1000: abort', '1000: terminate'])
})

/**
 * Connects a client. A number is saved in that many milliseconds, `poll` returns on the abort, and
 * `hang` never does. `outcome` resolves with the times of the events, and with what was logged.
 */
async function start (
  t: Test,
  clock: FrozenClock,
  handler: UntypedRoute['websocketHandler'] = {},
  websocketOptions: UntypedRoute['websocketOptions'] = {}
) {
  let ws: any
  const events: string[] = []
  const startedAt = performance.now()
  const record = (event: string) => { events.push(`${performance.now() - startedAt}: ${event}`) }
  const { app, logs } = await startUntyped(t, {
    schema: { websocket: { receive: {}, send: {} } },
    validatorCompiler: (route: any) =>
      route.schema instanceof z.ZodType ? validatorCompiler(route) : () => true,
    websocketOptions,
    websocketHandler: {
      async handleIn (message) {
        if (message === 'poll') return await aborted(ws)
        if (message === 'hang') return await new Promise<void>(() => {})
        await work(message)
        record('saved')
      },
      ...handler,
      init (args, context) {
        ws = context
        ws.signal.addEventListener('abort', () => record('abort'))
        return handler.init?.(args, context)
      },
      terminate () { record('terminate') }
    }
  }, { level: 'info' })
  const client = await connectManually(t, app)
  const send = (...messages: unknown[]) =>
    client.send(...messages.map((message) => text(JSON.stringify(message))))
  async function leave (...messages: unknown[]): Promise<void> {
    await send(...messages)
    await client.send(closeFrame(1000))
    client.socket.end()
  }
  async function outcome () {
    const find = () => logs.find(({ msg }) => msg === 'websocket closed')
    await clock.runUntil(() => find() !== undefined, 100_000)
    const logged = logs
      .filter(({ level, msg }) => level >= 50 || msg.startsWith('the queued messages'))
      .map(({ callback }) => callback ?? 'backlog')
    return { events, logged, unhandled: find()?.['messagesUnhandled'] ?? 0 }
  }
  return { ws, send, leave, outcome }
}
