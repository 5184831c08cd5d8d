import websock from '../../../src/index.ts'
import { collectGarbage } from '../../helpers/memory.ts'
import { buildApp, echo, startServer } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'
import { clusterTest } from '../memory-cluster.ts'
import { connectViews } from '../pages.ts'
import { countCrashes, crash, openViews, peakOf, PRICE, recordRounds, ROUND_MS } from './crashes.ts'

for (const options of [{ log: true }, { reportsLosses: false }]) {
  clusterTest(`what has said how to reload heals after a crash: ${JSON.stringify(options)}`,
    options, async (t, cluster) => {
      const { writer, reader } = await cluster.startTwo()
      const open = connectViews(t, reader)
      const views = (['watch', 'hold', 'tail', 'all'] as const).map((path) => open(path, path))
      const pages = [
        await cluster.open(reader, 'reloading', PRICE),
        await cluster.open(reader, 'reloading', { follow: 'news' }),
        await cluster.open(reader, 'reloading', { subscribe: 'unrelated', follow: 'news' })
      ]
      const rounds = recordRounds(reader)
      const prices = () => [...views, ...pages].map(({ price }) => price)

      crash(cluster, writer)
      await cluster.pass(15_000)
      t.strictSame(prices(), [0, 0, 0, 0, 0, 0, 0], 'not before 15 s')
      await cluster.pass(5_000)
      t.strictSame(prices(), [1, 1, 1, 1, 1, 1, 1])

      await cluster.pass(ROUND_MS)
      t.strictSame(views.map(({ loads }) => loads), [2, 2, 2, 2], 'each join once')
      t.strictSame(pages.map(({ prices, ends }) => [prices, ends]), pages.map(() => [[0, 1], []]))
      t.strictSame(rounds, [20])
    })
}

clusterTest('nothing else notices a crash', { log: true }, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const clients = [
    await cluster.openPlain(reader, 'plain', { ...PRICE, revokeOn: 'ann', follow: 'news' }),
    await cluster.openPlain(reader, 'reloading', { revokeOn: 'ann' }),
    await cluster.call(reader, 'watch', 'price'),
    await cluster.call(reader, 'hold', 'lock'),
    await cluster.call(reader, 'tail', 'news'),
    await cluster.call(reader, 'download', 'ann')
  ]
  cluster.shop.connections[0]!.track('room', 'ann', {})
  const rounds = recordRounds(reader)
  await cluster.flush()
  const observe = () => clients.map(({ frames, end }) => [frames.length, end])
  const before = observe()

  crash(cluster, writer)
  await cluster.pass(60_000)

  t.strictSame(rounds, [20])
  t.strictSame(observe(), before)
  t.strictSame(reader.websock.presence('room').map(({ key }) => key), ['ann'])
})

clusterTest('a broadcast does not overtake what `handleGap` has loaded', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const page = await cluster.open(reader, 'reloading', PRICE)
  cluster.shop.afterReload = () => cluster.shop.raisePrice(reader)
  crash(cluster, writer)
  await cluster.pass(ROUND_MS)
  t.strictSame(page.prices, [0, 1, 2])
})

clusterTest('a `handleGap` that fails closes nothing, and is repeated', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const page = await cluster.open(reader, 'reloading', PRICE)
  let calls = 0
  cluster.shop.afterReload = () => {
    if (++calls <= 2) throw new Error('the database is unavailable')
  }
  crash(cluster, writer)
  await cluster.pass(ROUND_MS)
  t.strictSame([calls, page.prices], [1, [0]])
  t.ok(reader.logs.some(({ err }) => err?.message === 'the database is unavailable'))
  await cluster.pass(200_000)
  t.strictSame([calls, page.prices, page.ends], [3, [0, 1], []])
})

clusterTest('a `handleGap` that denies access still closes', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const client = await cluster.openPlain(reader, 'reloading', PRICE)
  cluster.shop.afterReload = () => {
    throw Object.assign(new Error('removed'), { statusCode: 403 })
  }
  crash(cluster, writer)
  await cluster.pass(ROUND_MS)
  t.match(client.end, /^1011/)
})

clusterTest('a `handleGap` that fails after a known loss still closes', {}, async (t, cluster) => {
  const { reader } = await cluster.startTwo()
  const client = await cluster.openPlain(reader, 'reloading', PRICE)
  cluster.shop.afterReload = () => { throw new Error('the database is unavailable') }
  reader.link.disconnect()
  await cluster.pass(2_000)
  reader.link.reconnect()
  await cluster.pass(ROUND_MS)
  t.match(client.end, /^1011/)
})

clusterTest('a join with history is not recovered', { log: true }, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const view = connectViews(t, reader)('tail', 'news')
  await cluster.until(() => view.loads === 1)
  crash(cluster, writer)
  await cluster.until(() => view.loads === 2)
  t.equal(view.price, 1)
})

clusterTest('the crash of a server without WebSocket routes counts', {}, async (t, cluster) => {
  const { reader } = await cluster.startTwo()
  const api = await cluster.addJob()
  const page = await cluster.open(reader, 'reloading', PRICE)
  crash(cluster, api)
  await cluster.pass(ROUND_MS)
  t.strictSame(page.prices, [0, 1])
})

clusterTest('a graceful shutdown and a job that exits cause no round', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const api = await cluster.addJob()
  const link = cluster.createLink()
  const { app: job } = buildApp(t)
  await job.register(websock, { engine: link.engine })
  job.get('/', { websocketHandler: echo })
  await job.ready()
  const rounds = recordRounds(reader)
  job.websock.broadcast('price', { price: 1 })
  await cluster.pass(3_000)
  t.equal(reader.websock.stats().presence.nodes, 4)

  link.disconnect()
  await cluster.finish(Promise.all([writer.app.close(), api.app.close()]))
  await cluster.pass(ROUND_MS)
  t.strictSame([rounds, countCrashes(reader), reader.logs], [[], 0, []])
})

for (const routes of ['WebSocket', 'only HTTP']) {
  clusterTest(`a node with ${routes} routes may lose its broker during its shutdown`, {},
    async (t, cluster) => {
      const reader = await cluster.add()
      const link = cluster.createLink()
      // With this option, the goodbye follows the app's preClose hooks.
      const options = { websock: { engine: link.engine }, fastify: { return503OnClosing: false } }
      const { app } = await startServer(t, (app) => {
        if (routes === 'WebSocket') app.get('/', { websocketHandler: echo })
        app.addHook('preClose', async () => link.disconnect())
      }, options)
      const rounds = recordRounds(reader)
      await cluster.pass(3_000)
      await cluster.finish(app.close())
      await cluster.pass(ROUND_MS)
      t.notOk(link.published.some(({ body }) => (body as { type?: string }).type === 'bye'))
      t.strictSame(rounds, [])
    })
}

clusterTest('an outage of the broker causes only its own gap', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const rounds = recordRounds(reader)
  for (const { link } of [writer, reader]) link.disconnect()
  await cluster.pass(60_000)
  reader.link.reconnect()
  await cluster.pass(10_000)
  writer.link.reconnect()
  await cluster.pass(ROUND_MS)
  t.strictSame([rounds, countCrashes(reader), countCrashes(writer)], [[60], 0, 0])
})

clusterTest('a small round reloads 10 views a second', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const views = await openViews(t, cluster, reader, 40)
  crash(cluster, writer)
  await cluster.until(() => views.every(({ price }) => price === 1))
  t.equal(peakOf(cluster.shop.loads), 10)
})

clusterTest('connections wait for a listener that refills their cache', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const page = await cluster.open(reader, 'reloading', PRICE)
  reader.websock.subscribe('price', {
    async handleGap () {
      await new Promise((resolve) => setTimeout(resolve, 3_000))
      cluster.shop.price = 7
    }
  })
  writer.link.disconnect()
  await cluster.pass(30_000)
  t.strictSame(page.prices, [0, 7])
})

clusterTest('a view that opens while a listener refills its cache reloads', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const refill = gate()
    let isRefilling = false
    reader.websock.subscribe('price', {
      async handleGap () {
        isRefilling = true
        await refill.opened
        cluster.shop.price = 7
      }
    })
    writer.link.disconnect()
    await cluster.until(() => isRefilling)
    const page = await cluster.open(reader, 'reloading', PRICE)
    const views = await openViews(t, cluster, reader, 1)

    refill.open()
    await cluster.pass(ROUND_MS)
    t.strictSame([page.prices, views], [[0, 7], [{ price: 7, loads: 2 }]])
  })

for (const first of ['crash', 'outage']) {
  clusterTest(`the calls of a slow listener do not overlap: ${first} first`, {},
    async (t, cluster) => {
      const { writer, reader } = await cluster.startTwo()
      const reload = gate()
      let calls = 0
      reader.websock.subscribe('price', { handleGap: () => { calls++; return reload.opened } })
      const faults = [() => writer.link.disconnect(), () => {
        reader.link.disconnect()
        reader.link.reconnect()
      }]
      for (const fault of first === 'crash' ? faults : faults.toReversed()) {
        fault()
        await cluster.pass(ROUND_MS)
      }
      t.equal(calls, 1)
      reload.open()
      await cluster.pass(10_000)
      t.equal(calls, 2)
    })
}

clusterTest('a round stops when its suspect is heard again', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const { loads } = cluster.shop
  await openViews(t, cluster, reader, 100)
  writer.link.stall()
  await cluster.until(() => loads.length === 10)
  writer.link.release()
  await cluster.pass(ROUND_MS)
  t.ok(loads.length < 20, `${loads.length} of 100 have reloaded`)
})

clusterTest('a round goes on while one of its suspects is silent', {}, async (t, cluster) => {
  const stalled = await cluster.add()
  const { writer, reader } = await cluster.startTwo()
  const views = await openViews(t, cluster, reader, 50)
  stalled.link.stall()
  crash(cluster, writer)
  await cluster.until(() => cluster.shop.loads.length === 10)
  stalled.link.release()
  await cluster.pass(10_000)
  t.strictSame(views, views.map(() => ({ price: 1, loads: 2 })))
})

clusterTest("a round ends no join during this node's own outage", {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const views = await openViews(t, cluster, reader, 100)
  const countJoins = () => reader.websock.stats().routes['/views']?.joins?.['watch']?.active
  crash(cluster, writer)
  await cluster.until(() => cluster.shop.loads.length === 10)
  reader.link.disconnect()
  await cluster.pass(20_000)
  t.equal(countJoins(), 100)

  reader.link.reconnect()
  await cluster.pass(15_000)
  t.strictSame(views.filter(({ price }) => price !== 1), [])
})

clusterTest('a connection that has unsubscribed before its turn is skipped', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const page = await cluster.open(reader, 'reloading', PRICE)
    const other = await cluster.open(reader, 'reloading', PRICE)
    reader.websock.subscribe('price', {
      handleGap: () => cluster.shop.connections[0]!.unsubscribe('price')
    })
    crash(cluster, writer)
    await cluster.pass(ROUND_MS)
    t.strictSame([page.prices, other.prices], [[0], [0, 1]])
  })

clusterTest('the gap reaches back to an outage whose losses were never announced', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const starts: number[] = []
    reader.websock.subscribe('price', {
      handleGap ({ ms }) { starts.push(performance.now() - ms) }
    })
    await cluster.pass(ROUND_MS)
    const lostAt = performance.now()
    writer.link.disconnect()
    cluster.shop.raisePrice(writer)
    await cluster.pass(12_000)
    writer.link.reconnect()
    await cluster.pass(500)
    writer.link.disconnect()
    await cluster.pass(ROUND_MS)
    t.equal(starts.length, 1)
    t.ok(starts[0]! <= lostAt && starts[0]! > lostAt - 10_000)
  })

clusterTest('the gap includes a commit that preceded the last heartbeats', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const starts: number[] = []
    reader.websock.subscribe('price', {
      handleGap ({ ms }) { starts.push(performance.now() - ms) }
    })
    await cluster.pass(ROUND_MS)
    const storedAt = performance.now()
    await cluster.pass(4_000)
    writer.link.disconnect()
    await cluster.pass(ROUND_MS)
    t.strictSame(starts.map((start) => start <= storedAt), [true])
  })

clusterTest('`remoteGaps: false` turns it all off', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo({ remoteGaps: false })
  const views = await openViews(t, cluster, reader, 1)
  const rounds = recordRounds(reader)
  crash(cluster, writer)
  await cluster.pass(ROUND_MS)
  t.strictSame([views, rounds, countCrashes(reader)], [[{ price: 0, loads: 1 }], [], 0])
})

clusterTest('the pause after a round retains no subscriber that has left', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    let calls = 0
    const listener = new WeakRef({ handleGap () { calls++ } })
    reader.websock.subscribe('price', listener.deref()!)
    crash(cluster, writer)
    await cluster.pass(ROUND_MS)

    reader.websock.unsubscribe('price', listener.deref()!)
    await collectGarbage()
    t.strictSame([calls, listener.deref()], [1, undefined])
  })

clusterTest('a closed app runs no further round, and starts no timer', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const api = await cluster.addJob()
  const rounds = recordRounds(reader)
  crash(cluster, writer)
  await cluster.pass(ROUND_MS)
  crash(cluster, api)
  await cluster.pass(ROUND_MS)
  await cluster.finish(Promise.all([writer, api, reader].map(({ app }) => app.close())))
  const timers = t.capture(globalThis, 'setTimeout', setTimeout)
  await cluster.pass(60_000)
  timers.restore()
  t.strictSame([rounds, timers.calls.length], [[20], 0])
})
