import { validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import { connect } from '../helpers/client.ts'
import {
  addUntyped, startServer, type App, type Teardown, type TestServer
} from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

type SetUp = (app: App) => unknown

const useZod: SetUp = (app) => app.setValidatorCompiler(validatorCompiler)
const useValibot: SetUp = (app) =>
  app.setValidatorCompiler<v.GenericSchema>(({ schema }) => (data) => {
    const result = v.safeParse(schema, data)
    return result.success ? { value: result.output } : { error: new v.ValiError(result.issues) }
  })

/** Publishes infos on one node, and returns the first that a connection of another one gets. */
async function relayInfos (
  t: Teardown, info: object, published: object[], setUp = useZod
): Promise<unknown> {
  const network = new MemoryNetwork()
  const received: unknown[] = []
  const startNode = (): Promise<TestServer> => startServer(t, (app) => {
    setUp(app)
    addUntyped(app, {
      '/': {
        schema: { websocket: { info } },
        websocketHandler: {
          async init (_args, ws) {
            ws.subscribe('orders')
            await ws.subscriptionReady('orders')
            return ws.push('ready')
          },
          handleInfo: (order: unknown) => { received.push(order) }
        }
      }
    })
  }, { websock: { engine: network.createEngine() } })
  const [publisher, subscriber] = [await startNode(), await startNode()]
  await (await connect(t, subscriber.url('/'))).next()
  for (const order of published) publisher.app.websock.publish('orders', order)
  await until(() => received.length > 0)
  return received[0]
}

void t.test('delivers an info to another node without transforming it again', async (t) => {
  const Path: z.ZodType = z.lazy(() => z.union([z.stringbool(), z.array(Path)]))
  const info = z.object({
    path: Path,
    price: z.codec(z.int(), z.number(), {
      decode: (cents) => cents / 100,
      encode: (euros) => euros * 100
    }),
    tags: z.string().transform((list) => list.split(',')),
    total: z.number().transform((net) => net * 2),
    weight: z.number().overwrite((grams) => grams / 1000),
    get parts () { return z.array(info).optional() }
  })
  const part = { path: [[true]], price: 12.5, tags: ['a', 'b'], total: 10, weight: 2 }
  const order = { ...part, parts: [part] }
  t.strictSame(await relayInfos(t, info, [{ ...part, price: 'invalid' }, order]), order)
})

void t.test('applies the defaults, coercion and stripping of a zod `info` schema', async (t) => {
  const info = z.object({
    currency: z.string().default('EUR'),
    count: z.coerce.number(),
    status: z.enum(['open', 'unknown']).catch('unknown')
  })
  t.strictSame(
    await relayInfos(t, info, [{ count: '2', status: 'archived', secret: 'a' }]),
    { currency: 'EUR', count: 2, status: 'unknown' }
  )
})

void t.test('decodes an info that was published in the input form of a zod codec', async (t) => {
  const info = z.object({ isPaid: z.stringbool() })
  t.strictSame(await relayInfos(t, info, [{ isPaid: 'yes' }]), { isPaid: true })
})

void t.test('applies defaults, coercion and stripping of a valibot `info` schema', async (t) => {
  const info = v.object({
    currency: v.optional(v.string(), 'EUR'),
    count: v.pipe(v.unknown(), v.transform(Number)),
    lines: v.array(v.object({ at: v.date() }))
  })
  const at = new Date(0)
  const published = { count: '2', lines: [{ at, secret: 'a' }] }
  t.strictSame(
    await relayInfos(t, info, [published], useValibot),
    { currency: 'EUR', count: 2, lines: [{ at }] }
  )
})

const Point = v.object({ x: v.number() })
const VALIBOT_CLEANUPS = {
  'a fallback': { schema: v.fallback(v.picklist(['open']), 'open'), from: 'gone', to: 'open' },
  trimming: { schema: v.pipe(v.string(), v.trim()), from: ' a ', to: 'a' },
  'stripping in a tuple': { schema: v.tuple([v.number()]), from: [1, 2], to: [1] },
  'stripping in a set': {
    schema: v.set(Point), from: new Set([{ x: 1, y: 2 }]), to: new Set([{ x: 1 }])
  },
  'a change of class': {
    schema: v.pipe(v.array(v.number()), v.transform((all) => new Set(all))),
    from: [1],
    to: new Set([1])
  }
}

for (const [kind, { schema, from, to }] of Object.entries(VALIBOT_CLEANUPS)) {
  void t.test(`applies ${kind} of a valibot \`info\` schema`, async (t) => {
    const info = v.object({ value: schema })
    const published = { value: from, secret: 'a' }
    t.strictSame(await relayInfos(t, info, [published], useValibot), { value: to })
  })
}

const centsToEuros = v.transform((cents: number) => cents / 100)
const addDay = (date: Date): Date => new Date(date.getTime() + 86_400_000)
const VALIBOT_TRANSFORMS = {
  'a number': { schema: v.pipe(v.number(), centsToEuros), value: 12 },
  'an integer': { schema: v.pipe(v.number(), v.integer(), centsToEuros), value: 12 },
  'a date': { schema: v.pipe(v.date(), v.transform(addDay)), value: new Date(0) },
  'an array': { schema: v.pipe(v.array(v.number()), v.transform((all) => [...all, 0])), value: [1] }
}

for (const [kind, { schema, value }] of Object.entries(VALIBOT_TRANSFORMS)) {
  void t.test(`does not apply a valibot transform of ${kind} to an info again`, async (t) => {
    const info = v.object({ lines: v.array(v.object({ value: schema })) })
    const order = { lines: [{ value }] }
    t.strictSame(await relayInfos(t, info, [order], useValibot), order)
  })
}
