import t from 'tap'
import { PollingWebSocket } from '../../../src/client/polling/index.ts'
import { createProcedure, topic } from '../../../src/index.ts'
import { drive } from '../../../src/testing/index.ts'
import { connect } from '../../helpers/client.ts'
import type { Context } from '../../helpers/client/site.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { startRoute, startServer } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'
import { ALL, NONE } from '../faulty-link.ts'
import { clusterTest, MemoryCluster } from '../memory-cluster.ts'
import { Page, pathOf } from '../pages.ts'
import { CHECK_AGAIN, MISSED, REVOKED, startNode, type Shop } from '../shop.ts'

const ANN = { revokeOn: 'ann' }

/** Makes the handler wait in each job until the returned function is called. */
function blockJobs (shop: Shop): () => void {
  const { opened, open } = gate()
  shop.work = () => opened
  return open
}

/** Makes each request wait after its check until the returned function is called. */
function blockChecks (shop: Shop): () => void {
  const { opened, open } = gate()
  shop.afterCheck = () => opened
  return open
}

for (const where of ['reader', 'writer'] as const) {
  const which = where === 'reader' ? 'its own' : 'another'

  clusterTest(`revoke on ${which} node closes it, and drops its queue`, {}, async (t, cluster) => {
    const nodes = await cluster.startTwo()
    const ann = await cluster.open(nodes.reader, 'reloading', ANN)
    const bob = await cluster.open(nodes.reader, 'reloading', { revokeOn: 'bob' })
    const finishJob = blockJobs(cluster.shop)
    ann.send(1, 2, 3)
    await cluster.flush()

    t.equal(await cluster.time(nodes[where].websock.revoke('ann')), 0)
    t.strictSame(ann.ends, [REVOKED], 'it does not wait for the running callback')
    finishJob()
    await cluster.settle()
    t.strictSame(cluster.shop.handled, [1])
    t.strictSame([ann.status, ann.sockets.length], ['closed', 1])
    t.strictSame(bob.ends, [])
  })

  clusterTest(`revoke on ${which} node drops the queue of a client that has left`, {},
    async (t, cluster) => {
      const nodes = await cluster.startTwo()
      const ann = await cluster.openPlain(nodes.reader, 'plain', ANN)
      const bob = await cluster.openPlain(nodes.reader, 'plain', { revokeOn: 'bob' })
      const finishJobs = blockJobs(cluster.shop)
      ann.send({ n: 1 }, { n: 2 }, { n: 3 })
      bob.send({ n: 11 }, { n: 12 })
      for (const { socket } of [ann, bob]) socket.close(1000)
      await cluster.flush()

      await cluster.finish(nodes[where].websock.revoke('ann'))
      finishJobs()
      await cluster.settle()
      t.strictSame(cluster.shop.handled, [1, 11, 12])
      t.equal(nodes.reader.websock.stats().subscriptions, 0)
    })

  clusterTest(`revoke on ${which} node during the check makes the client retry`, {},
    async (t, cluster) => {
      const { shop } = cluster
      const nodes = await cluster.startTwo()
      const finishChecks = blockChecks(shop)
      const ann = cluster.dial(nodes.reader, 'plain', ANN)
      const bob = cluster.dial(nodes.reader, 'plain', { revokeOn: 'bob' })
      ann.send(1)
      await cluster.pass(10)

      shop.banned.add('ann')
      await cluster.finish(nodes[where].websock.revoke('ann'))
      await cluster.pass(10)
      finishChecks()
      await cluster.until(() => ann.wasRejected)
      t.equal(ann.ends[0], CHECK_AGAIN)
      t.strictSame([shop.handled, ann.prices], [[], []])
      t.strictSame([bob.status, bob.ends], ['open', []])
    })
}

clusterTest('the close code and reason come from the reason of revoke', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  for (const [reason, end] of [
    [{ code: 'BANNED', message: 'Not sent' }, '4403 BANNED'],
    [{ statusCode: 400 }, '4400 revoked'],
    [{ statusCode: 401, code: 'LOGGED_OUT' }, '4401 LOGGED_OUT'],
    [{ statusCode: 499 }, '4499 revoked'],
    [{ code: 'x'.repeat(123) }, `4403 ${'x'.repeat(123)}`],
    [{ code: 'x'.repeat(124) }, REVOKED],
    [{ code: 'é'.repeat(62) }, REVOKED]
  ] as const) {
    const pages = [
      await cluster.open(writer, 'plain', ANN), await cluster.open(reader, 'plain', ANN)
    ]
    await cluster.finish(writer.websock.revoke('ann', reason))
    await cluster.pass(10)
    for (const { ends, status } of pages) t.strictSame([ends, status], [[end], 'closed'])
  }
})

for (const statusCode of [429, 500, 503]) {
  clusterTest(`a reason with ${statusCode} closes with 1012, and the queue is sent again`, {},
    async (t, cluster) => {
      const { writer, reader } = await cluster.startTwo()
      const ann = await cluster.open(reader, 'plain', ANN)
      const plain = await cluster.openPlain(reader, 'plain', ANN)
      const finishJobs = blockJobs(cluster.shop)
      plain.send({ n: 11 }, { n: 12 })
      await cluster.flush()
      ann.send(1, 2, 3)
      await cluster.flush()

      await cluster.finish(writer.websock.revoke('ann', { statusCode, code: 'CHANGED' }))
      t.equal(plain.end, '1012 CHANGED', 'it does not wait for the running callback')
      finishJobs()
      await cluster.settle()
      t.strictSame(cluster.shop.handled, [11, 1, 2, 3])
      t.strictSame([ann.ends, ann.status, ann.dropped], [['1012 CHANGED'], 'open', []])
      t.strictSame(ann.lost.filter(([n]) => n !== 1), [])
    })
}

clusterTest('a client that passes its second check loses no message', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const finishChecks = blockChecks(cluster.shop)
  const ann = cluster.dial(reader, 'plain', ANN)
  ann.send(1, 2)
  await cluster.flush()
  await cluster.finish(writer.websock.revoke('ann'))
  await cluster.pass(10)
  finishChecks()
  await cluster.settle()

  t.strictSame([ann.ends, ann.status, ann.failures], [[CHECK_AGAIN], 'open', []])
  t.strictSame(cluster.shop.handled, [1, 2])
})

clusterTest('a revocation before the upgrade request has no effect', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  await cluster.finish(writer.websock.revoke('ann'))
  await cluster.pass(1)
  const pages = [await cluster.open(writer, 'plain', ANN), await cluster.open(reader, 'plain', ANN)]
  await cluster.settle()
  t.strictSame(pages.map(({ ends }) => ends), [[], []])
})

clusterTest('a late call notices an earlier revocation', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const client = await cluster.openPlain(reader, 'plain', {})
  await cluster.finish(writer.websock.revoke('ann'))
  await cluster.settle()
  t.equal(client.end, undefined)

  t.equal(cluster.shop.connections[0]!.revokeOn(topic('ann')), undefined)
  await cluster.flush()
  t.equal(client.end, CHECK_AGAIN)
})

clusterTest('a node remembers 10,000 revoked topics', {}, async (t, cluster) => {
  const { shop } = cluster
  const node = await startNode(t, shop)
  const first = await cluster.openPlain(node, 'plain', {})
  const second = await cluster.openPlain(node, 'plain', {})
  await cluster.pass(1)
  for (let user = 0; user < 10_000; user++) void node.websock.revoke(`user ${user}`)
  shop.connections[0]!.revokeOn('ann')
  await cluster.pass(1)
  void node.websock.revoke('one more')
  shop.connections[1]!.revokeOn('ann')
  await cluster.pass(1)
  const third = await cluster.openPlain(node, 'plain', ANN)

  t.strictSame([first.end, second.end, third.end], [undefined, CHECK_AGAIN, undefined])
})

const MISSED_REVOCATIONS = {
  'its node has an outage': 'reader', 'the revoking node has an outage': 'writer'
} as const

for (const [title, where] of Object.entries(MISSED_REVOCATIONS)) {
  clusterTest(`a check is repeated if ${title} meanwhile`, {}, async (t, cluster) => {
    const nodes = await cluster.startTwo()
    const finishChecks = blockChecks(cluster.shop)
    const ann = cluster.dial(nodes.reader, 'reloading', ANN)
    await cluster.pass(10)
    nodes[where].link.disconnect()
    void nodes.writer.websock.revoke('ann')
    await cluster.pass(100)
    nodes[where].link.reconnect()
    await cluster.pass(2_000)
    finishChecks()
    await cluster.settle()
    t.strictSame(ann.ends, [CHECK_AGAIN])
  })

  for (const remoteGaps of [true, false]) {
    clusterTest(`with remoteGaps: ${remoteGaps}, a ban holds although ${title}`, {},
      async (t, cluster) => {
        const nodes = await cluster.startTwo({ remoteGaps })
        const ann = await cluster.open(nodes.reader, 'reloading', ANN)
        nodes[where].link.disconnect()
        cluster.shop.banned.add('ann')
        void nodes.writer.websock.revoke('ann')
        await cluster.pass(100)
        nodes[where].link.reconnect()
        await cluster.until(() => ann.wasRejected)
        t.equal(ann.ends[0], MISSED)
      })
  }
}

clusterTest('a check is repeated if the revoking node has exited during the outage', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const finishChecks = blockChecks(cluster.shop)
    const ann = cluster.dial(reader, 'reloading', ANN)
    await cluster.pass(10)
    reader.link.disconnect()
    void writer.websock.revoke('ann')
    await cluster.finish(writer.app.close())
    reader.link.reconnect()
    await cluster.pass(100)
    finishChecks()
    await cluster.settle()
    t.strictSame(ann.ends, [CHECK_AGAIN])
  })

clusterTest('a check is repeated if the broker loses messages meanwhile', { reportsLosses: false },
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const finishChecks = blockChecks(cluster.shop)
    const ann = cluster.dial(reader, 'reloading', ANN)
    await cluster.pass(10)
    reader.link.losesReceived = ALL
    void writer.websock.revoke('ann')
    await cluster.pass(100)
    reader.link.losesReceived = NONE
    await cluster.pass(2_000)
    finishChecks()
    await cluster.settle()
    t.strictSame(ann.ends, [CHECK_AGAIN])
  })

clusterTest('a gap closes it gracefully, even with handleGap', {}, async (t, cluster) => {
  const { reader } = await cluster.startTwo()
  const ann = await cluster.open(reader, 'ignoring', ANN)
  const finishJob = blockJobs(cluster.shop)
  ann.send(1, 2)
  reader.link.disconnect()
  reader.link.reconnect()
  await cluster.pass(1_000)
  ann.send(3)
  await cluster.flush()
  t.strictSame(ann.ends, [], 'it waits for the running callback')
  finishJob()
  await cluster.settle()

  t.strictSame([ann.ends, ann.status, ann.failures], [[MISSED], 'open', []])
  t.strictSame(cluster.shop.handled, [1, 2, 3])
})

clusterTest('a revocation ends the graceful close for a gap', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const ann = await cluster.open(reader, 'plain', ANN)
  const finishJob = blockJobs(cluster.shop)
  ann.send(1, 2, 3)
  reader.link.disconnect()
  reader.link.reconnect()
  await cluster.pass(1_000)
  await cluster.finish(writer.websock.revoke('ann'))
  finishJob()
  await cluster.settle()

  t.strictSame([ann.ends, cluster.shop.handled], [[REVOKED], [1]])
})

clusterTest('it receives no broadcasts or infos of the topic', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const ann = await cluster.open(reader, 'plain', ANN)
  for (const { websock } of [writer, reader]) {
    websock.broadcast('ann', { price: 1 })
    websock.publish('ann', 'info')
  }
  await cluster.flush()
  t.strictSame([ann.prices, cluster.shop.events, ann.ends], [[0], [], []])
})

clusterTest('endJoins and ws.unsubscribe do not affect it', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const ann = await cluster.open(reader, 'plain', { ...ANN, subscribe: 'ann' })
  cluster.shop.connections[0]!.unsubscribe('ann')
  for (const { websock } of [writer, reader]) await cluster.finish(websock.endJoins('ann'))
  t.strictSame(ann.ends, [])

  await cluster.finish(writer.websock.revoke('ann'))
  t.strictSame(ann.ends, [REVOKED])
})

clusterTest('each distinct topic is subscribed until the connection ends', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const listTopics = (): string[] =>
      [...reader.link.channels].filter((channel) => channel.startsWith('t:'))
    const ann = await cluster.open(reader, 'plain', { revokeOn: ['ann', 'team', 'ann'] })
    const bob = await cluster.open(reader, 'plain', { revokeOn: ['bob', 'team'] })
    t.strictSame(listTopics(), ['t:ann', 't:team', 't:bob'])

    bob.close()
    await cluster.flush()
    t.strictSame(listTopics(), ['t:ann', 't:team'])
    await cluster.finish(writer.websock.revoke('team'))
    t.strictSame(ann.ends, [REVOKED])
    for (const ws of cluster.shop.connections) ws.revokeOn('too late')
    await cluster.flush()
    const { topics, subscriptions } = reader.websock.stats()
    t.strictSame([listTopics(), topics, subscriptions], [[], 0, 0])
  })

clusterTest('it throws above maxSubscriptions, or for a bad name', {}, async (t, cluster) => {
  const node = await startNode(t, cluster.shop, { maxSubscriptions: 2 })
  await cluster.open(node, 'plain', { revokeOn: ['a', 'b', 'a'] })
  const ws = cluster.shop.connections[0]!
  t.throws(() => ws.revokeOn('c'), { code: 'FST_WEBSOCK_LIMIT_REACHED' })
  t.throws(() => ws.revokeOn(''), { code: 'FST_WEBSOCK_INVALID_TOPIC' })
})

clusterTest('it works without an engine', {}, async (t, cluster) => {
  const node = await startNode(t, cluster.shop)
  const ann = await cluster.open(node, 'plain', ANN)
  await cluster.settle()
  t.equal(await cluster.time(node.websock.revoke('ann')), 0)
  t.strictSame([ann.ends, node.websock.stats().subscriptions], [[REVOKED], 0])
})

test('it closes a connection that uses long polling', async (t, clock) => {
  const cluster = new MemoryCluster(t, clock, {})
  const { writer, reader } = await cluster.startTwo({ longPolling: true })
  const ann = new Page(t, reader.url(pathOf('plain', ANN)), { WebSocket: PollingWebSocket })
  await until(() => ann.price === 0)
  const finishJob = blockJobs(cluster.shop)
  ann.send(1, 2)
  await until(() => reader.websock.stats().routes['/plain']?.messagesReceived === 2)

  await writer.websock.revoke('ann', { code: 'BANNED' })
  finishJob()
  await until(() => ann.status === 'closed')
  t.strictSame([ann.ends, cluster.shop.handled], [['4403 BANNED'], [1]])
})

void t.test('it closes a connection of drive', async (t) => {
  const init = (_args: unknown, ws: Context): void => { ws.revokeOn('ann') }
  await using driven = await drive({ websocketHandler: { init } })
  await driven.app.websock.revoke('ann', { statusCode: 401, code: 'LOGGED_OUT' })
  t.strictSame(await driven.closed, { code: 4401, reason: 'LOGGED_OUT' })
})

// What still runs on a connection with `ws.revokeOn` once `revoke` has been called.

void t.test('a handler whose middleware is running does not start', async (t) => {
  const [checking, checked, terminated] = [gate(), gate(), gate()]
  const handler = t.captureFn(() => {})
  const save = createProcedure().use(async () => {
    checking.open()
    await checked.opened
  }).mutation({ handler })
  const { app, url } = await startServer(t, (app) => {
    app.get('/', {
      websocketHandler: {
        init (_args, ws) { ws.revokeOn('ann') },
        procedures: { save },
        terminate () { terminated.open() }
      }
    })
  })
  const client = await connect(t, url('/'))
  client.send(JSON.stringify({ $call: 'save', ref: 1 }))
  await checking.opened
  await app.websock.revoke('ann')
  checked.open()
  await terminated.opened
  t.equal(handler.calls.length, 0)
})

void t.test('terminate runs outside the call, so it can revoke the topic again', async (t) => {
  const depths: number[] = []
  let depth = 0
  const revoke = (): void => {
    depth++
    void app.websock.revoke('game')
    depth--
  }
  const { app, url } = await startRoute(t, {
    init (_args, ws) { ws.revokeOn('game') },
    terminate () {
      depths.push(depth)
      revoke()
    }
  })
  const clients = [await connect(t, url('/')), await connect(t, url('/'))]
  revoke()
  for (const { closed } of clients) t.match(await closed, { code: 4403 })
  await until(() => depths.length === 2)
  t.strictSame(depths, [0, 0])
})
