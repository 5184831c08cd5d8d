import { duplexPair, type Duplex } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import type { WebsockStats } from '../../src/index.ts'
import { handshake } from '../helpers/raw.ts'
import { startRoute } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

void t.test('stats() stays fast with 10,000 connections', { timeout: 240_000 }, async (t) => {
  const server = await startRoute(t, {
    init (_args, ws) {
      ws.subscribe('all')
      // 1,000 paused readers, many more than are listed.
      if (stats().heldReaders.count < 1000) ws.pause()
    }
  })
  const stats = (): WebsockStats => server.app.websock.stats()
  const streams: Duplex[] = []
  t.teardown(() => { for (const stream of streams) stream.destroy() })
  /** The CPU time of 1,000 calls, in ms. */
  const measure = (): number => {
    const before = process.cpuUsage()
    for (let n = 0; n < 1000; n++) stats()
    const { user, system } = process.cpuUsage(before)
    return (user + system) / 1000
  }
  // In-process streams, because a process may not be allowed so many sockets.
  for (let n = 0; n < 10_000; n++) {
    const [client, socket] = duplexPair()
    server.app.server.emit('connection', socket)
    client.on('error', () => {}).resume()
    client.write(handshake('/'))
    streams.push(socket)
    if (n % 100 === 0) await nextTurn()
  }
  await until(() => stats().routes['/']?.connections.open === 10_000, 'not all are open')
  const { heldReaders, subscriptions } = stats()
  t.strictSame([heldReaders.count, heldReaders.first.length, subscriptions], [1000, 10, 10_000])
  const ms = Math.min(measure(), measure(), measure())
  t.ok(ms < 1000, `${ms} ms for 1,000 calls: less than 1 ms each`)
})
