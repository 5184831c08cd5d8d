import { mock } from 'node:test'
import t, { type Test } from 'tap'
import { messagesOf, procedure, start } from '../helpers/procedures/server.ts'
import { gate, turns } from '../helpers/until.ts'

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
