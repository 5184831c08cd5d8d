import t from 'tap'
import { typed, type Engine } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect } from '../helpers/client.ts'
import { startUntyped, type Teardown, type TestServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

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
