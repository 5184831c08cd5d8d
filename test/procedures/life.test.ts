import { mock } from 'node:test'
import t, { type Test } from 'tap'
import { typed } from '../../src/index.ts'
import {
  aborted, brief, messagesOf, procedure, start, statusError
} from '../helpers/procedures/server.ts'
import type { Teardown } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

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

void t.test('a mutation does not start in the same tick as the last cleanup', async (t) => {
  let isLocked = false
  async function release (): Promise<void> {
    await Promise.resolve()
    isLocked = false
  }
  const write = procedure.mutation({
    handler (_input, { defer }) {
      if (isLocked) throw new Error('locked')
      isLocked = true
      defer(() => { void release() })
    }
  })
  const { peer } = await start(t, { write })
  for (const ref of [1, 2, 3]) peer.call('write', ref)
  t.strictSame(await peer.rest(), ['1 ok', '2 ok', '3 ok'])
})

void t.test('a call that waits for a cleanup is dropped if the server closes', async (t) => {
  const [cleaned, ended] = [gate(), gate()]
  const steps: string[] = []
  const write = procedure.mutation({
    handler (_input, { defer, ws }) {
      steps.push('write')
      defer(() => cleaned.opened)
      ws?.signal.addEventListener('abort', cleaned.open)
    }
  })
  const { peer } = await start(t, { write }, {
    options: { rateLimit: { messages: 2, intervalMs: 3_600_000 } },
    handler: { guard () { steps.push('guard') }, terminate: ended.open }
  })
  for (const ref of [1, 2, 3]) peer.call('write', ref)
  await ended.opened
  t.strictSame(steps, ['guard', 'write'])
})

const TIMEOUT_MS = 60_000

/** Leaves a stream and a join that never finish cleaning up, under the manual's fake timers. */
async function leaveHangingCalls (t: Test): Promise<() => unknown[]> {
  const never = gate()
  const { peer, logs } = await start(t, {
    feed: procedure.stream({ async * handler () { yield await never.opened } }),
    room: procedure.join({ handler: (_input, call) => { call.defer(() => never.opened) } })
  }, { options: { terminateTimeoutMs: TIMEOUT_MS } })
  peer.stream('feed', 1)
  peer.join('room', 2)
  await peer.rest()
  mock.timers.enable({ apis: ['Date', 'setTimeout'], now: Date.now() })
  t.teardown(() => {
    mock.timers.reset()
    never.open()
  })
  for (const ref of [1, 2]) peer.leave(ref)
  await peer.take(1)
  await turns()
  return () => messagesOf(logs)
}

async function tick (ms: number): Promise<void> {
  mock.timers.tick(ms)
  await turns()
}

const BOTH_EXPIRED = [/a stream has not stopped/, /a websocket callback failed/]

void t.test('terminateTimeoutMs expires under fake timers', async (t) => {
  const logged = await leaveHangingCalls(t)
  await tick(TIMEOUT_MS)
  // A busy machine may have stalled.
  await tick(TIMEOUT_MS / 2)
  t.match(logged(), BOTH_EXPIRED)
})

void t.test('a stall of the process does not count towards it', async (t) => {
  const logged = await leaveHangingCalls(t)
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400)
  await tick(TIMEOUT_MS)
  t.strictSame(logged(), [])
  await tick(TIMEOUT_MS / 2)
  t.match(logged(), BOTH_EXPIRED)
})
