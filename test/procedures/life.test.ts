import t from 'tap'
import { typed } from '../../src/index.ts'
import { aborted, brief, procedure, start, statusError } from '../helpers/procedures/server.ts'
import type { Teardown } from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

/** Starts one procedure of each kind. Each records its events, and waits for `proceed`. */
async function startWaiting (t: Teardown) {
  const events: string[] = []
  const proceed = gate()
  const wait = async (_input: unknown, call: any): Promise<string> => {
    events.push('started')
    call.signal.addEventListener('abort', () => events.push(`aborted ${call.signal.reason.code}`))
    call.defer(() => events.push('cleaned'))
    await call.revokeOn('access')
    await proceed.opened
    events.push('returned')
    return 'result'
  }
  const started = await start(t, {
    query: procedure.query({ handler: wait }),
    mutation: procedure.mutation({ handler: wait }),
    stream: procedure.stream({ async * handler (input, call) { yield await wait(input, call) } }),
    join: procedure.join({ handler: wait })
  })
  t.teardown(proceed.open)
  const begin = async (kind: string): Promise<void> => {
    const wireKind = kind === 'stream' || kind === 'join' ? kind : undefined
    started.peer.send({ $call: kind, kind: wireKind, ref: 1 })
    await until(() => events.includes('started'))
  }
  return { ...started, events, proceed, begin }
}

for (const kind of ['query', 'stream', 'join']) {
  void t.test(`a cancelled ${kind} gets 499, and is cleaned up when it settles`, async (t) => {
    const { peer, events, proceed, begin } = await startWaiting(t)
    await begin(kind)
    peer.leave(1)
    t.equal(brief(await peer.next()), '1 499')
    t.strictSame(events, ['started', 'aborted FST_WEBSOCK_CANCELLED'])
    proceed.open()
    t.strictSame(await peer.rest(), [])
    t.strictSame(events.slice(2), ['returned', 'cleaned'])
  })
}

void t.test('a cancelled mutation is aborted, and replies with its result', async (t) => {
  const { peer, events, proceed, begin } = await startWaiting(t)
  await begin('mutation')
  peer.leave(1)
  await until(() => events.includes('aborted FST_WEBSOCK_CANCELLED'))
  proceed.open()
  t.strictSame(await peer.next(), { $reply: 1, result: 'result' })
})

void t.test('a cancelled mutation that throws the abort gets 499, unlogged', async (t) => {
  const { peer, logs } = await start(t, {
    save: procedure.mutation({
      async handler (_input, { signal }) {
        await aborted(signal)
        signal.throwIfAborted()
      }
    })
  })
  peer.call('save', 1)
  peer.leave(1)
  t.strictSame([await peer.rest(), logs], [['1 499'], []])
})

for (const kind of ['query', 'mutation', 'stream', 'join']) {
  void t.test(`a disconnect aborts a running ${kind}`, async (t) => {
    const { peer, events, proceed, begin, websock } = await startWaiting(t)
    await begin(kind)
    peer.client.close()
    await until(() => events.length === 2)
    t.equal(websock.stats().subscriptions, 0)
    proceed.open()
    await until(() => events.length === 4)
    t.strictSame(events, ['started', 'aborted FST_WEBSOCK_DISCONNECTED', 'returned', 'cleaned'])
  })
}

for (const kind of ['stream', 'join']) {
  void t.test(`a revoked ${kind} without a reply gets the reason at once`, async (t) => {
    const { peer, begin, websock, proceed } = await startWaiting(t)
    await begin(kind)
    await websock.revoke('access', { code: 'REMOVED', message: 'Removed' })
    const error = { statusCode: 403, code: 'REMOVED', message: 'Removed' }
    t.strictSame(await peer.next(), { $reply: 1, error })
    proceed.open()
    t.strictSame(await peer.rest(), [])
  })
}

for (const kind of ['query', 'mutation']) {
  void t.test(`a ${kind} is not revoked, and its success does not abort it`, async (t) => {
    const { peer, events, begin, websock, proceed } = await startWaiting(t)
    await begin(kind)
    t.equal(websock.stats().subscriptions, 0)
    await websock.revoke('access')
    proceed.open()
    t.strictSame(await peer.rest(), ['1 ok'])
    t.strictSame(events, ['started', 'returned', 'cleaned'])
  })
}

const ENDS = {
  left: [[], 'FST_WEBSOCK_CANCELLED'],
  revoked: [['1 ended 403'], 'FST_WEBSOCK_UNSUBSCRIBED']
} as const

for (const [cause, [frames, code]] of Object.entries(ENDS)) {
  void t.test(`a join that is ${cause} after its reply is aborted and cleaned up`, async (t) => {
    const { peer, events, proceed, begin, websock } = await startWaiting(t)
    proceed.open()
    await begin('join')
    t.strictSame([await peer.rest(), events], [['1 ok'], ['started', 'returned']])
    if (cause === 'left') peer.leave(1)
    else await websock.revoke('access')
    t.strictSame(await peer.rest(), frames)
    t.strictSame(events.slice(2), [`aborted ${code}`, 'cleaned'])
    t.match(websock.stats().routes['/']?.joins?.join, { active: 0, ended: { [cause]: 1 } })
  })
}

void t.test('after a disconnect a queued mutation runs, and other kinds do not', async (t) => {
  const ran: string[] = []
  const handler = (_input: unknown, { path }: any): void => { ran.push(path) }
  const { peer } = await start(t, {
    block: procedure.mutation({ handler: (_input, { signal }) => aborted(signal) }),
    query: procedure.query({ handler }),
    stream: procedure.stream({ handler }),
    join: procedure.join({ handler }),
    mutation: procedure.mutation({ handler })
  }, { handler: { terminate () { ran.push('terminate') } } })
  peer.call('block', 1)
  peer.call('query', 2)
  peer.stream('stream', 3)
  peer.join('join', 4)
  peer.call('mutation', 5)
  peer.client.close()
  await until(() => ran.includes('terminate'))
  t.strictSame(ran, ['mutation', 'terminate'])
})

void t.test('cleanups run once, in reverse order, even if one throws', async (t) => {
  const events: unknown[] = []
  const { peer, logs } = await start(t, {
    save: procedure.mutation({
      handler (_input, { defer, signal }) {
        defer(() => events.push(['first', signal.aborted]))
        defer(() => { throw new Error('bug') })
        defer(async () => events.push(await Promise.resolve('last')))
        throw statusError(409)
      }
    })
  })
  peer.call('save', 1)
  t.strictSame(await peer.rest(), ['1 409'])
  t.strictSame(events, ['last', ['first', true]])
  t.match(logs, [{ callback: 'call.defer', procedure: 'save', err: { message: 'bug' } }])
})

void t.test('after its end, the methods of a join do nothing, and a cleanup runs', async (t) => {
  let kept: any
  const { peer, websock } = await start(t, {
    room: procedure.join({ message: typed(), handler (_input, call) { kept = call } })
  })
  await peer.enter('room', 1)
  peer.leave(1)
  await peer.rest()
  const cleaned = gate()
  kept.defer(cleaned.open)
  kept.track('room', 'ann')
  kept.send('late')
  kept.end(statusError(400))
  await Promise.all([kept.subscribe('room'), kept.revokeOn('access'), cleaned.opened])
  const { subscriptions, presence } = websock.stats()
  t.strictSame([await peer.rest(), subscriptions, presence.here], [[], 0, 0])
})

void t.test('call.ref is the key, or else the ref as a string, or else random', async (t) => {
  const { peer } = await start(t, { ref: procedure.query({ handler: (_input, { ref }) => ref }) })
  for (const fields of [{ ref: 1, key: 'k' }, { ref: 2 }, {}]) {
    peer.send({ $call: 'ref', ...fields })
  }
  t.match((await peer.take(3)).map(({ result }) => result), [/^k$/, /^2$/, /^[\da-f-]{36}$/])
})

void t.test('a shutdown aborts a stream without a reply, and cleans up first', async (t) => {
  const events: string[] = []
  const { peer, server } = await start(t, {
    feed: procedure.stream({
      async * handler (_input, { defer, signal }) {
        defer(() => events.push('stream cleaned'))
        yield 1
        await aborted(signal)
      }
    }),
    lock: procedure.join({ handler: (_input, { defer }) => defer(() => events.push('unlocked')) })
  }, {
    options: { terminateTimeoutMs: 2_000 },
    handler: { terminate () { events.push('terminate') } }
  })
  await peer.enter('lock', 1)
  peer.stream('feed', 2)
  await peer.next()
  await server.app.close()
  t.strictSame(events, ['stream cleaned', 'unlocked', 'terminate'])
  await t.rejects(peer.next(), /closed 1012/)
})
