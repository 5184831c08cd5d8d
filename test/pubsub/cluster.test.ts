import { Type } from '@fastify/type-provider-typebox'
import t from 'tap'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { startEngine } from '../helpers/brokers/engines.ts'
import { connect } from '../helpers/client.ts'
import { addressOf, ready, startNode, startTwo, watch } from '../helpers/pubsub/cluster.ts'
import { testTwoNodes } from '../helpers/pubsub/two-nodes.ts'
import { until } from '../helpers/until.ts'

const UNSENDABLE = { code: 'FST_WEBSOCK_UNSENDABLE' }

void t.test('two nodes over the memory engine', async (t) => {
  const network = new MemoryNetwork()
  await testTwoNodes(t, () => network.createEngine())
})

void t.test('ref.post returns false only if it knows that the connection is closed', async (t) => {
  const network = new MemoryNetwork()
  const [one, two] = await startTwo(t, () => network.createEngine())
  const { websock } = one.app
  const [local, remote] = [await one.join('r'), await two.join('r')]
  for (const client of [local, remote]) {
    client.close()
    await client.closed
  }
  await until(() => !websock.ref(addressOf(local)).post('x'), 'false for the local connection')
  t.equal(websock.ref(addressOf(remote)).post('x'), true)
  t.equal(websock.ref('nobody').post('x'), false)
})

void t.test('a ref to another node throws for an unsendable info or close code', async (t) => {
  const { app } = await startNode(t, new MemoryNetwork().createEngine())
  const ref = app.websock.ref('other.1')
  t.throws(() => ref.post(1n), UNSENDABLE)
  t.throws(() => ref.close(1006), UNSENDABLE)
})

void t.test('an unsendable info, topic or meta throws, and nothing is delivered', async (t) => {
  const node = await startNode(t, new MemoryNetwork().createEngine())
  const client = await node.join('r')
  const { websock } = node.app
  const circle: unknown[] = []
  circle.push(circle)
  const poison: unknown[] = [JSON.parse('{"__proto__":1}'), [{ constructor: { prototype: 1 } }]]
  for (const info of [undefined, () => {}, 1n, circle, 'x'.repeat(1024 * 1024), ...poison]) {
    t.throws(() => websock.publish('r', info), UNSENDABLE)
  }
  t.throws(() => websock.broadcast('r', 'x'.repeat(1024 * 1024)), UNSENDABLE)
  // Half of a surrogate pair.
  t.throws(() => websock.publish('\ud800', 1), { code: 'FST_WEBSOCK_INVALID_TOPIC' })
  for (const [key, meta] of [
    ['', 1], ['k'.repeat(1025), 1], [5, 1], ['k', 1n], ['k', 'x'.repeat(9000)], ['k', () => {}],
    ['k', poison[0]], ['k', poison[1]]
  ] as const) {
    t.throws(() => websock.track('r', key as string, meta), { code: 'FST_WEBSOCK_UNTRACKABLE' })
  }
  websock.publish('r', { constructor: 'end' })
  t.equal(await client.next(), 'info {"constructor":"end"}')
  t.strictSame(websock.presence('r'), [])
})

void t.test('a node subscribes at the broker once per topic in use', async (t) => {
  const network = new MemoryNetwork()
  const engine = watch(network.createEngine())
  const node = await startNode(t, engine)
  const topicCalls = (): string[] => engine.calls.filter((call) => /^.t:/.test(call))
  const clients = [await node.join('r'), await node.join('r'), await node.join('s')]
  await ready(node)
  t.strictSame(topicCalls(), ['+t:r', '+t:s'])
  clients[0]?.close()
  clients[1]?.send('leave')
  await clients[1]?.next()
  await until(() => topicCalls().length === 3, 'unsubscribed')
  t.strictSame(topicCalls(), ['+t:r', '+t:s', '-t:r'])
  const listener = {}
  for (let n = 0; n < 100; n++) {
    node.app.websock.subscribe('fast', listener)
    node.app.websock.unsubscribe('fast', listener)
  }
  node.app.websock.subscribe('fast', listener)
  await ready(node)
  t.equal(topicCalls().at(-1), '+t:fast', 'the last call decides')
  t.ok(topicCalls().length < 10, 'many calls in one tick cause few calls of the engine')
})

void t.test('invalid messages from the broker reach no handler', async (t) => {
  const network = new MemoryNetwork()
  let checked = 0
  const node = await startNode(t, network.createEngine(), (app) => app.get('/typed', {
    schema: {
      websocket: {
        info: Type.Object({ tick: Type.Integer() }),
        send: Type.Object({ tick: Type.Integer() })
      }
    },
    websocketHandler: {
      init: (_args, ws) => {
        ws.subscribe('typed')
        return ws.push({ tick: 0 })
      },
      handleInfo: (info, _state, ws) => {
        checked++
        return ws.push(info)
      }
    }
  }))
  const client = await node.join('r')
  const typed = await connect(t, node.url('/typed'))
  await typed.next()
  const { engine: foreign } = await startEngine(t, network.createEngine())
  await ready(node)
  const nodeName = addressOf(client).split('.')[0] as string
  const envelope = (
    kind: number, body: string | Buffer,
    { version = 1, form = 0, from = 'foreign', address = '' } = {}
  ): Buffer => Buffer.concat([
    Buffer.of(version, kind, form, from.length), Buffer.from(from), Buffer.of(address.length),
    Buffer.from(address), Buffer.from(body)
  ])
  const hostile = [
    ...['', '01', '010000ff', '0100000161c801'].map((hex) => Buffer.from(hex, 'hex')),
    Buffer.from('hello'), Buffer.alloc(1024 * 1024, 1),
    envelope(0, '"x"', { version: 2 }), envelope(9, '"x"'), envelope(0, '"x"', { form: 9 }),
    envelope(0, ''), envelope(0, '{'), envelope(0, Buffer.of(0x22, 0xff, 0x22)),
    envelope(0, '{"__proto__":{"x":1}}'), envelope(0, '{"constructor":{"prototype":{"x":1}}}'),
    ...['', 'a b', nodeName].map((from) => envelope(0, '"x"', { from })),
    envelope(0, '"x"', { address: 'no address' }),
    envelope(2, '"x"', { address: addressOf(client) }), envelope(3, '{"type":"bye"}'),
    // More than the engine carries.
    envelope(0, JSON.stringify('x'.repeat(1024 * 1024))),
    ...[
      '[1006,""]', '[1000]', '[1000,5]', '["1000",""]', `[4000,"${'x'.repeat(124)}"]`, '{}', 'null'
    ].map((body) => envelope(4, body, { address: addressOf(client) }))
  ]
  for (const topic of ['t:r', 't:typed', 'p', `n:${nodeName}`]) {
    // A post on the topic of a node is valid.
    for (const bytes of hostile) {
      if (!(topic.startsWith('n:') && bytes[1] === 2)) await foreign.publish(topic, bytes)
    }
  }
  await foreign.publish('t:r', envelope(4, '[4000,""]', { address: addressOf(client) }))
  for (const body of ['{"tick":"1"}', '{"tick":1.5}', '[]', 'null', '{}']) {
    await foreign.publish('t:typed', envelope(0, body))
  }
  await foreign.publish('t:typed', envelope(1, '{"tick":"no number"}'))
  await foreign.publish('t:typed', envelope(0, '{"tick":7}'))
  t.strictSame(await typed.nextJson(), { tick: 7 }, 'the valid info arrives, and none before it')
  t.equal(checked, 1)
  await foreign.publish('t:r', envelope(0, '"end"'))
  t.equal(await client.next(), 'info end')
  t.equal(node.logs.filter(({ msg }) => /from the broker was dropped/.test(msg)).length, 1)
  t.strictSame(node.app.websock.presence('r'), [])
})

void t.test('`except: null` excludes nobody, on any node', async (t) => {
  const network = new MemoryNetwork()
  const [one, two] = await startTwo(t, () => network.createEngine())
  const clients = [await one.join('news'), await two.join('news')]
  await ready(one, two)
  // As a JavaScript app reads the stored address of a user who is not connected.
  const options = { except: null as never }
  one.app.websock.broadcast('news', 'hello', options)
  for (const client of clients) t.equal(await client.next(), 'hello')
  one.app.websock.publish('news', 'hello', options)
  for (const client of clients) t.equal(await client.next(), 'info hello')
  one.app.websock.publish('news', 'again', null as never)
  for (const client of clients) t.equal(await client.next(), 'info again')
})
