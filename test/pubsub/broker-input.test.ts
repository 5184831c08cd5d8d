// A node validates and limits what it receives from the broker, whoever has sent it.
import t, { type Test } from 'tap'
import { typed, type Engine, type EngineListener } from '../../src/index.ts'
import { prefixOf } from '../../src/server/questions.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { countUp } from '../../src/testing/engines/node.ts'
import { connect } from '../helpers/client.ts'
import { exactTest as test, type FrozenClock } from '../helpers/frozen-clock.ts'
import { connectManually, startManual } from '../helpers/manual-link.ts'
import { startUntyped, type Teardown, type TestServer } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

const KINDS = { publish: 0, presence: 3, close: 4, replace: 7 }
const SENDER = 'other'
const ADDRESS = `${SENDER}.1`
const DAY = 24 * 60 * 60_000

/** Encodes an envelope of version 1 with a JSON body. */
function envelope (kind: keyof typeof KINDS, body: unknown, address = ''): Buffer {
  return Buffer.concat([
    Buffer.of(1, KINDS[kind], 0, SENDER.length), Buffer.from(SENDER),
    Buffer.of(address.length), Buffer.from(address),
    Buffer.from(JSON.stringify(body))
  ])
}

const delta = (version: number, joins: unknown[]) => ({ type: 'delta', version, joins, leaves: [] })

/** Returns 64 presence entries with 8 KiB of JSON each, so 16 batches fill a node. */
function batchOf (batch: number): unknown[] {
  return countUp(64).map((index) => {
    const id = ['room', `${batch} ${index}`, ADDRESS]
    return [...id, 'x'.repeat(8 * 1024 - JSON.stringify([...id, '']).length)]
  })
}

/** Starts a node with one connection. `broker` delivers payloads to it as its engine would. */
async function start (t: Test, clock: FrozenClock) {
  const engine = new MemoryNetwork().createEngine()
  const starts = t.capture(engine, 'start', engine.start)
  const node = await startManual(t, { engine, heartbeatIntervalMs: 0 })
  await clock.runUntil(() => node.app.websock.ready())
  return { ...node, websock: node.app.websock, broker: starts()[0]?.args[0] as EngineListener }
}

test("the `info` schema applies to another node's ref.post", async (t, clock) => {
  const network = new MemoryNetwork()
  const infos: unknown[] = []
  const { app, logs } = await startUntyped(t, {
    schema: { websocket: { info: { type: 'object', required: ['event'] } } },
    websocketHandler: { handleInfo (info: unknown) { infos.push(info) } }
  }, { websock: { engine: network.createEngine() } })
  await connectManually(t, app)
  const other = await startManual(t, { engine: network.createEngine() })
  await clock.runUntil(() => app.websock.ready() && other.app.websock.ready())
  const [connection] = app.websock.connections
  const ref = other.app.websock.ref(connection!.id)
  ref.post({ isAdmin: true })
  ref.post({ event: 'changed' })
  await clock.runUntil(() => infos.length > 0)
  t.strictSame(infos, [{ event: 'changed' }])
  t.match(logs[0], { level: 50, msg: /^an info was dropped, because it does not match/ })
})

test('closes a connection only for a close with a valid code and reason', async (t, clock) => {
  const { broker, ws, reasons } = await start(t, clock)
  const channel = `n:${ws.id.split('.')[0]}`
  broker.receive(channel, envelope('publish', [4000, ''], ws.id))
  broker.receive(channel, envelope('close', [1005, ''], ws.id))
  broker.receive(channel, envelope('close', [4000, `${'€'.repeat(41)}x`], ws.id))
  await turns()
  t.strictSame(reasons, [])
  broker.receive(channel, envelope('close', [4000, '€'.repeat(41)], ws.id))
  await turns()
  t.strictSame(reasons, [{ type: 'normal' }])
})

test('replaces a connection only for a request that has its age', async (t, clock) => {
  const { broker, ws, reasons, logs } = await start(t, clock)
  const replace = async (question: object): Promise<void> => {
    const body = { ref: `${prefixOf(ws.id)}0000001`, question, timeoutMs: 500 }
    broker.receive(`n:${ws.id.split('.')[0]}`, envelope('replace', body, ws.id))
    await turns()
  }
  await replace({})
  t.equal(reasons.length, 0)
  t.match(logs, [{ level: 40, msg: /^bytes from the broker was dropped/ }])
  await replace({ waitedMs: 0 })
  await clock.runUntil(() => reasons.length === 1)
})

test('drops presence that no node can have tracked', async (t, clock) => {
  const { websock, broker } = await start(t, clock)
  const longest = 'é'.repeat(1024)
  const valid = [longest, longest, ADDRESS, null]
  const longAddress = ADDRESS.padEnd(256, '1')
  for (const [title, payload] of Object.entries({
    'a long address': envelope('presence', delta(1, [['room', 'ann', longAddress, null]])),
    'another kind of envelope': envelope('publish', delta(1, [valid]))
  })) {
    broker.receive('p', payload)
    t.strictSame(websock.stats().presence, { here: 0, elsewhere: 0, nodes: 1 }, title)
  }
  broker.receive('p', envelope('presence', delta(1, [valid])))
  t.strictSame(websock.presence(longest), [{ key: longest, meta: null, address: ADDRESS }])
})

test("drops another node's presence above 8 MiB, and warns once", async (t, clock) => {
  const { websock, broker, logs } = await start(t, clock)
  for (const batch of countUp(16)) {
    broker.receive('p', envelope('presence', delta(batch + 1, batchOf(batch))))
  }
  t.strictSame(logs, [])
  for (const version of [17, 18]) {
    await clock.stall(DAY)
    broker.receive('p', envelope('presence', delta(version, [['room', 'ann', ADDRESS, null]])))
  }
  t.strictSame(websock.stats().presence, { here: 0, elsewhere: 1024, nodes: 2, incompleteNodes: 1 })
  t.equal(logs.length, 1)
  t.match(logs[0], { level: 40, msg: /^presence of other nodes exceeds the limit/ })
})

test('discards a snapshot that continues above 8 MiB', async (t, clock) => {
  const { websock, broker } = await start(t, clock)
  const parts = 18
  for (const part of countUp(parts)) {
    const entries = batchOf(part)
    broker.receive('p', envelope('presence', { type: 'part', version: 1, part, parts, entries }))
  }
  t.strictSame(websock.stats().presence, { here: 0, elsewhere: 0, nodes: 2 })
})

const LOWER_LIMIT = 256 * 1024

async function startNode (t: Teardown, engine: Engine): Promise<TestServer> {
  const server = await startUntyped(t, {
    schema: { websocket: { send: typed() } },
    websocketHandler: {
      async init (_args, ws) {
        await ws.subscribe('room')
        return ws.push({ n: 'subscribed' })
      },
      handleGap: (_gap: unknown, _state: unknown, ws: any) => ws.push({ n: 'gap' })
    }
  }, { websock: { engine } })
  await until(() => server.app.websock.ready())
  return server
}

void t.test("a publication above this node's limit is logged once, and is no gap", async (t) => {
  const network = new MemoryNetwork()
  const sender = await startNode(t, network.createEngine())
  const receiver = await startNode(t, { ...network.createEngine(), maxPayloadBytes: LOWER_LIMIT })
  const client = await connect(t, receiver.url('/'))
  await client.next()

  for (const n of [1, 2, 3]) {
    sender.app.websock.broadcast('room', { n: 'large', text: 'x'.repeat(LOWER_LIMIT) })
    sender.app.websock.broadcast('room', { n })
    t.strictSame(await client.nextJson(), { n })
  }
  t.equal(receiver.app.websock.stats().engine?.gaps, 0)
  t.equal(receiver.logs.length, 1)
  t.match(receiver.logs[0], {
    level: 40,
    msg: /^a publication from the broker exceeds this node's payload limit/,
    topic: /room$/,
    maxPayloadBytes: LOWER_LIMIT
  })
})
