import { duplexPair, type Duplex } from 'node:stream'
import t from 'tap'
import type { WebsockStats } from '../../src/index.ts'
import { countIterationSteps } from '../helpers/iteration-steps.ts'
import { handshake } from '../helpers/raw.ts'
import { startRoute } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

void t.test('the work of stats() does not grow with the number of connections', async (t) => {
  let opened = 0
  const server = await startRoute(t, {
    init (_args, ws) {
      ws.subscribe('all')
      // 1,000 paused readers, many more than are listed.
      if (++opened <= 1000) ws.pause()
    }
  })
  const stats = (): WebsockStats => server.app.websock.stats()
  const streams: Duplex[] = []
  t.teardown(() => { for (const stream of streams) stream.destroy() })
  const openUpTo = async (count: number): Promise<void> => {
    // In-process streams, because a process may not be allowed so many sockets.
    while (streams.length < count) {
      const [client, socket] = duplexPair()
      server.app.server.emit('connection', socket)
      client.on('error', () => {}).resume()
      client.write(handshake('/'))
      streams.push(socket)
      if (streams.length % 100 === 0) await untilAllAreOpen()
    }
  }
  const untilAllAreOpen = (): Promise<void> =>
    until(() => stats().routes['/']?.connections.open === streams.length, 'all are open')
  const steps = countIterationSteps(t)
  const stepsOfStats = (): number => {
    const before = steps()
    stats()
    return steps() - before
  }

  await openUpTo(1000)
  const few = stepsOfStats()
  await openUpTo(10_000)
  const many = stepsOfStats()
  const { heldReaders, subscriptions } = stats()
  t.strictSame([heldReaders.count, heldReaders.first.length, subscriptions], [1000, 10, 10_000])
  t.ok(few > 0, 'the steps are counted')
  t.equal(many, few, 'it takes as many steps with 10,000 connections as with 1,000')
})
