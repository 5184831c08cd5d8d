// A shutdown whose time limit expires in the middle of a frame.
import type { Test } from 'tap'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { closeFrame, frame, text } from '../../helpers/raw.ts'
import { pass, Recorder } from '../../helpers/shutdown.ts'
import { until } from '../../helpers/until.ts'

const PHOTO = text('x'.repeat(1000))

/**
 * Sends `before` during a shutdown, and `after` once its time limit has expired. Returns the
 * `messagesUnhandled` of each warning.
 */
async function cutOff (
  t: Test, clock: FrozenClock, before: Buffer, after: Buffer = Buffer.alloc(0)
): Promise<unknown[]> {
  const route = await new Recorder().start(t, { closeTimeoutMs: 60_000 })
  const { socket } = route.client
  const send = async (bytes: Buffer): Promise<void> => {
    const total = (route.stats?.bytesReceived ?? 0) + bytes.length
    socket.write(bytes)
    await until(() => route.stats?.bytesReceived === total)
  }
  const drained = route.drain()
  await route.untilCloseFrame()
  await send(before)
  await pass(clock, 5000)
  await until(() => route.events.length > 0)
  t.strictSame(route.events, ['terminate shutdown'])
  await send(after)
  socket.end()
  await route.closingEntry()
  await clock.runUntilSettled(drained)
  for (const { msg } of route.warnings) t.match(msg, /^a shutdown has dropped .*terminateTimeoutMs/)
  return route.warnings.map(({ messagesUnhandled }) => messagesUnhandled)
}

for (const [name, bytes] of Object.entries({
  'the first byte of a message': PHOTO.subarray(0, 1),
  'half of a message': PHOTO.subarray(0, 500),
  'the first fragment of a message': frame(2, 'part', { fin: false })
})) {
  test(`warns about ${name}`, async (t, clock) => {
    t.strictSame(await cutOff(t, clock, bytes), [1])
  })
}

test('counts a message once if its rest arrives after the time limit', async (t, clock) => {
  const rest = Buffer.concat([PHOTO.subarray(500), text('a'), text('b')])
  t.strictSame(await cutOff(t, clock, PHOTO.subarray(0, 500), rest), [3])
})

for (const [name, bytes] of Object.entries({
  ping: frame(9, 'ping'), pong: frame(10, 'pong'), close: closeFrame(1000)
})) {
  test(`does not warn about a part of a ${name} frame`, async (t, clock) => {
    t.strictSame(await cutOff(t, clock, bytes.subarray(0, -1)), [])
  })
}
