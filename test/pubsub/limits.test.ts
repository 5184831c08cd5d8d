import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { exactTest as test } from '../helpers/frozen-clock.ts'
import { startManual } from '../helpers/manual-link.ts'

const KIB = 1024
const UNTRACKABLE = { code: 'FST_WEBSOCK_UNTRACKABLE' }

interface Tracker { track (topic: string, key: string, meta: string): void }

/** Tracks an entry with this many bytes of JSON, and about half as many characters. */
function trackBytes (tracker: Tracker, address: string, key: string, bytes: number): void {
  const metaBytes = bytes - JSON.stringify(['room', key, address, '']).length
  tracker.track('room', key, 'é'.repeat(Math.floor(metaBytes / 2)) + 'x'.repeat(metaBytes % 2))
}

test('a topic name and a presence key have at most 1,024 characters', async (t) => {
  const { app, ws } = await startManual(t)
  const longest = 'é'.repeat(1024)
  t.throws(() => ws.track(`${longest}x`, 'key'), { code: 'FST_WEBSOCK_INVALID_TOPIC' })
  t.throws(() => ws.track('room', `${longest}x`), UNTRACKABLE)
  ws.track(longest, longest)
  t.equal(app.websock.presence(longest)[0]?.key, longest)
})

test('a meta has at most 8 KiB of JSON', async (t) => {
  const { app, ws } = await startManual(t)
  const largest = 'é'.repeat(4095)
  for (const tracker of [ws, app.websock] as Tracker[]) {
    t.doesNotThrow(() => tracker.track('room', 'key', largest))
    t.throws(() => tracker.track('room', 'key', `${largest}x`), UNTRACKABLE)
  }
})

for (const [options, maxKib] of [[{}, 64], [{ maxPresenceBytes: 100 * KIB }, 100]] as const) {
  test(`ws.track throws above a maxPresenceBytes of ${maxKib} KiB`, async (t) => {
    const { ws } = await startManual(t, options)
    for (let key = 0; key < maxKib; key++) trackBytes(ws, ws.id, `${key}`, KIB)
    t.throws(() => trackBytes(ws, ws.id, '0', KIB + 1), UNTRACKABLE)
  })
}

test('a node reserves the last 512 KiB of 8 MiB for connections with up to 1 KiB', async (t) => {
  const { app: { websock }, ws } =
    await startManual(t, { engine: new MemoryNetwork().createEngine() })
  websock.track('room', '0')
  const { address } = websock.presence('room')[0]!
  const keys = Array.from({ length: (8 * 1024 - 512) / 8 }, (_none, index) => `${index}`)
  for (const key of keys) trackBytes(websock, address, key, 8 * KIB)
  t.throws(() => trackBytes(websock, address, '0', 8 * KIB + 1), UNTRACKABLE)
  t.doesNotThrow(() => trackBytes(ws, ws.id, 'small', KIB))
  t.throws(() => trackBytes(ws, ws.id, 'small', KIB + 1), UNTRACKABLE)
  t.doesNotThrow(() => trackBytes(websock, address, '0', 8 * KIB - 1), 'an entry may shrink')
  // Saves the time to replicate them.
  for (const key of keys) websock.untrack('room', key)
})

test('revoke limits the status, the code and the message of its reason', async (t) => {
  const { app } = await startManual(t)
  for (const [field, valid, invalid] of [
    ['statusCode', 400, 399],
    ['statusCode', 599, 600],
    ['code', 'é'.repeat(256), 'x'.repeat(257)],
    ['message', 'é'.repeat(4096), 'x'.repeat(4097)]
  ] as const) {
    await t.resolves(app.websock.revoke('room', { [field]: valid }), field)
    const revoked = app.websock.revoke('room', { [field]: invalid })
    await t.rejects(revoked, { code: 'FST_WEBSOCK_INVALID_OPTION' }, field)
  }
})

test('engineReady waits 10 s by default', async (t, clock) => {
  const network = new MemoryNetwork()
  network.goDown()
  const { app } = await startManual(t, { engine: network.createEngine() })
  const ready = app.websock.engineReady()
  t.equal(await clock.runUntilSettled(ready), 10_000)
  t.equal(await ready, false)
})

test('ref.ask waits longer than the default on another node too', async (t, clock) => {
  const network = new MemoryNetwork()
  const own = await startManual(t, { engine: network.createEngine() })
  const other = await startManual(t, { engine: network.createEngine() })
  await clock.runUntil(() => own.app.websock.ready() && other.app.websock.ready())
  const remote = other.app.websock.ref(own.ws.id)
  const answer = remote.ask((ref) => ref, { timeoutMs: 12_000 })
  t.equal(await clock.runUntilSettled(answer), 12_000)
  await t.rejects(answer, { code: 'FST_WEBSOCK_NO_ANSWER' })
})
