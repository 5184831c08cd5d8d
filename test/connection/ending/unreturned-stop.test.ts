// A `ws.stop` closes the connection even if its result is not returned.
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { connect as connectClient } from '../../../src/client/index.ts'
import { topic, typed } from '../../../src/index.ts'
import { drive } from '../../../src/testing/index.ts'
import { connectAndSend } from '../../helpers/client.ts'
import { aborted, procedure, start } from '../../helpers/procedures/server.ts'
import { startRoute, startUntyped, type Handler } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

const BANNED = { code: 4403, reason: 'banned' }
const ban = (ws: any): unknown => ws.stop('normal', [4403, 'banned'], 'goodbye')

/** Sends two messages, and resolves with what has happened when `terminate` has run. */
async function outcomeOf (t: Test, handler: Handler) {
  const handled: unknown[] = []
  const states: unknown[] = []
  const { url, logs } = await startRoute(t, {
    handleIn ({ data }) { handled.push(data) },
    terminate (_reason, state) { states.push(state) },
    ...handler
  })
  const client = await connectAndSend(t, url('/'), 'first', 'second')
  const closed = await client.closed
  await until(() => states.length > 0)
  const logged = logs.map(({ err, msg }) => err?.code ?? err?.message ?? msg)
  return { closed, received: client.received, handled, state: states[0], logged }
}

const REJECTED =
  { closed: BANNED, received: ['goodbye'], handled: [], state: undefined, logged: [] }

const SEQUELS: Record<string, (ws: any) => unknown> = {
  'returns nothing': () => {},
  'returns a push': (ws) => ws.push('private'),
  'returns another stop': (ws) => ws.stop('normal', 1000, 'private'),
  closes: (ws) => ws.close(),
  sends: (ws) => { ws.send('private') },
  'starts a task': (ws) => { ws.run(() => ws.send('private')) },
  asks: (ws) => { ws.ask((ref: string) => `private ${ref}`).catch(() => {}) },
  subscribes (ws) {
    ws.subscribe('room')
    ws.server.websock.broadcast('room', 'private')
  },
  'waits for the close': (ws) => aborted(ws.signal)
}

for (const callback of ['init', 'guard', 'handleIn']) {
  for (const [name, goOn] of Object.entries(SEQUELS)) {
    void t.test(`${callback} stops and then ${name}`, async (t) => {
      function run (...args: unknown[]): unknown {
        ban(args.at(-1))
        return goOn(args.at(-1))
      }
      async function runLater (...args: unknown[]): Promise<unknown> {
        await turns()
        return run(...args)
      }
      t.strictSame(await outcomeOf(t, { [callback]: run }), REJECTED)
      t.strictSame(await outcomeOf(t, { [callback]: runLater }), REJECTED, 'async')
    })
  }
}

for (const procedures of [undefined, { ping: procedure.query({ handler: () => 'pong' }) }]) {
  const route = procedures === undefined ? 'without' : 'with'
  void t.test(`a stopped client joins no topic, on a route ${route} procedures`, async (t) => {
    const seen: unknown[] = []
    const { url } = await startUntyped(t, {
      schema: { websocket: { receive: typed(), send: typed() } },
      websocketHandler: {
        ...procedures && { procedures },
        handleIn (_message, _state, ws) {
          const { websock } = ws.server
          ws.track('room', 'before')
          ban(ws)
          ws.subscribe('room')
          ws.track('room', 'after')
          seen.push(websock.stats().subscriptions)
          seen.push(...websock.presence('room').map(({ key }: { key: string }) => key))
        }
      }
    })
    t.strictSame(await (await connectAndSend(t, url('/'), {})).closed, BANNED)
    t.strictSame(seen, [0, 'before'])
  })
}

void t.test('a join that has stopped adds no presence entry', async (t) => {
  let entries: unknown
  const enter = procedure.join({
    handler (_input, call) {
      ban(call.ws)
      call.track('room', 'banned')
      entries = call.server.websock.presence('room')
    }
  })
  const { peer } = await start(t, { enter })
  peer.join('enter', 1)
  t.strictSame(await peer.client.closed, BANNED)
  t.strictSame(entries, [])
})

void t.test('terminate receives the state that init returns after the stop', async (t) => {
  const outcome = await outcomeOf(t, {
    init (_args, ws) {
      ban(ws)
      return ws.push('private', 'lock')
    }
  })
  t.strictSame(outcome, { ...REJECTED, state: 'lock' })
})

void t.test('terminate receives the state of a stop that has closed before', async (t) => {
  const outcome = await outcomeOf(t, {
    async init (_args, ws) {
      ws.stop('normal', [4403, 'banned'], 'goodbye', 'lock')
      await aborted(ws.signal)
    }
  })
  t.strictSame(outcome, { ...REJECTED, state: 'lock' })
})

void t.test('a later exception is logged, and does not replace the code', async (t) => {
  const outcome = await outcomeOf(t, {
    handleIn (_message, _state, ws) {
      ban(ws)
      throw new Error('no user')
    }
  })
  t.strictSame(outcome, { ...REJECTED, logged: ['no user'] })
})

for (const isGuardRunning of [false, true]) {
  const when = isGuardRunning ? 'during a guard' : 'between callbacks'
  void t.test(`a task stops ${when}`, async (t) => {
    const due = gate()
    const outcome = await outcomeOf(t, {
      guard (_message, _state, ws) {
        ws.run(() => due.opened.then(() => ban(ws)))
        void turns().then(due.open)
        return isGuardRunning ? aborted(ws.signal) : undefined
      },
      handleIn () { t.notOk(isGuardRunning, 'no message passes the running guard') }
    })
    t.strictSame(outcome, REJECTED)
  })
}

void t.test('an invalid stop in a task closes with 1011', async (t) => {
  const { closed, logged } = await outcomeOf(t, {
    init (_args, ws) { ws.run(() => turns().then(() => ws.stop('normal', 1005))) }
  })
  t.strictSame([closed.code, logged], [1011, ['FST_WEBSOCK_UNSENDABLE']])
})

void t.test('a stop of handleDrain still lets the queued messages be handled', async (t) => {
  const handled: unknown[] = []
  const slow = gate()
  const { app, url } = await startRoute(t, {
    async handleIn ({ data }) {
      await slow.opened
      handled.push(data)
    },
    async handleDrain (_drain, _state, ws) {
      ws.stop('restart')
      await turns()
    }
  })
  const client = await connectAndSend(t, url('/'), 'first', 'second')
  await until(() => app.websock.stats().routes['/']?.messagesReceived === 2)
  const closed = app.close()
  await turns()
  slow.open()
  await closed
  t.strictSame([(await client.closed).code, handled], [1012, ['first', 'second']])
})

void t.test('a stop follows the appends of its callback', async (t) => {
  const history = topic('history', { keep: { messages: 10, ms: 60_000 } })
  let isStored = false
  const { url } = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      async handleIn (_message, _state, ws) {
        void ws.append(history, { text: 'last' }, { id: 'last' }).then(() => { isStored = true })
        ban(ws)
        await aborted(ws.signal)
        t.ok(isStored)
      }
    }
  })
  t.plan(2)
  t.strictSame(await (await connectAndSend(t, url('/'), {})).closed, BANNED)
})

const stopCall = (_input: unknown, { ws }: any): void => { ws.stop('normal', [4403, 'banned']) }
async function stopCallLater (input: unknown, call: any): Promise<void> {
  await turns()
  stopCall(input, call)
}

for (const [timing, stop] of Object.entries({ sync: stopCall, async: stopCallLater })) {
  const forbidden = (): never => { throw new Error('the handler has run') }
  const handler = (input: unknown, call: any): unknown =>
    stop(input, call)?.then(() => 'private') ?? 'private'
  const CALLS: Record<string, [kind: string | undefined, definition: object]> = {
    'the middleware of a mutation':
      [undefined, procedure.use(stop).mutation({ handler: forbidden })],
    'the middleware of a concurrent mutation':
      [undefined, procedure.use(stop).mutation({ concurrent: true, handler: forbidden })],
    'a mutation': [undefined, procedure.mutation({ handler })],
    'a concurrent mutation': [undefined, procedure.mutation({ concurrent: true, handler })],
    'a query': [undefined, procedure.query({ handler })],
    'a join': ['join', procedure.join({ handler })],
    'a stream': ['stream', procedure.stream({
      message: typed(),
      async * handler (input, call) { yield await handler(input, call) }
    })]
  }
  for (const [name, [kind, secret]] of Object.entries(CALLS)) {
    void t.test(`${name} stops (${timing}), while a later call blocks the mailbox`, async (t) => {
      const block = procedure.join({ handler: (_input, { signal }) => aborted(signal) })
      const { peer, logs } = await start(t, { secret, block })
      peer.send({ $call: 'secret', kind, ref: 1 })
      peer.join('block', 2)
      t.strictSame(await peer.client.closed, BANNED)
      await turns()
      t.strictSame([peer.client.received, logs], [[], []])
    })
  }
}

void t.test('no receipt confirms a message whose guard has stopped', async (t) => {
  const { url } = await startRoute(t, {
    guard ({ data }, _state, ws) { if (String(data).includes('forbidden')) ban(ws) },
    handleIn () {}
  })
  const reported: unknown[] = []
  const client = connectClient(url('/'), {
    WebSocket,
    onDrop: (message) => reported.push([message, 'dropped']),
    onLost: (message, reason) => reported.push([message, reason])
  })
  t.teardown(() => client.close())
  await until(() => client.getSnapshot().status === 'open')
  for (const message of ['allowed', 'forbidden', 'later']) client.send(message)
  await until(() => reported.length === 2)
  t.strictSame(reported.sort(), [['forbidden', 'failed'], ['later', 'dropped']])
})

void t.test('a step of drive resolves after the close', async (t) => {
  const websocketHandler: Handler = {
    async handleIn (_message, _state, ws) {
      ban(ws)
      await aborted(ws.signal)
    }
  }
  await using driven = await drive({ websocketHandler })
  t.equal((await driven.receiveRaw('hello')).length, 1)
  t.strictSame(driven.end, { type: 'normal' })
})
