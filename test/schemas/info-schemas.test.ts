import { type } from 'arktype'
import t, { type Test } from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import { connect } from '../helpers/client.ts'
import { addUntyped, startServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

/** Starts a node with one connection, which collects its infos. */
async function startNode (t: Test, info: object, network = new MemoryNetwork()) {
  const infos: unknown[] = []
  const sockets: any[] = []
  const { app, url, logs } = await startServer(t, (app) => {
    addUntyped(app, {
      '/': {
        schema: { websocket: { info } },
        websocketHandler: {
          async init (_args, ws) {
            sockets.push(ws)
            ws.subscribe('orders')
            await ws.subscriptionReady('orders')
            return ws.push('ready')
          },
          handleInfo: (order: unknown) => { infos.push(order) }
        }
      }
    })
  }, { websock: { engine: network.createEngine() } })
  await (await connect(t, url('/'))).next()
  return { websock: app.websock, ws: sockets[0], infos, logs }
}

async function startNodes (t: Test, info: object) {
  const network = new MemoryNetwork()
  return [await startNode(t, info, network), await startNode(t, info, network)] as const
}

const ORDERS = {
  zod: z.object({ item: z.string().trim(), count: z.number().default(1) }),
  valibot: v.object({ item: v.pipe(v.string(), v.trim()), count: v.optional(v.number(), 1) })
}

for (const [library, info] of Object.entries(ORDERS)) {
  void t.test(`${library} parses a published or posted info alike on every node`, async (t) => {
    const nodes = await startNodes(t, info)
    const [{ websock }] = nodes
    for (const order of [{ item: 1 }, Object.freeze({ item: ' tea ', secret: 'a' })]) {
      websock.publish('orders', order)
      for (const { ws } of nodes) websock.ref(ws.id).post(order)
    }
    await until(() => nodes.every(({ infos }) => infos.length === 2))
    for (const { infos, logs } of nodes) {
      t.strictSame(infos, [{ item: 'tea', count: 1 }, { item: 'tea', count: 1 }])
      t.match(logs, [{ level: 50, topic: 'orders', msg: /^an info was dropped, because/ }])
    }
  })
}

void t.test('ArkType fills in a default, which is no transform', async (t) => {
  const { websock, infos } = await startNode(t, type({ count: 'number = 1' }))
  websock.publish('orders', {})
  await until(() => infos.length === 1)
  t.strictSame(infos, [{ count: 1 }])
})

void t.test('each node parses an info once', async (t) => {
  const nodes = await startNodes(t, z.number().overwrite((count) => count + 1))
  nodes[0].websock.publish('orders', 1)
  await until(() => nodes.every(({ infos }) => infos.length === 1))
  t.strictSame(nodes.map(({ infos }) => infos), [[2], [2]])
})

void t.test('an info that matches only in its JSON form is stripped too', async (t) => {
  const { websock, infos } = await startNode(t, z.object({ at: z.string() }))
  websock.publish('orders', { at: new Date(0), secret: 'a' })
  await until(() => infos.length === 1)
  t.strictSame(infos, [{ at: new Date(0).toISOString() }])
})

void t.test('an info whose content the schema would lose is dropped', async (t) => {
  const counts = new Map([['tea', 1]])
  const rows: ReadonlyArray<[schema: object, info: object]> = [
    [z.object({ counts: z.record(z.string(), z.number()) }), { counts }],
    [v.object({ counts: v.record(v.string(), v.number()) }), { counts }],
    [z.object({ at: z.string(), more: z.any() }), { at: new Date(0), more: counts }],
    [z.object({ total: z.number().nullable() }), { total: NaN }]
  ]
  for (const [schema, info] of rows) {
    const { websock, ws, logs } = await startNode(t, schema)
    t.equal(websock.ref(ws.id).post(info), false)
    t.match(logs, [{ msg: /^an info was dropped/ }])
  }
})

void t.test('a refinement runs once for an invalid info', async (t) => {
  let runs = 0
  const { websock } = await startNode(t, z.object({}).refine(() => ++runs === 0))
  websock.publish('orders', {})
  t.equal(runs, 1)
})

void t.test('`ws.post` and timers pass their value untouched', async (t) => {
  const { ws, infos } = await startNode(t, ORDERS.zod)
  const value = { done () {} }
  ws.post(value)
  ws.postAfter(value, 0)
  await until(() => infos.length === 2)
  for (const info of infos) t.equal(info, value)
})

void t.test('`ref.post` returns false for an invalid info on the same node', async (t) => {
  const { websock, ws } = await startNode(t, ORDERS.zod)
  t.equal(websock.ref(ws.id).post({}), false)
})

const TRANSFORMS = {
  'a zod transform': z.object({ at: z.lazy(() => z.string().transform(Number)) }),
  'a zod preprocess': z.preprocess(String, z.string()),
  'a zod codec': z.array(z.stringbool()),
  'a valibot transform': v.object({ at: v.lazy(() => v.pipe(v.string(), v.transform(Number))) }),
  'an ArkType morph': type({ at: 'string.numeric.parse' })
}

for (const [name, info] of Object.entries(TRANSFORMS)) {
  void t.test(`${name} in \`info\` fails the startup`, async (t) => {
    await t.rejects(startNode(t, info), {
      code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /has a transform.*`handleInfo`/
    })
  })
}
