import { Type } from '@fastify/type-provider-typebox'
import { createClient } from 'redis'
import t from 'tap'
import type { Engine } from '../../src/index.ts'
import { localEngine } from '../../src/engines/local-engine.ts'
import { natsEngine } from '../../src/engines/nats-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { createFolder, startNats, startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { addressOf, ready, startNode, startTwo, watch, type TestNode } from '../helpers/cluster.ts'
import { openNats, startEngine } from '../helpers/engines.ts'
import { measurePauses } from '../helpers/pauses.ts'
import type { Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const UNSENDABLE = { code: 'FST_WEBSOCK_UNSENDABLE' }

type CreateEngine = () => Promise<Engine> | Engine

/** For each broker its program, and a function that starts it. */
const BROKERS: Record<
  string, readonly [program: string, start: (t: Teardown) => Promise<CreateEngine>]
> = {
  memory: ['node', async () => {
    const network = new MemoryNetwork()
    return () => network.createEngine()
  }],
  local: ['node', async (t) => {
    const folder = createFolder(t)
    return () => localEngine(folder)
  }],
  redis: ['redis-server', async (t) => {
    const { port } = await startRedis(t)
    // The client itself gives up what it could not write within that time.
    return () => redisEngine(createClient({ socket: { port }, commandOptions: { timeout: 1 } }))
  }],
  nats: ['nats-server', async (t) => {
    const { port } = await startNats(t)
    return async () => natsEngine(await openNats(t, port))
  }]
}

for (const [broker, [program, start]] of Object.entries(BROKERS)) {
  void t.test(`over ${broker}`, { skip: skipWithout(program) }, async (t) => {
    const createEngine = await start(t)
    await t.test('each subscriber gets each message once, in order', async (t) => {
      const [one, two] = await startTwo(t, createEngine)
      const [a, b, c] = [await one.join('r'), await one.join('r'), await two.join('r')]
      const elsewhere = await two.join('other')
      await ready(one, two)
      one.app.websock.publish('r', { n: 1 })
      one.app.websock.broadcast('r', 'two')
      one.app.websock.publish('r', 'three', { except: addressOf(c) })
      one.app.websock.broadcast('r', 'four', { except: addressOf(a) })
      one.app.websock.publish('r', 'five', { except: one.app.websock.ref(addressOf(a)) })
      one.app.websock.publish('r', Buffer.from([0, 255, 1]))
      one.app.websock.broadcast('r', Buffer.from([2]))
      one.app.websock.broadcast('r', { opcode: 'binary', data: Buffer.from([3]) })
      // Broadcasts do not go through mailboxes, so their order among publications is not defined.
      const expected = (left: string): Array<string | Buffer> => [
        'info {"n":1}', 'two', 'info three', 'four', 'info five', Buffer.from([0, 255, 1]),
        Buffer.from([2]), Buffer.from([3])
      ].filter((x) => !left.includes(String(x)))
      for (const [client, left] of [[a, 'four, info five'], [b, '-'], [c, 'info three']] as const) {
        const wanted = expected(left).map(String).sort()
        const received = []
        while (received.length < wanted.length) received.push(String(await client.next()))
        t.strictSame(received.sort(), wanted)
      }
      for (let n = 0; n < 1000; n++) one.app.websock.publish('r', `${n}`)
      for (const client of [b, c]) {
        for (let n = 0; n < 1000; n++) {
          if ((await client.next()) !== `info ${n}`) t.fail(`${n} is out of order`)
        }
      }
      two.app.websock.publish('other', 'end')
      t.equal(await elsewhere.next(), 'info end', 'no message of the other topic before')
    })

    await t.test('a ref works on another node', async (t) => {
      const [one, two] = await startTwo(t, createEngine)
      const far = await two.join('r')
      t.ok(one.app.websock.ref(addressOf(far)).post('from afar'))
      t.equal(await far.next(), 'info from afar')
      far.close()
      await far.closed
      const near = await one.join('r')
      near.close()
      await near.closed
      await until(() => !one.app.websock.ref(addressOf(near)).post('x'), 'a refusal on this node')
      // A connection of another node may have ended, which is not known here.
      t.ok(one.app.websock.ref(addressOf(far)).post('x'))
      t.notOk(one.app.websock.ref('nobody').post('x'))
      t.throws(() => one.app.websock.ref(addressOf(far)).post(1n), UNSENDABLE)
      const [here, there] = [await one.join('r'), await two.join('r')]
      for (const client of [here, there]) {
        t.ok(one.app.websock.ref(addressOf(client)).close(4003, 'kicked'))
        t.strictSame(await client.closed, { code: 4003, reason: 'kicked' })
      }
      for (const client of [await one.join('r'), await two.join('r')]) {
        t.equal(await one.app.websock.ref(addressOf(client)).replace(), true)
        t.strictSame(await client.closed, { code: 1008, reason: 'replaced' })
      }
      t.throws(() => one.app.websock.ref(addressOf(far)).close(1006), UNSENDABLE)
    })

    await t.test('a client of any node is asked', async (t) => {
      const [one, two] = await startTwo(t, createEngine)
      const clients = [await one.join('r'), await two.join('r')]
      const ask = async (address: string, timeoutMs = 20_000): Promise<unknown> =>
        one.app.websock.ref(address).ask((ref) => JSON.stringify([ref]), { timeoutMs })
          .catch((error: Error) => error.message)
      for (const client of clients) {
        const asked = ask(addressOf(client))
        const [ref] = await client.nextJson<[string]>()
        client.send([70, Number(ref), 'yes'])
        t.strictSame(await asked, [70, Number(ref), 'yes'])
        client.send([ref])
        t.match(await ask(addressOf(client), 20), 'The client did not answer: 20 ms have passed')
        await client.next()
        const cut = ask(addressOf(client))
        await client.next()
        client.socket.terminate()
        for (const late of [cut, ask(addressOf(client))]) {
          t.equal(await late, 'The client did not answer: its connection has ended')
        }
      }
    })

    await t.test('presence is the same on all nodes, and changes are reported', async (t) => {
      const [one, two] = await startTwo(t, createEngine)
      const [a, b] = [await one.join('r'), await two.join('r')]
      a.send('track ann {"age":1}')
      t.equal(await b.next(), '+ann={"age":1}')
      t.strictSame([await a.next(), await a.next()].sort(), ['+ann={"age":1}', 'did track ann {"age":1}'])
      t.strictSame(two.app.websock.presence('r'), [
        { key: 'ann', meta: { age: 1 }, address: addressOf(a) }
      ])
      one.app.websock.track('r', 'node', 'one')
      t.equal(await b.next(), '+node="one"')
      t.equal(await a.next(), '+node="one"')
      a.send('track ann {"age":2}')
      t.strictSame([await b.next(), await b.next()], ['-ann', '+ann={"age":2}'])
      const late = await startNode(t, await createEngine())
      await ready(late)
      t.equal(late.app.websock.presence('r').length, 2, 'a node that is ready knows who is there')
      a.close()
      t.equal(await b.next(), '-ann')
      const closedAt = performance.now()
      const pausedMs = measurePauses(t)
      await one.app.close()
      t.equal(await b.next(), '-node', 'the entries of a node that closes leave')
      t.ok(
        performance.now() - closedAt < 2500 + pausedMs(),
        'they leave at once, not only after a long silence'
      )
      t.strictSame(two.app.websock.presence('r'), [])
    })
  })
}

void t.test('an info that cannot be serialized is thrown, and not delivered', async (t) => {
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

void t.test('a topic is subscribed once for each node, until its last subscriber', async (t) => {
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

void t.test('a node that is cut off keeps the others, until it knows who has left', async (t) => {
  const network = new MemoryNetwork()
  const [cutOff, killed] = [network.createEngine(), network.createEngine()]
  const nodes = await Promise.all([network.createEngine(), cutOff, killed].map(async (engine) =>
    startNode(t, engine)))
  const [one, two] = nodes as [TestNode, TestNode]
  const [a, b, c] = await Promise.all(nodes.map(async (node) => node.join('r')))
  await ready(...nodes)
  const see = async (node: TestNode, keys: string): Promise<void> => until(() =>
    node.app.websock.presence('r').map(({ key }) => key).sort().join(' ') === keys, keys)
  a?.send('track ann')
  b?.send('track bob')
  c?.send('track cat')
  for (const node of nodes) await see(node, 'ann bob cat')
  network.goDown(cutOff)
  network.goDown(killed)
  await see(one, 'ann')
  await see(two, 'ann bob cat')
  a?.send('track amy')
  b?.send('track ben')
  await see(two, 'ann ben bob cat')
  network.goUp(cutOff)
  for (const node of [one, two]) await see(node, 'amy ann ben bob')
  const changes = (): string[] => b?.received.map(String)
    .filter((text) => /^[+-]/.test(text)).map((text) => text.replace('=null', '')) ?? []
  await until(() => changes().includes('-cat'), 'cat has left')
  t.strictSame(changes().sort(), ['+amy', '+ann', '+ben', '+bob', '+cat', '-cat'])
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

void t.test('a question to a node that is gone, or older, ends', async (t) => {
  const network = new MemoryNetwork()
  const engine = network.createEngine()
  const [one, two] = [await startNode(t, network.createEngine()), await startNode(t, engine)]
  await ready(one, two)
  const client = await two.join('r')
  const ask = (address: string, timeoutMs?: number): Promise<unknown> =>
    one.app.websock.ref(address).ask({ text: '?' }, timeoutMs === undefined ? {} : { timeoutMs })
  await t.rejects(ask('older.1', 30), { statusCode: 504, message: /30 ms have passed/ })
  await t.rejects(one.app.websock.ref(addressOf(client)).ask(() => 1n), UNSENDABLE)
  const asked = one.app.websock.ref(addressOf(client)).ask((ref) => ref)
  await client.next()
  await engine.stop()
  await t.rejects(asked, { message: 'The client did not answer: its node has ended' })
  network.goDown()
  await t.rejects(ask(addressOf(client)), { message: /the engine is not connected/ })
})
