import { once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import type { TerminateReason } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { KIB, MIB } from '../../helpers/memory.ts'
import { startRoute, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

/** With these options, queued infos may use 8 MiB, and 64 MiB during a burst. */
const LIMITS = { maxBufferedBytes: 256 * KIB, maxMailboxBytes: 256 * KIB, closeTimeoutMs: 50 }
/** More than the kernel accepts in one write. */
const DOWNLOAD = Buffer.alloc(16 * MIB)
const SLOW_PEER = [{ type: 'error', code: 1013, error: { code: 'FST_WEBSOCK_SLOW_PEER' } }]

/** Connects a client that is sent every info, and is behind because of a large first message. */
async function connectViewer (t: Teardown) {
  const seen = { infos: 0, reasons: [] as TerminateReason[] }
  const server = await startRoute(t, {
    init: (_args, ws) => { ws.subscribe('images') },
    handleInfo: (image, _state, ws) => {
      seen.infos++
      return ws.push(image as Buffer)
    },
    terminate: (reason) => { seen.reasons.push(reason) }
  }, LIMITS)
  const client = await connect(t, server.url('/'))
  const publish = (images: number): void => {
    for (let n = 0; n < images; n++) server.app.websock.publish('images', Buffer.alloc(MIB))
  }
  client.socket.pause()
  server.app.websock.publish('images', DOWNLOAD)
  await until(() => seen.infos === 1)
  return { client, seen, publish }
}

void t.test('a client that reads survives a burst in one tick', async (t) => {
  const { client, seen, publish } = await connectViewer(t)
  publish(20)
  client.socket.resume()
  await until(() => client.received.length === 21 || seen.reasons.length > 0)
  t.strictSame(seen.reasons, [])
})

void t.test('a client that reads survives a burst that spans many turns', async (t) => {
  const { client, seen, publish } = await connectViewer(t)
  publish(7)
  client.socket.resume()
  await once(client.socket, 'message')
  for (let turn = 0; turn < 8; turn++) {
    publish(4)
    await nextTurn()
  }
  await until(() => client.received.length === 40 || seen.reasons.length > 0)
  t.strictSame(seen.reasons, [])
})

void t.test('a client that does not read is closed after a single burst', async (t) => {
  const { seen, publish } = await connectViewer(t)
  publish(20)
  await until(() => seen.reasons.length > 0)
  t.match(seen.reasons, SLOW_PEER)
})

void t.test('a client that reads is closed at eight times the limit', async (t) => {
  const { client, seen, publish } = await connectViewer(t)
  publish(7)
  client.socket.resume()
  await once(client.socket, 'message')
  let published = 7
  while (seen.reasons.length === 0 && published < 400) {
    publish(16)
    published += 16
    await nextTurn()
  }
  t.match(seen.reasons, SLOW_PEER)
  t.ok(published - seen.infos <= 64 + 2 * 16, `${published - seen.infos} infos were queued`)
})
