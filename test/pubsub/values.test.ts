import { deepStrictEqual } from 'node:assert'
import { once } from 'node:events'
import { inspect } from 'node:util'
import { deserialize, serialize } from 'node:v8'
import { Type, type TSchema } from '@fastify/type-provider-typebox'
import { decode, encode } from '@msgpack/msgpack'
import * as fc from 'fast-check'
import t from 'tap'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import {
  pingFrame, topic as topicOf, type BinaryCodec, type Engine, type TextCodec
} from '../../src/index.ts'
import { typed } from '../../src/server/schemas/typed.ts'
import { startEngine } from '../helpers/brokers/engines.ts'
import { connect, type Client } from '../helpers/client.ts'
import { startTwo } from '../helpers/pubsub/cluster.ts'
import { runs } from '../helpers/random.ts'
import { startServer, type Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const json: TextCodec = { opcode: 'text', encode: JSON.stringify, decode: JSON.parse }
const msgpack: BinaryCodec = { opcode: 'binary', encode, decode: (data) => decode(data) }
/** Carries each value that `structuredClone` copies. */
const v8: BinaryCodec = { opcode: 'binary', encode: serialize, decode: deserialize }

const ROUTES = {
  json: { codec: json, send: typed<unknown>() },
  msgpack: { codec: msgpack, send: typed<unknown>() },
  v8: { codec: v8, send: typed<unknown>() },
  'v8 and a schema': { codec: v8, send: {} }
} as const
type Topic = keyof typeof ROUTES
const TOPICS = Object.keys(ROUTES) as Topic[]

type Receiver = Awaited<ReturnType<typeof start>>

const transferred = new Uint8Array(8)
structuredClone(transferred.buffer, { transfer: [transferred.buffer] })

const EXAMPLES: readonly unknown[] = [
  transferred,
  { at: new Date(0) }, { bytes: Buffer.from('ab') }, new Uint8Array([1, 2]), { a: undefined },
  ['\0u', '\0', undefined], { opcode: 'binary', data: Buffer.from('a'), n: 1 }, NaN, -0,
  { opcode: 'binary', data: new Uint8Array([1]) }, { opcode: 'binary', data: Buffer.from('a') },
  { id: 5n }, new ArrayBuffer(2), '\ud800',
  { text: 'a', more: [new Map([[1, { a: Infinity }]])] }
]

void t.test('a value arrives unchanged on every node, or is rejected for all', async (t) => {
  const [here, there] = await startReceivers(t)
  const values = fc.anything({ withDate: true, withMap: true, withSet: true, withTypedArray: true })
  await fc.assert(fc.asyncProperty(values, async (value) => {
    const isPublished = tries(() => here.app.websock.publish('infos', value))
    here.app.websock.publish('infos', 'end')
    await until(() => there.infos.at(-1) === "'end'", 'the last info')
    compare(isPublished, here.infos.splice(0), there.infos.splice(0))
    for (const topic of TOPICS) {
      const isSent = tries(() => here.app.websock.broadcast(topic, value))
      here.app.websock.broadcast(topic, 'end')
      compare(isSent, await readToEnd(here, topic), await readToEnd(there, topic))
    }
  }), { ...runs(150), examples: EXAMPLES.map((value) => [value]) })
  t.pass()
})

void t.test('every node gets what toJSON returns, and the fields of other instances', async (t) => {
  class User {
    hash = 'secret'
    toJSON (): object { return { name: 'Ann', toJSON: () => this.hash } }
  }
  class Row {
    at = new Date(0)
    users = new Map([[1, new Set([new User()])]])
  }
  const nodes = await startReceivers(t)
  const { websock } = nodes[0].app
  const plain = { at: new Date(0), users: new Map([[1, new Set([{ name: 'Ann' }])]]) }
  websock.publish('infos', new Row())
  for (const topic of TOPICS) {
    websock.broadcast(topic, [new User()])
    websock.broadcast(topic, 'end')
  }
  for (const node of nodes) {
    await until(() => node.infos.length === 1, 'the info')
    t.strictSame(node.infos, [show(plain)])
    for (const topic of TOPICS) {
      t.strictSame(await readToEnd(node, topic), [[{ name: 'Ann' }], 'end'].map(show), topic)
    }
  }
})

void t.test('a subclass of Date is a Date on every node', async (t) => {
  class LocalDate extends Date {
    override toJSON (): string { return '1970-01-01T01:00:00.000+01:00' }
  }
  const nodes = await startReceivers(t)
  nodes[0].app.websock.broadcast('json', { at: new LocalDate(0) })
  for (const { clients } of nodes) {
    t.strictSame(await clients.get('json')?.nextJson(), { at: '1970-01-01T00:00:00.000Z' })
  }
})

void t.test('a ping reaches the clients of every node', async (t) => {
  const nodes = await startWith(t, {})
  const pings = nodes.map(({ client }) => once(client.socket, 'ping'))
  nodes[0].app.websock.broadcast('topic', pingFrame('hello'))
  t.strictSame((await Promise.all(pings)).map(String), ['hello', 'hello'])
})

void t.test('a value whose copy would lose something is rejected without an engine', async (t) => {
  class Player {
    get name (): string { return 'ann' }
  }
  const { websock } = (await startServer(t, () => {})).app
  const feed = topicOf<object>('feed', { keep: { messages: 1, ms: 60_000 } })
  const senders = [
    (value: object) => websock.publish('topic', value),
    (value: object) => websock.broadcast('topic', value),
    (value: object) => websock.broadcast(feed, value),
    (value: object) => websock.ref('node.1').post(value)
  ]
  const rows: ReadonlyArray<[part: unknown, message: RegExp]> = [
    [new (class extends Player {})(), /part has the getter `name`/],
    [Object.create({ role: 'guest' }), /part has the inherited field `role`/],
    [Object.defineProperty(new (class {})(), 'id', { get: () => 1 }), /part has the getter `id`/],
    [new Error('late'), /part is an instance of Error/],
    [new Blob(['a']), /part is an instance of Blob/],
    [new URLSearchParams('a=1'), /part is an instance of URLSearchParams/],
    [Promise.reject(new Error('denied')), /part is an instance of Promise.*await it/]
  ]
  for (const send of senders) {
    for (const [part, message] of rows) {
      t.throws(() => send({ part }), { code: 'FST_WEBSOCK_UNSENDABLE', message })
    }
  }
  t.throws(() => websock.publish('topic', { reply () {} }), { message: /info\/reply is a func/ })
})

void t.test('publish rejects an info that cannot be serialized at all', async (t) => {
  const [here] = await startReceivers(t)
  const circle: Record<string, unknown> = {}
  circle['self'] = circle
  const rejected = [() => {}, undefined, 5n, { id: 5n }, circle, { get name () { throw Error() } }]
  for (const info of rejected) t.notOk(tries(() => here.app.websock.publish('infos', info)))
  t.strictSame(here.infos, [])
})

void t.test('an info with a Date matches a date-time schema on another node', async (t) => {
  const Due = Type.Object(
    { at: Type.Unsafe<Date>(Type.String({ format: 'date-time' })) },
    { additionalProperties: false }
  )
  class Deadline {
    at = new Date(1)
  }
  const nodes = await startWith(t, { info: Due })
  const infos = nodes.map(({ infos }) => infos)
  const sent = [{ at: new Date(0) }, new Deadline()]
  for (const info of sent) nodes[0].app.websock.publish('topic', info)
  await until(() => infos.every((seen) => seen.length === 2), 'both infos on both nodes')
  for (const seen of infos) t.strictSame(seen, sent.map(({ at }) => ({ at })))
})

void t.test('a node that does not know the others yet publishes each value once', async (t) => {
  const network = new MemoryNetwork()
  const observer = await startEngine(t, network.createEngine())
  await observer.engine.subscribe('t:infos')
  const engine = network.createEngine()
  const [here, there] = [await start(t, engine), await start(t, network.createEngine())]
  const { websock } = here.app
  await until(() => websock.ready() && there.app.websock.ready(), 'ready')
  network.goDown(engine)
  network.goUp(engine)
  await until(() => websock.stats().engine?.topicsMissing === 0, 'all topics')
  t.notOk(websock.ready(), 'it does not know the others yet')

  const bytes = Uint8Array.of(1)
  const values = [bytes, Buffer.of(1), { opcode: 'binary', data: bytes }, { at: new Date(0) }]
  for (const value of values) websock.publish('infos', value)
  await until(() => there.infos.length === values.length, 'all infos')
  t.strictSame(there.infos, values.map(show))
  t.equal(observer.received.length, values.length)
})

/** What stored messages may have, plus room for the application to wrap what it received. */
const DEPTH = 1_000 + 50

type Container = readonly [wrap: (inner: unknown) => unknown, unwrap: (outer: any) => unknown]

const CONTAINERS: Readonly<Record<string, Container>> = {
  arrays: [(inner) => [inner], (outer) => outer[0]],
  objects: [(inner) => ({ inner }), (outer) => outer.inner],
  maps: [(inner) => new Map([['inner', inner]]), (outer) => outer.get('inner')],
  sets: [(inner) => new Set([inner]), (outer) => [...outer][0]]
}

for (const [name, [wrap, unwrap]] of Object.entries(CONTAINERS)) {
  void t.test(`an info of ${DEPTH} nested ${name} reaches another node intact`, async (t) => {
    const network = new MemoryNetwork()
    const [here, there] = await startTwo(t, () => network.createEngine())
    const infos: unknown[] = []
    there.app.websock.subscribe('deep', { handleInfo: (info) => { infos.push(info) } })
    await there.app.websock.subscriptionReady('deep')
    // A Date needs tagged JSON, and a string does not.
    for (const leaf of [new Date(0), 'text']) {
      let sent: unknown = leaf
      for (let level = 0; level < DEPTH; level++) sent = wrap(sent)
      here.app.websock.publish('deep', sent)
      await until(() => infos.length === 1)
      let received = infos.pop()
      for (let level = 0; level < DEPTH; level++) received = unwrap(received)
      t.strictSame(received, leaf)
    }
    t.strictSame(here.logs.filter(({ level }) => level >= 40), [], 'no warnings')
  })
}

/** Two nodes with a client each, whose route has these schemas. */
async function startWith (t: Teardown, websocket: { send?: TSchema, info?: TSchema }) {
  const network = new MemoryNetwork()
  const start = async () => {
    const infos: unknown[] = []
    const { app, url } = await startServer(t, (app) => {
      app.get('/', {
        schema: { websocket },
        websocketHandler: {
          init: (_args, ws) => { ws.subscribe('topic') },
          handleInfo: (info) => { infos.push(info) }
        }
      })
    }, { websock: { engine: network.createEngine() } })
    const client = await connect(t, url('/'))
    await app.websock.subscriptionReady('topic')
    return { app, client, infos }
  }
  return [await start(), await start()] as const
}

async function startReceivers (t: Teardown): Promise<[Receiver, Receiver]> {
  const network = new MemoryNetwork()
  const nodes: [Receiver, Receiver] =
    [await start(t, network.createEngine()), await start(t, network.createEngine())]
  for (const { app } of nodes) {
    await until(() => app.websock.ready(), 'ready')
    await until(() => app.websock.stats().presence.nodes === 2, 'two nodes')
  }
  return nodes
}

/** A node with a listener that records infos as text, and a client on each route. */
async function start (t: Teardown, engine: Engine) {
  const { app, url, logs } = await startServer(t, (app) => {
    for (const topic of TOPICS) {
      const { codec, send } = ROUTES[topic]
      app.get(`/${topic}`, {
        schema: { websocket: { send } },
        websocketOptions: codec === json ? {} : { codec },
        websocketHandler: { init: (_args, ws) => { ws.subscribe(topic) } }
      })
    }
  }, { websock: { engine } })
  const infos: string[] = []
  const handleInfo = (info: unknown): void => { infos.push(show(info)) }
  app.websock.subscribe('infos', { handleInfo })
  const clients = new Map<Topic, Client>()
  for (const topic of TOPICS) clients.set(topic, await connect(t, url(`/${topic}`)))
  await until(() => app.websock.stats().topics === TOPICS.length + 1, 'all topics')
  return { app, infos, logs, clients }
}

function show (value: unknown): string {
  return inspect(value, { depth: Infinity, breakLength: Infinity, maxArrayLength: null })
}

/** Returns true if the value was sent, and false if it was rejected as unsendable. */
function tries (send: () => void): boolean {
  try {
    send()
    return true
  } catch (error) {
    if ((error as { code?: unknown }).code === 'FST_WEBSOCK_UNSENDABLE') return false
    throw error
  }
}

async function readToEnd ({ clients }: Receiver, topic: Topic): Promise<string[]> {
  const seen: string[] = []
  do seen.push(show(ROUTES[topic].codec.decode(await clients.get(topic)?.next() as never)))
  while (seen.at(-1) !== "'end'")
  return seen
}

/** Both nodes got the same: the value and the end, or only the end. */
function compare (isSent: boolean, here: string[], there: string[]): void {
  deepStrictEqual(there, here)
  deepStrictEqual(here.length, isSent ? 2 : 1)
}
