// A write that is running at an expiry or in a drain finishes, and its caller gets the reply.
import { once } from 'node:events'
import type { Test } from 'tap'
import type { WebsockOptions } from '../../../src/index.ts'
import { exactTest as test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { connectManually } from '../../helpers/manual-link.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { closeFrame, text, wire } from '../../helpers/raw.ts'
import { askForReceipts } from '../../helpers/receipt-token.ts'
import { startUntyped, type UntypedRoute } from '../../helpers/server.ts'
import { ON_OPEN_TOKEN, pause, receipt, TOKEN } from '../../helpers/shutdown.ts'
import { gate, turns } from '../../helpers/until.ts'

const EXPIRED = 'close 3000 expired'
const PAID = 'text {"$reply":1,"result":"paid"}'
const LATE = /dropped after an expiry/
const withRef = (write: unknown, ref: number) =>
  typeof write === 'object' ? { ...write, ref } : write
const hang = () => new Promise<never>(() => {})

/** The kinds of write, each with its frame and its reply. The input is its duration. */
const WRITES: Record<string, [(ms: number) => unknown, string]> = {
  'a one-way message': [(ms) => ms, 'text "paid"'],
  'a mutation': [(input) => ({ $call: 'pay', ref: 1, input }), PAID],
  'a concurrent mutation': [(input) => ({ $call: 'payBeside', ref: 1, input }), PAID]
}

for (const [kind, [write, reply]] of Object.entries(WRITES)) {
  // Without receipts, an expiry waits only for a mutation.
  const waiting = { token: kind === 'a one-way message' ? TOKEN : undefined }

  test(`at an expiry, ${kind} gets its reply and nothing else`, async (t, clock) => {
    const { app, ws, send, expire, messages, events, warnings } = await start(t, clock, waiting)
    await send({ $call: 'search', ref: 2 }, write(20_000))
    await expire()
    t.equal(ws.signal.aborted, true)
    t.strictSame([ws.send('secret'), await ws.drained()], [false, false])
    app.websock.broadcast('room', 'secret')
    await send(write(1), { $call: 'search', ref: 3 })
    await clock.runUntil(() => events.includes('terminate normal'))
    t.strictSame(messages(), [reply, EXPIRED])
    t.strictSame(events, ['searched', 'paid', 'terminate normal'])
    t.strictSame(warnings(), [])
  })

  test(`an expiry waits a minute for ${kind} that hangs`, async (t, clock) => {
    const options = { heartbeatIntervalMs: 0 }
    const { send, expire, messages, warnings } = await start(t, clock, { ...waiting, options })
    await send(write(1_000_000))
    await expire()
    t.equal(await clock.runUntil(() => messages().length > 0), 60_000)
    t.strictSame([messages(), warnings()], [[EXPIRED], ['FST_WEBSOCK_CALLBACK_TIMEOUT']])
  })

  for (const token of [undefined, TOKEN, ON_OPEN_TOKEN]) {
    test(`a drain waits for ${kind}, and replies (${token ?? 'plain'})`, async (t, clock) => {
      const { app, client, send, messages, events, warnings } = await start(t, clock, { token })
      await send(write(20_000))
      const drained = app.websock.drain()
      t.equal(await clock.runUntil(() => client.closeCode !== undefined), 20_000)
      await client.send(closeFrame(1000))
      client.socket.end()
      await clock.runUntilSettled(drained)
      t.strictSame(messages(), [reply, 'close 1012'])
      t.strictSame([events, warnings()], [['paid', 'terminate shutdown'], []])
    })
  }

  for (const timeoutMs of [30_000, 90_000]) {
    test(`a drain of ${timeoutMs} ms gives up on ${kind} that hangs`, async (t, clock) => {
      const { app, client, send } = await start(t, clock, { options: { heartbeatIntervalMs: 0 } })
      await send(write(1_000_000))
      void app.websock.drain({ timeoutMs })
      t.equal(await clock.runUntil(() => client.isDestroyed, 100_000), timeoutMs)
    })
  }

  test(`a drain waits for ${kind} of a connection that the app has closed`, async (t, clock) => {
    const { app, ws, client, send, events } = await start(t, clock)
    await send(write(20_000))
    ws.close(4000)
    await client.send(closeFrame(4000))
    await clock.runUntilSettled(app.websock.drain())
    t.strictSame(events, ['paid', 'terminate normal'])
  })

  test(`a drain does not wait for ${kind} of a client that has left`, async (t, clock) => {
    const { app, client, send } = await start(t, clock)
    await send(write(20_000))
    const drained = app.websock.drain()
    await client.send(closeFrame(1000))
    client.socket.end()
    t.equal(await clock.runUntilSettled(drained), 5_000)
  })
}

// ── an expiry

test('without a running write, an expiry closes immediately', async (t, clock) => {
  const { ws, send, expire, frames } = await start(t, clock)
  await send({ $call: 'search', ref: 2 })
  ws.post(1_000)
  await expire()
  t.strictSame(frames(), [EXPIRED])
})

test('an info that runs beside the write sends nothing, and delays nothing', async (t, clock) => {
  for (const infoMs of [500, 4_000]) {
    const { ws, send, expire, frames } = await start(t, clock)
    await send({ $call: 'payBeside', ref: 1, input: 1_010 })
    ws.post(infoMs)
    await expire()
    t.equal(await clock.runUntil(() => frames().includes(EXPIRED)), 1_000)
    t.strictSame(frames(), [PAID, EXPIRED])
  }
})

for (const token of [undefined, TOKEN]) {
  test(`a mutation that waits for a slot is answered (${token ?? 'plain'})`, async (t, clock) => {
    const options = { maxConcurrentCalls: 1 }
    const { send, expire, messages, events } = await start(t, clock, { options, token })
    await send(...[2, 1].map((ref) => ({ $call: 'payBeside', ref, input: 1_000 })))
    await expire()
    await clock.runUntil(() => events.includes('terminate normal'))
    t.strictSame(messages().slice(1), [PAID, EXPIRED])
    t.strictSame(events, ['paid', 'paid', 'terminate normal'])
  })
}

test('an expiry pauses a client with receipts, and hands back its queue', async (t, clock) => {
  const { send, expire, frames, events } = await start(t, clock, { token: TOKEN })
  await send(1_000, 1)
  await expire()
  await send(1)
  await clock.runUntil(() => events.includes('terminate normal'))
  t.strictSame(frames().slice(1), [
    receipt(TOKEN, { done: 0, pause: true }),
    'text "paid"',
    receipt(TOKEN, { done: 1, begun: 1 }),
    EXPIRED
  ])
})

const REJECTIONS: Record<string, (ws: any) => unknown> = {
  'ws.closeAt with a past time': (ws) => ws.closeAt(Date.now() - 1, 4403),
  'ws.close': (ws) => ws.close(),
  'ws.stop': (ws) => ws.stop('normal', 4403)
}

for (const [name, reject] of Object.entries(REJECTIONS)) {
  test(`${name} withholds the result of a write that outlasts an expiry`, async (t, clock) => {
    const checked = gate()
    const handler = {
      async handleIn (_message: unknown, _state: unknown, ws: any) {
        await checked.opened
        reject(ws)
        return ws.push('secret')
      }
    }
    const { send, expire, messages } = await start(t, clock, { handler, token: TOKEN })
    await send(1)
    await expire()
    checked.open()
    await turns()
    t.strictSame(messages(), [EXPIRED])
  })
}

test('a message whose guard outlasts an expiry is not handled', async (t, clock) => {
  const handler = { guard: () => pause(1_000) }
  const { send, expire, messages, events } = await start(t, clock, { handler, token: TOKEN })
  await send(1)
  await expire()
  t.strictSame(messages(), [EXPIRED])
  await clock.runUntil(() => events.length > 0)
  t.strictSame(events, ['terminate normal'])
})

test('a query that a drain has aborted sends no result after an expiry', async (t, clock) => {
  const { app, send, expire, frames, events } = await start(t, clock)
  await send({ $call: 'payBeside', ref: 1, input: 5_000 })
  void app.websock.drain({ timeoutMs: 20_000 })
  await clock.advance(3_500)
  await send({ $call: 'search', ref: 2 })
  await clock.advance(700)
  await expire()
  await clock.runUntil(() => events.includes('terminate normal'))
  t.strictSame([frames(), events], [[PAID, EXPIRED], ['searched', 'paid', 'terminate normal']])
})

const REFUSALS: Record<string, (ws: any) => unknown> = {
  rejects: (ws) => ws.push('secret'),
  throws: () => { throw Object.assign(new Error('secret'), { statusCode: 409 }) }
}

for (const [name, refuse] of Object.entries(REFUSALS)) {
  test(`a guard that ${name} after an expiry sends no reply`, async (t, clock) => {
    let checks = 0
    const handler = {
      guard: (_message: unknown, _state: unknown, ws: any): any =>
        checks++ === 0 ? undefined : pause(500).then(() => refuse(ws))
    }
    const { send, expire, frames, events } = await start(t, clock, { handler })
    await send({ $call: 'payBeside', ref: 1, input: 2_000 }, { $call: 'pay', ref: 2, input: 1 })
    await expire()
    await clock.runUntil(() => events.includes('terminate normal'))
    t.strictSame(frames(), [PAID, EXPIRED])
  })
}

test('the waiting mutations of a client that has left outlast an expiry', async (t, clock) => {
  const options = { maxConcurrentCalls: 1 }
  const { ws, client, send, events, countUnhandled } = await start(t, clock, { options })
  ws.closeAt(Date.now() + 1_500, 3000, 'expired')
  await send(...[1, 2, 3, 4].map((ref) => ({ $call: 'payBeside', ref, input: 1_000 })))
  client.reset()
  await clock.runUntil(() => events.includes('terminate remote'))
  t.strictSame(events, [...Array(4).fill('paid'), 'terminate remote'])
  t.equal(await countUnhandled(), undefined)
})

for (const [kind, [write, reply]] of Object.entries(WRITES)) {
  test(`after a FIN and an expiry, ${kind} is handled without a reply`, async (t, clock) => {
    const options = { maxConcurrentCalls: 1 }
    const { ws, client, send, frames, events } = await start(t, clock, { options })
    ws.closeAt(Date.now() + 1_500, 3000, 'expired')
    await send(write(1_000), ...[2, 3].map((ref) => withRef(write(1_000), ref)))
    client.socket.end()
    await clock.runUntil(() => events.includes('terminate remote'))
    t.strictSame(events, ['paid', 'paid', 'paid', 'terminate remote'])
    t.strictSame(frames(), [reply, EXPIRED])
  })
}

test('a client that has said goodbye learns that its messages were handled', async (t, clock) => {
  const { ws, client, send, frames, events } = await start(t, clock, { token: TOKEN })
  ws.closeAt(Date.now() + 1_500, 3000, 'expired')
  await send(1_000, 1_000, 1_000)
  await client.send(text(`${TOKEN} 1000 bye`))
  await clock.runUntil(() => events.includes('terminate remote'))
  await turns()
  t.strictSame(frames().slice(1), [receipt(TOKEN, { done: 3, begun: 3 }), 'close 1000 bye'])
})

for (const earlier of [[], [{ $call: 'search', ref: 2 }]]) {
  const client = `a plain client with ${earlier.length} earlier calls`

  test(`an expiry closes ${client} first, and then handles its queue`, async (t, clock) => {
    const { send, expire, frames, events, warnings } = await start(t, clock)
    await send(...earlier, 20_000, 1, 20_000)
    await expire()
    t.strictSame(frames(), [EXPIRED])
    await send(1)
    await clock.runUntil(() => events.includes('terminate normal'))
    t.strictSame(events.slice(earlier.length), ['paid', 'paid', 'paid', 'terminate normal'])
    t.strictSame([frames(), warnings()], [[EXPIRED], []])
  })
}

test('a guard of a plain client that outlasts an expiry still decides', async (t, clock) => {
  const handler = {
    guard: (ms: number, _state: unknown, ws: any) =>
      pause(1_000).then(() => ms === 1 ? undefined : ws.push('secret'))
  }
  const { send, expire, frames, events } = await start(t, clock, { handler })
  await send(1, 2, 1)
  await expire()
  await clock.runUntil(() => events.includes('terminate normal'))
  t.strictSame([frames(), events], [[EXPIRED], ['paid', 'paid', 'terminate normal']])
})

for (const token of [undefined, TOKEN]) {
  test(`a late message never runs behind a late timer (${token ?? 'plain'})`, async (t, clock) => {
    const { ws, client, send, events } = await start(t, clock, { token })
    const time = Date.now() + 3_600_000
    ws.closeAt(time, 3000, 'expired')
    await send(1_000)
    t.capture(Date, 'now', () => time)
    await client.send(text('1'), closeFrame(1000))
    await clock.runUntil(() => events.some((event) => event.startsWith('terminate')))
    t.strictSame(events, ['paid', 'terminate normal'])
  })
}

test('a queue whose turn comes between an expiry and its timer is handled', async (t, clock) => {
  const { ws, send, frames, events } = await start(t, clock, {
    handler: {
      handleIn (isSlow: unknown) {
        if (isSlow === true) return pause(1_000)
        events.push(`aborted: ${ws.signal.aborted}`)
        t.capture(Date, 'now', () => time)
      }
    }
  })
  const time = Date.now() + 3_600_000
  ws.closeAt(time, 3000, 'expired')
  await send(true, false, false)
  await clock.runUntil(() => events.includes('terminate normal'))
  await turns()
  t.strictSame(events, ['aborted: false', 'aborted: false', 'terminate normal'])
  t.strictSame(frames(), [EXPIRED])
})

test('joins and streams end with 503 while an expiry waits for a write', async (t, clock) => {
  const { send, expire, frames } = await start(t, clock)
  await send(
    { $call: 'room', kind: 'join', ref: 2 },
    { $call: 'feed', kind: 'stream', ref: 3 },
    { $call: 'payBeside', ref: 1, input: 20_000 }
  )
  const before = frames().length
  await expire()
  const ends = frames().slice(before).map((frame) => JSON.parse(frame.slice('text '.length)))
  const error = { statusCode: 503 }
  t.hasStrict(ends, [{ $ended: 2, error }, { $reply: 3, error }])
  await clock.runUntil(() => frames().includes(EXPIRED))
  t.strictSame(frames().slice(before + 2), [PAID, EXPIRED])
})

test('a client that has sent a FIN receives nothing after an expiry', async (t, clock) => {
  const { ws, client, send, frames } = await start(t, clock)
  ws.closeAt(Date.now() + 1_000, 3000, 'expired')
  await send(3_000)
  client.socket.end()
  await turns()
  t.equal(ws.send('allowed'), true)
  await clock.advance(1_000)
  t.equal(ws.send('secret'), false)
  await turns()
  t.strictSame(frames(), ['text "allowed"', EXPIRED])
})

test('a dead client frees its slot while an expiry waits for its write', async (t, clock) => {
  const options = { maxConnectionsPerKey: 1 }
  const { app, client, send, expire } = await start(t, clock, { options })
  await send({ $call: 'pay', ref: 1, input: 50_000 })
  await expire()
  await connectManually(t, app)
  t.ok(await clock.runUntil(() => client.isDestroyed) <= 7_000)
})

type Client = Awaited<ReturnType<typeof connectManually>>

const EXITS: Record<string, (client: Client) => unknown> = {
  'a reset': (client) => client.reset(),
  'a FIN': (client) => client.socket.end(),
  'a close frame': (client) => client.send(closeFrame(1001)).then(() => client.socket.end()),
  'a goodbye': (client) => client.send(text(`${TOKEN} 1000 bye`))
}

for (const [kind, [write]] of Object.entries(WRITES)) {
  for (const [exit, leave] of Object.entries(EXITS)) {
    test(`the queue behind ${kind} outlasts an expiry and then ${exit}`, async (t, clock) => {
      const { client, send, expire, events, warnings, countUnhandled } =
        await start(t, clock, { token: TOKEN, handler: { guard: () => pause(100) } })
      await send(write(2_000), 1, 1)
      await clock.advance(150)
      await expire()
      await send(1)
      await clock.advance(500)
      t.strictSame(events, [], 'nothing starts while the client may still resend it')
      await leave(client)
      await clock.runUntil(() => events.includes('terminate normal'))
      client.reset()
      t.strictSame(events, ['paid', 'paid', 'paid', 'terminate normal'])
      t.equal(await countUnhandled(), 1)
      t.match(warnings(), [LATE])
    })
  }
}

test('a goodbye during the wait is answered with what was handled', async (t, clock) => {
  const { client, send, expire, frames, events } = await start(t, clock, { token: TOKEN })
  await send(1_000, 1)
  await expire()
  await send(1)
  await client.send(text(`${TOKEN} 1000 bye`))
  await clock.runUntil(() => events.includes('terminate normal'))
  await turns()
  t.strictSame(frames().slice(2), [receipt(TOKEN, { done: 2, begun: 2 }), 'close 1000 bye'])
})

test('no receipt confirms a message whose guard has lost its question', async (t, clock) => {
  const handler = {
    guard: (message: unknown, _state: unknown, ws: any) =>
      message === 2 ? ws.ask({ question: 'sure?' }).then(() => {}) : undefined
  }
  const { client, send, expire, frames, events } = await start(t, clock, { token: TOKEN, handler })
  await send({ $call: 'payBeside', ref: 1, input: 1_000 }, 2, 1)
  await expire()
  await client.send(text(`${TOKEN} 1000 bye`))
  await clock.runUntil(() => events.includes('terminate normal'))
  await turns()
  t.equal(frames().at(-2), receipt(TOKEN, { done: 3, begun: 3, failed: [2] }))
  t.strictSame(events, ['paid', 'paid', 'terminate normal'])
})

for (const hasLeft of [false, true]) {
  test(`a call in validation runs only if its client leaves: ${hasLeft}`, async (t, clock) => {
    const { client, send, expire, events } = await start(t, clock, { token: TOKEN })
    await send({ $call: 'payBeside', ref: 1, input: 2_000 }, { $call: 'vet', ref: 2, input: 1 })
    await expire()
    await clock.advance(500)
    t.strictSame(events, [])
    if (hasLeft) client.reset()
    await clock.runUntil(() => events.includes('terminate normal'))
    t.strictSame(events, [...Array(hasLeft ? 2 : 1).fill('paid'), 'terminate normal'])
  })
}

test('the queue behind the mutation of a plain client is handled', async (t, clock) => {
  const { client, send, expire, frames, events, warnings, countUnhandled } = await start(t, clock)
  const pay = { $call: 'pay', ref: 1, input: 1_000 }
  await send(pay, 1_000, { $call: 'search', ref: 2 }, pay)
  await expire()
  await send(1)
  await clock.runUntil(() => events.includes('terminate normal'))
  await turns()
  t.strictSame(frames(), [PAID, 'text "paid"', PAID, EXPIRED])
  t.strictSame(events, ['paid', 'paid', 'paid', 'terminate normal'])
  client.reset()
  t.equal(await countUnhandled(), 1)
  t.match(warnings(), [LATE])
})

const BANS: Record<string, (ws: any, app: any) => unknown> = {
  'a revocation': (_ws, app) => app.websock.revoke('user'),
  'a kick': (ws) => ws.ref.close(4403),
  'ws.close': (ws) => ws.close(4403)
}

for (const token of [undefined, TOKEN]) {
  for (const [name, ban] of Object.entries(BANS)) {
    test(`${name} drops the queue during the wait (${token ?? 'plain'})`, async (t, clock) => {
      const { app, ws, client, send, expire, events } = await start(t, clock, { token })
      await ws.revokeOn('user')
      await send({ $call: 'pay', ref: 1, input: 1_000 }, 1)
      await expire()
      ban(ws, app)
      client.reset()
      await clock.runUntil(() => events.includes('terminate normal'))
      t.strictSame(events, ['paid', 'terminate normal'])
    })
  }
}

test('an expiry warns of a message that crosses its close frame', async (t, clock) => {
  const { client, send, expire, warnings, countUnhandled } = await start(t, clock)
  await expire()
  await send(1)
  client.reset()
  t.equal(await countUnhandled(), 1)
  t.match(warnings(), [LATE])
})

test('a queue that outlasts the wait counts towards the reserve', async (t, clock) => {
  const { app, client, send, expire } = await start(t, clock, { token: TOKEN })
  await send(1_000, 1)
  await expire()
  client.reset()
  await turns()
  t.ok(app.websock.stats().reserveBytes.backlogs > 0)
})

test('nothing runs behind a callback that an expiry has aborted', async (t, clock) => {
  const handler = {
    async handleInfo (_info: unknown, _state: unknown, { signal }: any) {
      await once(new EventTarget(), 'never', { signal })
    }
  }
  const { ws, client, send, expire, events, countUnhandled } =
    await start(t, clock, { token: TOKEN, handler })
  await send({ $call: 'payBeside', ref: 1, input: 1_000 })
  ws.post('check')
  await turns()
  await send(1)
  await expire()
  client.reset()
  await clock.runUntil(() => events.includes('terminate normal'))
  t.strictSame([events, await countUnhandled()], [['paid', 'terminate normal'], 1])
})

// ── a stall in a drain

for (const token of [undefined, ON_OPEN_TOKEN]) {
  test(`a drain handles the messages behind a stall (${token ?? 'plain'})`, async (t, clock) => {
    const handler = { guard () {} }
    const { app, client, send, events, warnings } = await start(t, clock, { token, handler })
    await send(12_000, 1, { $call: 'payBeside', ref: 1, input: 2_000 })
    const drained = app.websock.drain()
    await clock.runUntil(() => client.closeCode !== undefined)
    const crosses = token === undefined
    if (crosses) await send(1)
    await client.send(closeFrame(1000))
    client.socket.end()
    await clock.runUntilSettled(drained)
    t.strictSame(events, [...Array(crosses ? 4 : 3).fill('paid'), 'terminate shutdown'])
    t.strictSame(warnings().filter((text) => !text.includes('has run for 5 s')), [])
  })
}

test('a drain does not wait for messages that go back to their client', async (t, clock) => {
  const { app, ws, client, send } =
    await start(t, clock, { token: TOKEN, handler: { handleInfo: hang } })
  ws.post('poll')
  await turns()
  await send(1)
  void app.websock.drain()
  t.equal(await clock.runUntil(() => client.closeCode === 1012), 5_000)
})

const WATCHERS: Record<string, unknown> = {
  'a one-way message': 'stream', 'a mutation': { $call: 'watch', ref: 1 }
}

for (const [kind, message] of Object.entries(WATCHERS)) {
  test(`${kind} that watches its signal delays a drain by 5 s`, async (t, clock) => {
    const handler = {
      async handleIn (_message: unknown, _state: unknown, { signal }: any) {
        await once(new EventTarget(), 'never', { signal })
      }
    }
    const { app, client, send } = await start(t, clock, { handler })
    await send(message)
    void app.websock.drain()
    t.equal(await clock.runUntil(() => client.closeCode !== undefined), 5_000)
    t.equal(client.closeCode, 1012)
  })
}

test('a guard admits nothing that arrives after the abort of a drain', async (t, clock) => {
  const handler = { guard: (_message: unknown, _state: unknown, ws: any) => { void ws.signal } }
  const { app, client, send, events, warnings } = await start(t, clock, { handler })
  await send(12_000)
  const drained = app.websock.drain()
  t.equal(await clock.runUntil(() => client.closeCode === 1012), 5_000, 'the client must stop')
  await send(1)
  await client.send(closeFrame(1000))
  client.socket.end()
  await clock.runUntilSettled(drained)
  t.strictSame(events, ['paid', 'terminate shutdown'])
  t.match(warnings(), [/`guard` may have seen/, /a shutdown has dropped/])
})

interface Spec {
  /** The token of a client that asks for receipts. */
  readonly token?: string | undefined
  readonly options?: WebsockOptions
  readonly handler?: UntypedRoute['websocketHandler']
}

/** Connects a client. A payment or an info takes as many milliseconds as its input says. */
async function start (t: Test, clock: FrozenClock, spec: Spec = {}) {
  const { token, options = {}, handler } = spec
  let ws: any
  const events: string[] = []
  const offsetMs = Date.now() - performance.now()
  t.capture(Date, 'now', () => offsetMs + performance.now())
  async function pay (ms: number): Promise<string> {
    await pause(ms)
    events.push('paid')
    return 'paid'
  }
  const input = { type: 'integer' } as const
  const validate = (value: unknown) => pause(100).then(() => ({ value: value as number }))
  const slowInput = { '~standard': { version: 1, vendor: 'test', validate } } as const
  const { app, logs } = await startUntyped(t, {
    schema: { websocket: { receive: {}, send: {} } },
    websocketHandler: {
      init (_args, context) {
        ws = context
        ws.subscribe('room')
      },
      handleIn: async (ms) => ws.push(await pay(ms)),
      handleInfo: (ms: number) => pause(ms).then(() => ws.push('secret')),
      terminate ({ type }) { events.push(`terminate ${type}`) },
      procedures: {
        pay: procedure.mutation({ input, handler: pay }),
        payBeside: procedure.mutation({ input, concurrent: true, handler: pay }),
        vet: procedure.mutation({ input: slowInput, handler: (ms) => pay(ms as number) }),
        watch: procedure.mutation({
          async handler (_input, { signal }) { await once(new EventTarget(), 'never', { signal }) }
        }),
        room: procedure.join({ message: input, handler: (_input, call) => call.subscribe('room') }),
        feed: procedure.stream({
          async * handler (_input, { signal }) {
            yield await once(new EventTarget(), 'never', { signal })
          }
        }),
        search: procedure.query({
          async handler () {
            await pause(1_000)
            events.push('searched')
            return 'secret'
          }
        })
      },
      ...handler
    }
  }, { websock: options, level: 'info' })
  const path = token === undefined ? '/' : `/?${askForReceipts(t, token)}`
  const client = await connectManually(t, app, {}, path)
  const send = (...messages: unknown[]) =>
    client.send(...messages.map((message) => text(JSON.stringify(message))))
  async function expire (): Promise<void> {
    ws.closeAt(Date.now() + 10, 3000, 'expired')
    await clock.advance(10)
  }
  // The heartbeat's pings are left out.
  const frames = () => wire(client).filter((frame) => !frame.startsWith('ping'))
  const messages = () => frames().filter((frame) => !frame.includes('handover'))
  const warnings = () =>
    logs.filter(({ level }) => level >= 40).map(({ err, msg }) => err?.code ?? msg)
  async function countUnhandled (): Promise<unknown> {
    await turns()
    return logs.find(({ msg }) => msg === 'websocket closed')?.['messagesUnhandled']
  }
  return { app, ws, client, send, expire, frames, messages, events, warnings, countUnhandled }
}
