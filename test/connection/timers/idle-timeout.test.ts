import { exactTest as test } from '../../helpers/frozen-clock.ts'
import { startManual } from '../../helpers/manual-link.ts'
import { frame, text, wire } from '../../helpers/raw.ts'
import { gate } from '../../helpers/until.ts'

const OPTIONS = { idleTimeoutMs: 2_000 }
/** Connections are checked ten times per timeout. */
const CHECK_MS = 200

type Connected = Awaited<ReturnType<typeof startManual>>

const ACTIVITIES: Record<string, (connected: Connected) => unknown> = {
  'a received message': ({ client }) => client.send(text('hello')),
  'a sent message': ({ ws }) => ws.send('hello'),
  'a part of a message': ({ client }) => client.send(text('hello').subarray(0, 8))
}

for (const [activity, perform] of Object.entries(ACTIVITIES)) {
  test(`${activity} restarts the idle timeout`, async (t, clock) => {
    const connected = await startManual(t, OPTIONS, { handleIn () {} })
    await clock.advance(1_000)
    await perform(connected)
    t.equal(await clock.runUntil(() => connected.ws.signal.aborted), 2_000 + CHECK_MS)
  })
}

test('a connection that only sends pings is closed with 1000', async (t, clock) => {
  const { client, ws } = await startManual(t, OPTIONS)
  await clock.advance(1_000)
  await client.send(frame(9))
  t.equal(await clock.runUntil(() => ws.signal.aborted), 1_000 + CHECK_MS)
  t.strictSame(wire(client), ['pong', 'close 1000 idle'])
})

test('the idle timeout does not run during a download', async (t, clock) => {
  const { client, ws } = await startManual(t, OPTIONS)
  client.readSlowly()
  ws.send(Buffer.alloc(10 * 65_536))
  await clock.runUntil(() => client.frames().length > 0)
  t.notOk(ws.signal.aborted)
})

for (const work of ['callback', 'task']) {
  test(`the idle timeout does not run during a ${work}`, async (t, clock) => {
    const done = gate()
    const { client, ws } = await startManual(t, OPTIONS, {
      async handleIn (_message, _state, ws) {
        if (work === 'task') ws.run(() => done.opened)
        else await done.opened
      }
    })
    await client.send(text('work'))
    await clock.advance(5_000)
    done.open()
    t.equal(await clock.runUntil(() => ws.signal.aborted), 2_000)
  })
}

test('the idle timeout runs during a task that init has started', async (t, clock) => {
  const done = gate()
  const { ws } = await startManual(t, OPTIONS, { init (_args, ws) { ws.run(() => done.opened) } })
  t.equal(await clock.runUntil(() => ws.signal.aborted), 2_000 + CHECK_MS)
  done.open()
})
