import { once } from 'node:events'
import { get } from 'node:http'
import websock from '../../../src/index.ts'
import { PRESENCE, type Kind } from '../../../src/server/pubsub/broker/envelope.ts'
import { buildApp } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'
import { ALL, NONE } from '../faulty-link.ts'
import { clusterTest } from '../memory-cluster.ts'
import { kept, REVOKED, UNCONFIRMED } from '../shop.ts'

const ANN = { revokeOn: 'ann' }
const KIND_CODES = { end: 8, revocation: 11, confirmation: 12 } satisfies { [K in Kind]?: number }

/** Builds an envelope with a JSON body. */
function encode (kind: keyof typeof KIND_CODES, node: string, body: unknown): Buffer {
  const header = Buffer.from([1, KIND_CODES[kind], 0, node.length])
  return Buffer.concat([header, Buffer.from(`${node}\0${JSON.stringify(body)}`)])
}

clusterTest('revoke resolves when the last node has applied it', {}, async (t, cluster) => {
  const slow = await cluster.add()
  const { writer } = await cluster.startTwo()
  const ann = await cluster.open(slow, 'plain', ANN)
  slow.link.stall()
  let isResolved = false
  void writer.websock.revoke('ann').then(() => { isResolved = true })
  await cluster.pass(4_900)
  t.strictSame([isResolved, ann.ends], [false, []])

  slow.link.release()
  await cluster.flush()
  t.strictSame([isResolved, ann.ends], [true, [REVOKED]])
})

clusterTest('revoke resolves immediately on the only node', {}, async (t, cluster) => {
  const { websock } = await cluster.add()
  await cluster.finish(websock.engineReady())
  const revoked = websock.revoke('ann')
  t.equal(await cluster.time(revoked), 0)
  await t.resolves(revoked)
})

clusterTest('revoke rejects after 5 s, and names the silent nodes', {}, async (t, cluster) => {
  const [stalled, crashed] = [await cluster.add(), await cluster.add()]
  const { writer, reader } = await cluster.startTwo()
  const ann = await cluster.open(reader, 'plain', ANN)
  stalled.link.stall()
  crashed.link.disconnect()
  const revoked = writer.websock.revoke('ann')

  t.equal(await cluster.time(revoked), 5_000)
  const { code, message } = await revoked.catch((error) => error)
  t.equal(code, UNCONFIRMED.code)
  const areNamed = [stalled, crashed, reader].map(({ link }) => message.includes(link.node))
  t.strictSame(areNamed, [true, true, false])
  t.strictSame(ann.ends, [REVOKED], 'the other nodes have applied it')
  t.strictSame(writer.logs.map(({ topic, err }) => [topic, err?.code]), [['ann', code]])
  stalled.link.release()
})

clusterTest('revoke rejects immediately without the broker', {}, async (t, cluster) => {
  const { writer } = await cluster.startTwo()
  const ann = await cluster.open(writer, 'plain', ANN)
  writer.link.disconnect()
  const revoked = writer.websock.revoke('ann')
  t.equal(await cluster.time(revoked), 0)
  await t.rejects(revoked, UNCONFIRMED)
  t.strictSame(ann.ends, [REVOKED])
})

clusterTest('revoke rejects if it is lost', { reportsLosses: false }, async (t, cluster) => {
  const { writer } = await cluster.startTwo()
  writer.link.losesSent = ALL
  const revoked = writer.websock.revoke('ann')
  await cluster.flush()
  writer.link.losesSent = NONE
  await t.rejects(cluster.finish(revoked), UNCONFIRMED)
  await t.resolves(cluster.finish(writer.websock.revoke('ann')))
})

clusterTest('revoke waits for a crashed node for about 15 s', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  reader.link.disconnect()
  await cluster.pass(9_900)
  await t.rejects(cluster.finish(writer.websock.revoke('ann')), UNCONFIRMED)

  const pending = writer.websock.revoke('ann')
  t.ok(await cluster.time(pending) <= 1_100, 'a pending call stops waiting')
  await t.resolves(pending)
  const later = writer.websock.revoke('ann')
  t.equal(await cluster.time(later), 0)
  await t.resolves(later)
})

clusterTest('revoke waits again for a node that has returned', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  reader.link.disconnect()
  await cluster.settle()
  reader.link.reconnect()
  await cluster.flush()
  reader.link.losesReceived = ALL
  await t.rejects(cluster.finish(writer.websock.revoke('ann')), UNCONFIRMED)
})

clusterTest('a node does not forget the others during its own outage', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  cluster.network.goDown()
  await cluster.settle()
  cluster.network.goUp()
  reader.link.disconnect()
  await cluster.pass(1_000)
  await t.rejects(cluster.finish(writer.websock.revoke('ann')), UNCONFIRMED)
})

clusterTest('revoke on a node that has just started waits for the others', {},
  async (t, cluster) => {
    const { reader } = await cluster.startTwo()
    const ann = await cluster.open(reader, 'plain', ANN)
    reader.link.delaysReceived = ({ kind }) => kind !== 'presence'
    // The responses to its hello take 100 ms.
    const link = cluster.createLink()
    link.delaysReceived = ALL
    const job = await cluster.addJob(link)
    let isResolved = false
    void job.websock.revoke('ann').then(() => { isResolved = true })
    await cluster.pass(100)
    link.release()
    await cluster.pass(2_000)
    t.equal(isResolved, false)

    reader.link.release()
    await cluster.flush()
    t.strictSame([isResolved, ann.ends], [true, [REVOKED]])
  })

clusterTest('revoke does not wait for a node without WebSocket routes', {}, async (t, cluster) => {
  const job = await cluster.addJob()
  const { writer } = await cluster.startTwo()
  job.link.disconnect()
  const revoked = writer.websock.revoke('ann')
  t.equal(await cluster.time(revoked), 0)
  await t.resolves(revoked)
})

clusterTest('revoke does not wait for a job that has routes', {}, async (t, cluster) => {
  const link = cluster.createLink()
  const { app } = buildApp(t)
  await app.register(websock, { engine: link.engine })
  await app.get('/', { websocketHandler: {} }).ready()
  const { writer } = await cluster.startTwo()
  link.disconnect()
  await t.resolves(cluster.finish(writer.websock.revoke('ann')))
})

clusterTest('a job waits for a stalled node that only the others have heard', {},
  async (t, cluster) => {
    const { reader } = await cluster.startTwo()
    const ann = await cluster.open(reader, 'plain', ANN)
    await cluster.pass(1_000)
    reader.link.stall()
    const job = await cluster.addJob()
    await t.rejects(cluster.finish(job.websock.revoke('bob')), /only other nodes have heard/)

    const revoked = job.websock.revoke('ann')
    await cluster.pass(2_000)
    reader.link.release()
    await cluster.finish(revoked)
    t.strictSame(ann.ends, [REVOKED])
  })

clusterTest('revoke stops waiting for a node that closes', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  reader.link.losesReceived = ALL
  const revoked = writer.websock.revoke('ann')
  await cluster.pass(1_000)
  await cluster.finish(reader.app.close())
  t.equal(await cluster.time(revoked), 0)
  await t.resolves(revoked)
})

clusterTest('revoke does not wait for a closing node that loses its broker before its goodbye', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const [request, response] = [gate(), gate()]
    cluster.shop.work = () => { request.open(); return response.opened }
    // The shutdown resets its connection.
    const failed = once(get(reader.http('/report'), { agent: false }), 'error')
    await request.opened
    reader.link.losesSent = ({ body }) => (body as { type: string }).type === 'bye'
    const closed = reader.app.close()
    await cluster.flush()
    await failed
    response.open()
    await cluster.finish(closed)

    const revoked = writer.websock.revoke('ann')
    t.equal(await cluster.time(revoked), 0)
    await t.resolves(revoked)
  })

clusterTest('a node that is shutting down runs no queued message after revoke', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const ann = await cluster.openPlain(reader, 'plain', ANN)
    const { opened, open: finishJob } = gate()
    cluster.shop.work = () => opened
    ann.send({ n: 1 }, { n: 2 })
    await cluster.flush()
    const closed = reader.app.close()
    await cluster.pass(1_100)
    reader.link.delaysReceived = ALL
    const revoked = writer.websock.revoke('ann').then(finishJob)
    await cluster.pass(100)
    reader.link.release()
    await cluster.finish(Promise.all([revoked, closed]))
    t.strictSame(cluster.shop.handled, [1])
  })

clusterTest('app.close() waits for a revocation', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  reader.link.stall()
  const events: string[] = []
  void writer.websock.revoke('ann').then(() => events.push('revoked'))
  const closed = writer.app.close().then(() => events.push('closed'))
  await cluster.pass(3_000)
  t.strictSame(events, [])
  reader.link.release()
  await cluster.finish(closed)
  t.strictSame(events, ['revoked', 'closed'])
})

clusterTest('endJoins resolves without the other nodes', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  reader.link.disconnect()
  const ended = writer.websock.endJoins('board')
  t.equal(await cluster.time(ended), 0)
  await t.resolves(ended)
})

clusterTest('a confirmation counts only for its own revocation and node', {},
  async (t, cluster) => {
    await cluster.add()
    const { writer, reader } = await cluster.startTwo()
    await cluster.finish(writer.websock.revoke('ann'))
    const { channel, payload } = reader.link.published.find(({ kind }) => kind === 'confirmation')!
    reader.link.losesReceived = ALL
    const revoked = writer.websock.revoke('ann')
    await cluster.flush()
    writer.link.deliver(channel, payload)
    writer.link.deliver(channel, encode('confirmation', 'stranger', [1, 2, 3]))
    await t.rejects(cluster.finish(revoked), UNCONFIRMED)
  })

clusterTest('many revocations in one turn are all confirmed', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const revoked = Array.from({ length: 500 }, (_, user) => writer.websock.revoke(`user ${user}`))
  t.equal(await cluster.time(Promise.all(revoked)), 0)
  await t.resolves(Promise.all(revoked))
  t.equal(reader.link.published.filter(({ kind }) => kind === 'confirmation').length, 1)
})

clusterTest('a duplicate does not close a later connection', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  await cluster.open(reader, 'plain', ANN)
  await cluster.finish(writer.websock.revoke('ann'))
  await cluster.pass(1)
  const again = await cluster.open(reader, 'plain', ANN)
  const copies = writer.link.published.filter(({ kind }) => kind !== 'presence')
  t.strictSame(copies.map(({ kind }) => kind), ['end', 'end', 'revocation'])
  for (const { channel, payload } of copies) reader.link.deliver(channel, payload)
  await cluster.settle()
  t.strictSame(again.ends, [])

  await cluster.finish(writer.websock.revoke('ann'))
  t.strictSame(again.ends, [REVOKED], 'a second revocation is no duplicate')
})

clusterTest('the revocations of two nodes are no duplicates', {}, async (t, cluster) => {
  const other = await cluster.add()
  const { writer, reader } = await cluster.startTwo()
  const bob = await cluster.open(reader, 'plain', { revokeOn: 'bob' })
  await cluster.finish(writer.websock.revoke('ann'))
  await cluster.finish(other.websock.revoke('bob'))
  t.strictSame(bob.ends, [REVOKED])
})

clusterTest('the copy for all nodes is enough', {}, async (t, cluster) => {
  const { writer, reader } = await cluster.startTwo()
  const ann = await cluster.open(reader, 'plain', ANN)
  reader.link.losesReceived = ({ kind }) => kind === 'end'
  await cluster.finish(writer.websock.revoke('ann', { statusCode: 401, code: 'LOGGED_OUT' }))
  t.strictSame(ann.ends, ['4401 LOGGED_OUT'])
})

clusterTest('earlier broadcasts and the data of the reason arrive, even on a slower path', {},
  async (t, cluster) => {
    const { writer, reader } = await cluster.startTwo()
    const join = await cluster.call(reader, 'watch', 'board')
    reader.link.delaysReceived = ({ channel }) => channel !== PRESENCE
    cluster.shop.raisePrice(writer, 'board')
    cluster.shop.raisePrice(writer, 'board')
    const reason = { code: 'REMOVED', message: 'Removed', data: { by: 'bob' } }
    const revoked = writer.websock.revoke('board', reason)
    await cluster.pass(100)
    reader.link.release()
    await cluster.finish(revoked)

    const frames = join.frames.slice(1).map(({ $message, error }) => $message ?? error)
    t.strictSame(frames, [{ price: 1 }, { price: 2 }, { statusCode: 403, ...reason }])
  })

for (const log of [true, false]) {
  clusterTest(`the broadcasts on a kept topic precede its revocation, with log: ${log}`, { log },
    async (t, cluster) => {
      const { writer, reader } = await cluster.startTwo()
      const join = await cluster.call(reader, 'tail', 'room')
      await cluster.finish(writer.websock.broadcast(kept('room'), { price: 1 }))
      await cluster.finish(writer.websock.revoke('room'))
      const frames = join.frames.slice(1).map(({ $message, error }) => $message ?? error.statusCode)
      t.strictSame(frames, [{ price: 1 }, 403])
    })
}

for (const [kind, body] of [
  ['revocation', null],
  ['revocation', { topic: 1, id: 1, reason: {} }],
  ['revocation', { topic: 'ann', id: '1', reason: {} }],
  ['revocation', { topic: 'ann', id: 1, reason: 'BANNED' }],
  ['revocation', { topic: 'ann', id: 1 }],
  ['confirmation', { 0: 1 }],
  ['confirmation', null],
  ['end', { reason: {} }],
  ['end', { id: 1, reason: 'BANNED' }]
] as const) {
  clusterTest(`drops a malformed ${kind}: ${JSON.stringify(body)}`, {}, async (t, cluster) => {
    const { reader: node } = await cluster.startTwo()
    const ann = await cluster.open(node, 'plain', ANN)
    const channels = { revocation: PRESENCE, confirmation: `n:${node.link.node}`, end: 't:ann' }
    t.ok(node.link.channels.has(channels[kind]))
    node.link.deliver(channels[kind], encode(kind, 'other', body))
    await cluster.pass(1_000)
    t.strictSame(ann.ends, [])
    t.strictSame(node.logs.map(({ msg }) => msg), [
      'bytes from the broker was dropped; this is logged once'
    ])
  })
}

clusterTest('a revocation with invalid fields in its reason still acts', {}, async (t, cluster) => {
  const { reader: node } = await cluster.startTwo()
  const ann = await cluster.open(node, 'plain', ANN)
  const body = { topic: 'ann', id: 1, reason: { statusCode: 99_999, code: 7 } }
  node.link.deliver(PRESENCE, encode('revocation', 'other', body))
  await cluster.pass(1_000)
  t.strictSame(ann.ends, [REVOKED])
})
