import t from 'tap'
import type { WebsockOptions } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect, type Client } from '../helpers/client.ts'
import { startNode, startTwo } from '../helpers/pubsub/cluster.ts'
import { startRoute, startServer, type Teardown } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

void t.test('what a listener publishes is delivered after the current publication', async (t) => {
  const network = new MemoryNetwork()
  const [one, two] = await startTwo(t, () => network.createEngine())
  const { websock } = one.app
  const [first, second, remote]: [unknown[], unknown[], unknown[]] = [[], [], []]
  websock.subscribe<number>('r', {
    handleInfo: (info) => { if (first.push(info) < 3) websock.publish('r', info + 1) }
  })
  websock.subscribe('r', { handleInfo: (info) => { second.push(info) } })
  two.app.websock.subscribe('r', { handleInfo: (info) => { remote.push(info) } })
  const client = await one.join('r')
  await until(() => websock.ready() && two.app.websock.ready())
  websock.publish('r', 1)
  t.strictSame([first, second], [[1, 2, 3], [1, 2, 3]], 'within the first call of publish')
  for (const n of [1, 2, 3]) t.equal(await client.next(), `info ${n}`)
  await until(() => remote.length === 3, 'all publications on the other node')
  t.strictSame(remote, [1, 2, 3])
})

void t.test('a listener may subscribe and unsubscribe while it is called', async (t) => {
  const { app: { websock } } = await startNode(t, undefined)
  const calls: string[] = []
  const again = {
    handleInfo: () => {
      calls.push('again')
      websock.unsubscribe('r', again)
      if (calls.length < 100) websock.subscribe('r', again)
    }
  }
  const left = { handleInfo: () => { calls.push('left') } }
  const other = {
    handleInfo: () => {
      calls.push('other')
      websock.unsubscribe('r', left)
      websock.subscribe('r', { handleInfo: () => { calls.push('new') } })
    }
  }
  for (const listener of [again, other, left]) websock.subscribe('r', listener)
  websock.publish('r', 1)
  t.strictSame(calls.splice(0), ['again', 'other'])
  websock.publish('r', 2)
  t.strictSame(calls.sort(), ['again', 'new', 'other'])
})

const nested = (levels: number): string => `${'['.repeat(levels)}${']'.repeat(levels)}`

void t.test('track rejects a meta above 64 levels, and 64 levels replicate', async (t) => {
  const network = new MemoryNetwork()
  const [one, two] = await startTwo(t, () => network.createEngine())
  for (const levels of [65, 4096]) {
    const track = (): void => one.app.websock.track('r', 'deep', JSON.parse(nested(levels)))
    t.throws(track, { code: 'FST_WEBSOCK_UNTRACKABLE' })
  }
  const arrives = (count: number) => until(() => two.app.websock.presence('r').length === count)
  one.app.websock.track('r', 'good', JSON.parse(nested(64)))
  await arrives(1)
  // The other node has missed a change, so it asks for all entries and compares them.
  network.goDown()
  one.app.websock.track('r', 'missed')
  await turns()
  network.goUp()
  await arrives(2)
})

void t.test('app.close() flushes pending publications before it stops the engine', async (t) => {
  const engine = new MemoryNetwork().createEngine()
  const calls: string[] = []
  const slow = {
    ...engine,
    async publish (topic: string, payload: Uint8Array) {
      for (let turns = 0; turns < 50; turns++) await new Promise(setImmediate)
      await engine.publish(topic, payload)
      if (topic === 't:news') calls.push('published')
    },
    async stop () {
      calls.push('stopped')
      await engine.stop()
    }
  }
  const { app } = await startServer(t, () => {}, { websock: { engine: slow } })
  await app.websock.engineReady()
  app.websock.publish('news', 1)
  await app.close()
  t.strictSame(calls, ['published', 'stopped'])
})

async function startWebsock (t: Teardown, options: WebsockOptions = {}) {
  const { app } = await startServer(t, () => {}, { websock: options })
  return app.websock
}

void t.test('engineReady is false on timeout, and true once the engine connects', async (t) => {
  const network = new MemoryNetwork()
  network.goDown()
  const websock = await startWebsock(t, { engine: network.createEngine() })
  for (const timeoutMs of [0, 30]) t.equal(await websock.engineReady({ timeoutMs }), false)
  const waiting = websock.engineReady()
  network.goUp()
  t.equal(await waiting, true)
})

void t.test('engineReady rejects an invalid timeout', async (t) => {
  const websock = await startWebsock(t)
  await t.rejects(websock.engineReady({ timeoutMs: -1 }), {
    code: 'FST_WEBSOCK_INVALID_OPTION',
    message: /`timeoutMs` of engineReady must be an integer/
  })
})

void t.test('engineReady resolves with true without an engine', async (t) => {
  const websock = await startWebsock(t)
  t.equal(await websock.engineReady(), true)
})

void t.test('engineReady resolves with false after app.close()', async (t) => {
  const { app } = await startNode(t, new MemoryNetwork().createEngine())
  await app.close()
  t.equal(await app.websock.engineReady(), false)
})

void t.test('at maxRunning 50 connections run handleGap at a time', async (t) => {
  const network = new MemoryNetwork()
  const notified: string[] = []
  let [running, maxRunning, ended] = [0, 0, 0]
  let blocker = gate()
  const server = await startRoute(t, {
    init: ({ query }, ws) => {
      ws.subscribe('room')
      return ws.push('ready', (query as { role: string }).role)
    },
    handleGap: async (_gap, role, ws) => {
      notified.push(role)
      maxRunning = Math.max(maxRunning, ++running)
      await blocker.opened
      running--
      if (role === 'throws') throw new Error('thrown on purpose')
      if (role === 'stops') return ws.stop('normal')
    },
    terminate: () => { ended++ }
  }, {}, { websock: { engine: network.createEngine() } })
  const { websock } = server.app
  const clients: Record<string, Client[]> = { throws: [], stops: [], leaves: [], stays: [] }
  for (const [role, group] of Object.entries(clients)) {
    while (group.length < 30) group.push(await connect(t, server.url(`/?role=${role}`)))
    for (const client of group) t.equal(await client.next(), 'ready')
  }
  websock.subscribe('room', { handleGap: () => { notified.push('listener') } })
  const lose = async (): Promise<void> => {
    network.goDown()
    await until(() => !websock.ready(), 'the network is down')
  }
  await until(() => websock.ready(), 'ready')
  await lose()
  network.goUp()
  await until(() => running === 50, '50 callbacks')
  await turns()
  t.equal(notified.shift(), 'listener', 'a listener does not wait for connections')
  t.equal(notified.length, 50)
  for (const { socket } of clients['leaves'] ?? []) socket.close()
  await until(() => ended === 30, 'clients have left while they waited')
  await lose()
  blocker.open()
  await until(() => running === 0, 'the callbacks have ended')
  await turns()
  t.equal(notified.length, 50, 'no further handleGap runs during the outage')
  blocker = gate()
  blocker.open()
  notified.length = 0
  network.goUp()
  await until(() => notified.length === 41 && running === 0, 'every remaining subscriber')
  t.equal(notified.filter((role) => role === 'stays').length, 30)
  t.equal(maxRunning, 50)
})
