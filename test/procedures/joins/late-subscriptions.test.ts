import t, { type Test } from 'tap'
import { typed } from '../../../src/index.ts'
import { brief, procedure, start, type RouteSpec } from '../../helpers/procedures/server.ts'
import { turns } from '../../helpers/until.ts'

const CHANNELS = Array.from({ length: 300 }, (_, i) => `channel ${i}`)
/** The updates that a join sends immediately, before it coalesces them. */
const IMMEDIATE = 16

/** Joins, and returns the `call` of the join. Timers that start later run only with `runTimers`. */
async function startInbox (t: Test, spec?: RouteSpec) {
  let call: any
  const inbox = procedure.join({ message: typed(), handler (_input, given) { call = given } })
  const { peer, websock } = await start(t, { inbox }, spec)
  await peer.enter('inbox', 1)
  const withHeldTimers = async (run: () => unknown): Promise<() => void> => {
    const timers = t.capture(globalThis, 'setTimeout', () => ({ unref: () => ({}) }))
    await run()
    const started = timers()
    timers.restore()
    return () => { for (const { args } of started) args[0]() }
  }
  return { peer, websock, call, withHeldTimers }
}

void t.test('many late subscriptions share one update, which precedes their message', async (t) => {
  const { peer, websock, call, withHeldTimers } = await startInbox(t)
  const runTimers = await withHeldTimers(async () => {
    for (const channel of CHANNELS) {
      await call.subscribe(channel)
      await turns()
    }
  })
  websock.broadcast('channel 0', 'known')
  websock.broadcast('channel 299', 'new')
  websock.broadcast('channel 298', 'listed')
  runTimers()

  const [known, update, added, listed] = (await peer.take(IMMEDIATE + 4)).slice(IMMEDIATE)
  t.strictSame([known, added, listed].map(brief), [
    'broadcast "known"', 'broadcast "new"', 'broadcast "listed"'
  ])
  t.equal(new Set(update.topics).size, CHANNELS.length)
  t.strictSame(update.topics.slice(-2), [listed.$topic, added.$topic])
  t.strictSame(await peer.rest(), [])
})

void t.test('a coalesced update is also sent if no message needs it', async (t) => {
  const { peer, call } = await startInbox(t)
  for (const channel of CHANNELS) call.subscribe(channel)

  t.equal((await peer.take(IMMEDIATE + 1)).at(-1).topics.length, CHANNELS.length)
})

void t.test('a join that has ended gets no coalesced update', async (t) => {
  const { peer, call, withHeldTimers } = await startInbox(t)
  const runTimers = await withHeldTimers(() => CHANNELS.map((channel) => call.subscribe(channel)))
  call.end()
  runTimers()

  t.strictSame((await peer.rest()).slice(IMMEDIATE), ['1 ended cleanly'])
})

void t.test('a join fails if the codec rejects its coalesced update', async (t) => {
  const encode = (frame: any): string => {
    if (frame.topics?.length > IMMEDIATE) throw new Error('too long')
    return JSON.stringify(frame)
  }
  const codec = { opcode: 'text', encode, decode: JSON.parse } as const
  const { peer, call } = await startInbox(t, { options: { codec } })
  for (const channel of CHANNELS) call.subscribe(channel)

  t.equal(brief((await peer.take(IMMEDIATE + 1)).at(-1)), '1 ended 500')
})
