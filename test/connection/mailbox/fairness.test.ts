import t from 'tap'
import { setImmediate as turn } from 'node:timers/promises'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import type { PresenceEntry } from '../../../src/index.ts'
import { connect, connectAndSend } from '../../helpers/client.ts'
import { startRoute } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

const numbers = (n: number): string[] => Array.from({ length: n }, (_, i) => String(i))

void t.test('a burst of 1,500 frames is handled while other events arrive', async (t) => {
  for (const other of ['an interval', 'a publication', 'presence', 'a ref', 'a broadcast']) {
    let [otherCalls, handled] = [0, 0]
    const count = (): void => { otherCalls++ }
    const [first, released] = [gate(), gate()]
    const server = await startRoute(t, {
      init: (_args, ws) => {
        ws.subscribe('room')
        if (other === 'an interval') ws.postInterval('tick', 1)
        return ws.push(ws.ref.address)
      },
      handleIn: async (message, _state, ws) => {
        if (++handled === 1) {
          first.open()
          await released.opened
        }
        await turn()
        return ws.push(message)
      },
      handleInfo: count,
      handlePresence: count
    })
    const client = await connect(t, server.url('/'))
    const address = String(await client.next())
    for (const n of numbers(1500)) client.send(n)
    await first.opened
    // The answers show that the server's event loop has turned, so reading has stopped.
    for (let i = 0; i < 20; i++) await server.app.inject('/')
    const { websock } = server.app
    if (other === 'a publication') websock.publish('room', 'news')
    if (other === 'presence') websock.track('room', 'ann')
    if (other === 'a ref') t.ok(websock.ref(address).post('info'))
    if (other === 'a broadcast') websock.broadcast('room', 'hello')
    released.open()
    const answers: unknown[] = []
    while (answers.length < 1500) {
      const answer = await client.next()
      if (answer !== 'hello') answers.push(answer)
    }
    t.strictSame(answers, numbers(1500), other)
    t.equal(otherCalls > 0, other !== 'a broadcast', 'the handler was called for the event')
  }
})

void t.test('the default limit accepts 16,384 infos in one tick, but no more', async (t) => {
  const server = await startRoute(t, {
    init: (_args, ws) => { ws.subscribe('room'); return ws.push('ready') },
    handleInfo: (info, _state, ws) => ws.push(String(info))
  })
  const clients = await Promise.all([1, 2, 3].map(() => connect(t, server.url('/'))))
  for (const client of clients) t.equal(await client.next(), 'ready')
  for (let i = 0; i < 16_384; i++) server.app.websock.publish('room', i)
  for (const client of clients) {
    const got: unknown[] = []
    while (got.length < 16_384) got.push(await client.next())
    t.equal(got.join(), numbers(16_384).join())
  }
  for (let i = 0; i < 16_385; i++) server.app.websock.publish('room', i)
  for (const client of clients) t.equal((await client.closed).code, 1013)
})

void t.test('gaps and presence diffs are coalesced while infos are dropped', async (t) => {
  const network = new MemoryNetwork()
  const [holds, released] = [gate(), gate()]
  const view = new Map<string, PresenceEntry>()
  const gaps: number[] = []
  let dropped = 0
  const engine = network.createEngine()
  const options = { infoOverflow: 'drop', maxMailboxInfos: 10, engine } as const
  const server = await startRoute(t, {
    init: (_args, ws) => { ws.subscribe('room'); return ws.push('ready') },
    handleInfo: async (info, _state, ws) => {
      dropped = ws.droppedInfos
      if (info === 'last') return ws.push('last')
      if (info !== 'hold') return
      holds.open()
      await released.opened
    },
    handleGap: ({ ms }) => { gaps.push(ms) },
    handlePresence: ({ joins, leaves }) => {
      for (const { key } of leaves) view.delete(key)
      for (const { key, meta, address } of joins) view.set(key, { key, meta, address })
    }
  }, {}, { websock: options })
  const { websock } = server.app
  const client = await connect(t, server.url('/'))
  t.equal(await client.next(), 'ready')
  t.equal(await websock.subscriptionReady('room'), true)
  websock.publish('room', 'hold')
  await holds.opened
  for (let round = 0; round < 20; round++) {
    for (let i = 0; i < 20; i++) websock.publish('room', i)
    websock.track('room', `user ${round}`, { round })
    if (round % 3 === 0) websock.untrack('room', `user ${round - 1}`)
    if (round % 5 === 0) websock.track('room', 'ann', { round })
    await turn()
    await turn()
  }
  const lostBy: number[] = []
  for (let i = 0; i < 2; i++) {
    network.goDown()
    await until(() => !websock.ready(), 'the network is down')
    lostBy.push(performance.now())
    network.goUp()
    await until(() => websock.ready(), 'the network is up')
  }
  await turns()
  t.equal(view.size, 0, 'no presence diff is handled while the callback runs')
  const lostMs = performance.now() - (lostBy[0] ?? 0)
  released.open()
  await until(() => gaps.length > 0, 'handleGap is called')
  await turns()
  t.equal(gaps.length, 1, 'handleGap is called once for two gaps')
  t.ok((gaps[0] ?? 0) >= lostMs, 'its duration starts at the first outage')
  const byKey = (one: PresenceEntry, two: PresenceEntry): number => (one.key < two.key ? -1 : 1)
  t.strictSame([...view.values()].sort(byKey), websock.presence('room').sort(byKey))
  t.ok(view.size > 10)
  websock.publish('room', 'last')
  t.equal(await client.next(), 'last')
  t.equal(dropped, 20 * 20 - 10, 'infos were dropped and counted')
})

void t.test('queued drains become one handleDrain with the shortest timeout', async (t) => {
  const { opened, open } = gate()
  const drains: number[] = []
  const server = await startRoute(t, {
    handleIn: () => opened,
    handleDrain: ({ timeoutMs }) => { drains.push(timeoutMs) }
  })
  const client = await connectAndSend(t, server.url('/'), 'hold')
  await until(() => server.app.websock.stats().routes['/']?.messagesReceived === 1)
  const ends = [5000, 3000, 4000].map((timeoutMs) => server.app.websock.drain({ timeoutMs }))
  await turn()
  open()
  t.equal((await client.closed).code, 1012)
  await Promise.all(ends)
  t.strictSame(drains, [3000])
})
