// How long `ref.replace` waits for the previous connection.
import type { Test } from 'tap'
import type { Engine, WebsockOptions } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { exactTest as test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { connectManually, startManual } from '../../helpers/manual-link.ts'
import { refuseTopics } from '../../helpers/pubsub/cluster.ts'
import { text } from '../../helpers/raw.ts'
import { startRoute, type Handler } from '../../helpers/server.ts'

const work = (ms: number) => new Promise<void>((resolve) => { setTimeout(resolve, ms) })
const hang = () => new Promise<void>(() => {})

/** Starts a node with the connection, and another. `replace` returns the seconds and the result. */
async function start (
  t: Test,
  clock: FrozenClock,
  handler: Handler = {},
  options: WebsockOptions = {},
  change = (engine: Engine) => engine
) {
  const network = new MemoryNetwork()
  const engine = network.createEngine()
  const local = await startManual(t, { ...options, engine: change(engine) }, handler)
  const remote = await startManual(t, { engine: network.createEngine() })
  await clock.runUntil(() => remote.app.websock.ready())
  async function replace (place: 'local' | 'remote' = 'remote') {
    const replaced = { local, remote }[place].app.websock.ref(local.ws.id).replace()
    return [Math.round(await clock.runUntilSettled(replaced) / 1000), await replaced]
  }
  const countWarnings = () => remote.logs.filter(({ msg }) => msg.startsWith('ref.replace')).length
  return { network, engine, local, replace, countWarnings }
}

const PATIENT = { terminateTimeoutMs: 20_000 }

for (const place of ['local', 'remote'] as const) {
  test(`waits for the backlog and the terminate of a ${place} connection`, async (t, clock) => {
    const handler = { handleIn: () => work(1_000), terminate: () => work(19_000) }
    const { local, replace, countWarnings } = await start(t, clock, handler, PATIENT)
    await local.client.send(...Array.from({ length: 19 }, () => text('work')))
    t.strictSame(await replace(place), [38, true])
    t.equal(countWarnings(), 0)
  })

  for (const callback of ['init', 'terminate']) {
    for (const [terminateTimeoutMs, seconds] of [[100, 8], [undefined, 8], [20_000, 20]]) {
      const title = `${callback} of a ${place} connection (${terminateTimeoutMs ?? 'default'})`
      test(`gives up on the hung ${title}`, async (t, clock) => {
        const options = terminateTimeoutMs === undefined ? {} : { terminateTimeoutMs }
        const { replace, countWarnings } = await start(t, clock, { [callback]: hang }, options)
        t.strictSame(await replace(place), [seconds, false])
        t.strictSame(await replace(place), [8, false], 'an overdue connection gets the minimum')
        t.equal(countWarnings(), 0)
      })
    }
  }

  test(`a hung message and a hung terminate add up (${place})`, async (t, clock) => {
    const { local, replace } = await start(t, clock, { handleIn: hang, terminate: hang })
    await local.client.send(text('work'))
    t.strictSame(await replace(place), [10, false])
  })

  test(`waits for the backlog of a ${place} connection through a stall`, async (t, clock) => {
    const durationsMs = [40_000, 1_000]
    const { local, replace } = await start(t, clock, { handleIn: () => work(durationsMs.shift()!) })
    await local.client.send(text('stalls'), text('follows'))
    t.strictSame(await replace(place), [41, true])
  })

  test(`waits for an overdue terminate of a ${place} connection`, async (t, clock) => {
    const { replace } = await start(t, clock, { terminate: () => work(14_000) })
    t.strictSame(await replace(place), [8, false])
    t.strictSame(await replace(place), [6, true])
  })
}

test('outlasts a short broker outage', async (t, clock) => {
  const { network, replace, countWarnings } = await start(t, clock)
  network.goDown()
  setTimeout(() => network.goUp(), 5_000)
  t.strictSame(await replace(), [5, true])
  t.equal(countWarnings(), 0)
})

test('gives up with a warning after 8 s of a broker outage', async (t, clock) => {
  const { network, replace, countWarnings } = await start(t, clock)
  network.goDown()
  await clock.advance(20_000)
  t.strictSame(await replace(), [8, false])
  t.equal(countWarnings(), 1)
})

test('counts the silence from the latest response', async (t, clock) => {
  const { network, replace, countWarnings } = await start(t, clock, { terminate: hang }, PATIENT)
  setTimeout(() => network.goDown(), 12_000)
  t.strictSame(await replace(), [20, false])
  t.equal(countWarnings(), 1)
})

test('gives up with a warning on a node that only sends heartbeats', async (t, clock) => {
  const { replace, countWarnings } = await start(t, clock, {}, {}, (engine) =>
    refuseTopics(engine, (topic) => topic.startsWith('n:')))
  t.strictSame(await replace(), [8, false])
  t.equal(countWarnings(), 1)
})

test('gives up with a warning on a node that has fallen silent', async (t, clock) => {
  const { network, engine, replace, countWarnings } = await start(t, clock)
  network.goDown(engine)
  t.strictSame(await replace(), [4, false])
  t.equal(countWarnings(), 1)
})

test('does not warn about a node that has shut down', async (t, clock) => {
  const { local, replace, countWarnings } = await start(t, clock)
  await clock.runUntilSettled(local.app.close())
  t.strictSame(await replace(), [0, false])
  t.equal(countWarnings(), 0)
})

test('ends when its own app closes', async (t, clock) => {
  const { local, network } = await start(t, clock, { terminate: hang })
  const { app } = await startRoute(t, {}, {}, { websock: { engine: network.createEngine() } })
  const replaced = app.websock.ref(local.ws.id).replace()
  await clock.advance(1_000)
  await clock.runUntilSettled(app.close())
  t.equal(Math.round(await clock.runUntilSettled(replaced) / 1000), 0)
  t.equal(await replaced, false)
})

test('does not wait for a hung terminate after its node has closed', async (t, clock) => {
  const { app, ws } = await startManual(t, PATIENT, { terminate: hang })
  const ref = app.websock.ref(ws.id)
  const replaced = ref.replace()
  await clock.advance(1_000)
  await clock.runUntilSettled(app.close())
  t.equal(await clock.runUntilSettled(replaced), 0)
  t.equal(await replaced, false)
  t.equal(await clock.runUntilSettled(ref.replace()), 0, 'nor does a later call')
})

for (const nodeCount of [1, 2]) {
  test(`no retry after initTimeoutMs loads a stale state (${nodeCount})`, async (t, clock) => {
    const store = { address: '', count: 0 }
    const loaded: number[] = []
    const network = new MemoryNetwork()
    const startNode = () => startRoute(t, {
      async init (_args, ws) {
        const previous = store.address
        store.address = ws.id
        if (previous !== '') await ws.server.websock.ref(previous).replace()
        loaded.push(store.count)
        return ws.ok(store.count)
      },
      async handleIn (_message, count, ws) {
        await work(1_000)
        return ws.ok(count + 1)
      },
      async terminate (_reason, count) {
        // Only the first connection has anything to save.
        if (count === store.count) return
        await work(10_000)
        store.count = count
      }
    }, {}, { websock: { ...PATIENT, engine: network.createEngine() } })
    const nodes = nodeCount === 1 ? [await startNode()] : [await startNode(), await startNode()]
    await clock.runUntil(() => nodes.every(({ app }) => app.websock.ready()))
    const first = await connectManually(t, nodes[0]!.app)
    await first.send(...Array.from({ length: 19 }, () => text('add')))

    const closeCodes = []
    for (let attempt = 1; attempt <= 3; attempt++) {
      const client = await connectManually(t, nodes[attempt % nodeCount]!.app)
      await clock.advance(11_000)
      closeCodes.push(client.closeCode)
    }
    t.strictSame(closeCodes, [1011, 1011, undefined])
    t.strictSame(loaded, [0, 19, 19, 19])
  })
}

for (const nodeCount of [1, 2]) {
  test(`no retry overtakes a stalled backlog (${nodeCount})`, async (t, clock) => {
    const store = { address: '', count: 0 }
    const loaded: number[] = []
    const durationsMs = [50_000, 1_000]
    const network = new MemoryNetwork()
    const startNode = () => startRoute(t, {
      async init (_args, ws) {
        const previous = store.address
        store.address = ws.id
        if (previous !== '') await ws.server.websock.ref(previous).replace()
        loaded.push(store.count)
        return ws.ok(store.count)
      },
      async handleIn (_message, count, ws) {
        await work(durationsMs.shift()!)
        return ws.ok(count + 1)
      },
      terminate (_reason, count) { store.count = count }
    }, {}, { websock: { engine: network.createEngine() } })
    const nodes = nodeCount === 1 ? [await startNode()] : [await startNode(), await startNode()]
    await clock.runUntil(() => nodes.every(({ app }) => app.websock.ready()))
    const first = await connectManually(t, nodes[0]!.app)
    await first.send(text('stalls'), text('follows'))

    const closeCodes = []
    for (let attempt = 1; attempt <= 5; attempt++) {
      const client = await connectManually(t, nodes[attempt % nodeCount]!.app)
      await clock.advance(11_000)
      closeCodes.push(client.closeCode)
    }
    t.strictSame(closeCodes, [1011, 1011, 1011, 1011, undefined])
    t.strictSame(loaded, [0, 2, 2, 2, 2, 2])
  })

  test(`two inits that replace each other give up (${nodeCount})`, async (t, clock) => {
    const network = new MemoryNetwork()
    const addresses: string[] = []
    const results: boolean[] = []
    const startNode = () => startRoute(t, {
      async init (_args, ws) {
        addresses.push(ws.id)
        await work(1_000)
        const other = addresses.find((address) => address !== ws.id)!
        results.push(await ws.server.websock.ref(other).replace())
      }
    }, {}, { websock: { engine: network.createEngine() } })
    const nodes = nodeCount === 1 ? [await startNode()] : [await startNode(), await startNode()]
    await clock.runUntil(() => nodes.every(({ app }) => app.websock.ready()))
    await connectManually(t, nodes[0]!.app)
    await connectManually(t, nodes.at(-1)!.app)
    await clock.runUntil(() => results.length === 2)
    t.equal(results[0], false)
  })
}
