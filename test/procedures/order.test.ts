import t from 'tap'
import { topic, typed } from '../../src/index.ts'
import { aborted, brief, procedure, start, statusError } from '../helpers/procedures/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

void t.test('calls start in order, and only serial ones hold the mailbox', async (t) => {
  const started: string[] = []
  const gates = { query: gate(), concurrent: gate(), mutation: gate() }
  const handler = (_input: unknown, { path }: { path: keyof typeof gates }): Promise<void> => {
    started.push(path)
    return gates[path].opened
  }
  const { peer } = await start(t, {
    query: procedure.query({ handler }),
    concurrent: procedure.mutation({ handler, concurrent: true }),
    mutation: procedure.mutation({ handler })
  })
  const paths = ['query', 'concurrent', 'mutation', 'query']
  for (const [ref, path] of paths.entries()) peer.call(path, ref)
  await until(() => started.length === 3)
  peer.leave(2)
  await turns()
  t.strictSame(started, ['query', 'concurrent', 'mutation'], 'a cancelled mutation still holds it')
  gates.mutation.open()
  t.strictSame(await peer.rest(), ['2 ok'])
  t.equal(started.length, 4)
  gates.concurrent.open()
  gates.query.open()
  t.strictSame(await peer.rest(), ['1 ok', '0 ok', '3 ok'])
})

void t.test('a call that is cancelled while it is queued never starts', async (t) => {
  const ran: string[] = []
  const { peer } = await start(t, {
    block: procedure.mutation({ handler: (_input, { signal }) => aborted(signal) }),
    save: procedure.mutation({ handler: (_input, { ref }) => { ran.push(ref) } })
  })
  for (const [ref, path] of ['block', 'save', 'save'].entries()) peer.call(path, ref)
  peer.leave(1)
  peer.call('save', 1)
  peer.leave(0)
  t.strictSame(await peer.rest(), ['0 ok', '1 499', '2 ok', '1 ok'])
  t.strictSame(ran, ['2', '1'])
})

/** A lock as a join, and a mutation that needs it. */
function buildLock (events: string[], saved: Promise<void>): object {
  return {
    lock: procedure.join({
      async handler (_input, { defer, revokeOn }) {
        events.push('locked')
        await revokeOn('access')
        defer(async () => {
          await turns()
          events.push('unlocked')
        })
      }
    }),
    save: procedure.mutation({
      async handler (_input, { defer, ref }) {
        events.push(`saving ${ref}`)
        defer(() => events.push(`cleaned ${ref}`))
        await saved
      }
    })
  }
}

for (const ending of ['leave', 'disconnect']) {
  void t.test(`mutations before a ${ending} still run with the lock`, async (t) => {
    const events: string[] = []
    const saved = gate()
    const terminate = (): void => { events.push('terminate') }
    const { peer } = await start(t, buildLock(events, saved.opened), { handler: { terminate } })
    await peer.enter('lock', 1)
    for (const ref of 'ab') peer.call('save', ref)
    if (ending === 'leave') peer.leave(1)
    peer.client.close()
    await until(() => events.includes('saving a'))
    await turns()
    saved.open()
    await until(() => events.includes('terminate'))
    t.strictSame(events, [
      'locked', 'saving a', 'cleaned a', 'saving b', 'cleaned b', 'unlocked', 'terminate'
    ])
  })
}

void t.test('the cleanup of a revoked join runs between two callbacks', async (t) => {
  const events: string[] = []
  const saved = gate()
  const { peer, websock } = await start(t, buildLock(events, saved.opened))
  await peer.enter('lock', 1)
  for (const ref of 'ab') peer.call('save', ref)
  await until(() => events.includes('saving a'))
  await websock.revoke('access')
  t.equal(brief(await peer.next()), '1 ended 403')
  await turns()
  await turns()
  t.strictSame(events, ['locked', 'saving a'])
  saved.open()
  await peer.rest()
  t.strictSame(events.slice(2), ['cleaned a', 'unlocked', 'saving b', 'cleaned b'])
})

void t.test('a join that replaces one with its ref waits for the cleanup', async (t) => {
  const events: string[] = []
  const { peer } = await start(t, buildLock(events, Promise.resolve()))
  for (const ref of [1, 1]) await peer.enter('lock', ref)
  t.strictSame(events, ['locked', 'unlocked', 'locked'])
})

void t.test('a cleanup that hangs blocks the mailbox for terminateTimeoutMs', async (t) => {
  const { peer, logs } = await start(t, {
    save: procedure.mutation({ handler: (_input, { defer }) => defer(() => new Promise(() => {})) })
  }, { options: { terminateTimeoutMs: 30 } })
  peer.call('save', 1)
  t.strictSame(await peer.rest(), ['1 ok'])
  t.match(logs, [{ callback: 'call.defer', err: { code: 'FST_WEBSOCK_CALLBACK_TIMEOUT' } }])
})

void t.test('when a callback outlasts the closing, cleanups start before terminate', async (t) => {
  const events: string[] = []
  const { peer } = await start(t, {
    lock: procedure.join({ handler: (_input, { defer }) => defer(() => events.push('unlocked')) }),
    hang: procedure.mutation({ handler: () => new Promise(() => {}) })
  }, {
    options: { terminateTimeoutMs: 30 },
    handler: { terminate () { events.push('terminate') } }
  })
  await peer.enter('lock', 1)
  peer.call('hang', 2)
  peer.client.close()
  await until(() => events.includes('terminate'))
  t.strictSame(events, ['unlocked', 'terminate'])
})

void t.test('setState takes effect only with a result', async (t) => {
  const { peer, logs } = await start(t, {
    set: procedure.mutation({
      input: typed(),
      handler (state, { setState }) {
        setState(state)
        if (state === 'failed') throw statusError(409)
        return state === 'unsendable' ? new Map() : null
      }
    }),
    revoked: procedure.join({
      async handler (_input, { setState, revokeOn, server }) {
        setState('revoked')
        await revokeOn('access')
        await server.websock.revoke('access')
      }
    }),
    query: procedure.query({ handler: (_input, { setState }) => setState('concurrent') })
  })
  for (const state of ['set', 'failed', 'unsendable']) peer.call('set', state, state)
  peer.join('revoked', 1)
  peer.call('query', 2)
  t.strictSame(await peer.rest(), ['set ok', 'failed 409', 'unsendable 500', '1 403', '2 500'])
  t.equal((await peer.ask('state')).result, 'set')
  t.strictSame(logs.map(({ err }) => err?.code), [
    'FST_WEBSOCK_UNSENDABLE', 'FST_WEBSOCK_INVALID_CALL'
  ])
})

const LINES = topic<{ Message: object }>('lines', { keep: { messages: 10, ms: 60_000 } })

void t.test('a reply waits for an unawaited follow, and precedes the replay', async (t) => {
  const { peer, websock } = await start(t, {
    log: procedure.join({
      message: typed(),
      handler (_input, call) {
        call.follow(LINES, { last: 5 })
        call.end()
      }
    })
  })
  await websock.broadcast(LINES, { n: 1 })
  t.match(await peer.enter('log', 1), { $reply: 1, recovered: false, position: /./ })
  t.strictSame((await peer.take(2)).map(brief), ['broadcast {"n":1}', '1 ended cleanly'])
})

/** A join whose handler waits for `proceed` if its input says so. */
function buildRoom (proceed: Promise<void>, onSubscribed: () => void): object {
  return {
    room: procedure.join({
      input: typed(),
      message: typed(),
      concurrent: true,
      async handler (input, call) {
        await call.subscribe('room')
        if (input === undefined) return
        call.send('welcome')
        onSubscribed()
        await proceed
        if (input === 'fail') throw statusError(403)
      }
    })
  }
}

void t.test('messages follow the reply of their join, and a clean end follows them', async (t) => {
  const [proceed, subscribed] = [gate(), gate()]
  const { peer, websock } = await start(t, buildRoom(proceed.opened, subscribed.open))
  await peer.enter('room', 1)
  peer.join('room', 2, 'wait')
  await subscribed.opened
  websock.broadcast('room', 'hello')
  await websock.endJoins('room')
  t.strictSame(await peer.rest(), [], 'the joins share the frame, so both wait')
  proceed.open()
  t.strictSame(await peer.rest(), [
    '2 ok', 'to 2: "welcome"', 'broadcast "hello"', '2 ended cleanly', '1 ended cleanly'
  ])
  t.match(websock.stats().routes['/']?.joins?.room, { active: 0, ended: { completed: 2 } })
})

void t.test('a rejected join receives none of its messages', async (t) => {
  const [proceed, subscribed] = [gate(), gate()]
  const { peer, websock } = await start(t, buildRoom(proceed.opened, subscribed.open))
  peer.join('room', 1, 'fail')
  await subscribed.opened
  websock.broadcast('room', 'secret')
  proceed.open()
  t.strictSame([await peer.rest(), websock.stats().subscriptions], [['1 403'], 0])
})

void t.test('above the limit on held messages, only the waiting join fails', async (t) => {
  const [proceed, subscribed] = [gate(), gate()]
  const { peer, websock, logs } = await start(t, buildRoom(proceed.opened, subscribed.open), {
    options: { maxBufferedBytes: 4_000 }
  })
  await peer.enter('room', 1)
  peer.join('room', 2, 'wait')
  await subscribed.opened
  for (let count = 0; count < 4; count++) websock.broadcast('room', 'x'.repeat(30_000))
  const frames = (await peer.rest()).map((frame) => frame.slice(0, 9)).sort()
  t.strictSame(frames, ['2 503', ...Array(4).fill('broadcast')])
  proceed.open()
  t.strictSame(await peer.rest(), [])
  t.strictSame(logs.map(({ level, topic }) => [level, topic]), [[40, 'room']])
})
