// Infos from other nodes arrive in their schema's input form or in its output form.
import { validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import { connect } from '../helpers/client.ts'
import { addUntyped, startServer, type App, type Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const useZod = (app: App): unknown => app.setValidatorCompiler(validatorCompiler)
const useValibot = (app: App): unknown =>
  app.setValidatorCompiler<v.GenericSchema>(({ schema }) => (data) => {
    const result = v.safeParse(schema, data)
    return result.success ? { value: result.output } : { error: new v.ValiError(result.issues) }
  })

/** Publishes infos on a worker, and returns what a connection of another node receives. */
async function relay (
  t: Teardown, info: object, published: object[], setUp = useZod
): Promise<unknown[]> {
  const network = new MemoryNetwork()
  const received: unknown[] = []
  const worker = await startServer(t, () => {}, { websock: { engine: network.createEngine() } })
  const server = await startServer(t, (app) => {
    setUp(app)
    addUntyped(app, {
      '/': {
        schema: { websocket: { info } },
        websocketHandler: {
          async init (_args, ws) {
            ws.subscribe('jobs')
            await ws.subscriptionReady('jobs')
            return ws.push('ready')
          },
          handleInfo: (job: unknown) => { received.push(job) }
        }
      }
    })
  }, { websock: { engine: network.createEngine() } })
  await (await connect(t, server.url('/'))).next()
  for (const job of published) worker.app.websock.publish('jobs', job)
  await until(() => received.length === published.length)
  return received
}

/** An object schema with one optional field for each case. */
function schemaFor (cases: Array<[string, { schema: z.ZodType }]>): object {
  return z.object(Object.fromEntries(cases.map(([kind, { schema }]) => [kind, schema.optional()])))
}

const toDate = (time: string | Date): Date => new Date(time)
const EPOCH = '1970-01-01T00:00:00.000Z'
const Name = z.object({ first: z.string(), last: z.string() })
const ZOD_TRANSFORMS = {
  'to a date': { schema: z.string().transform(toDate), from: EPOCH, to: new Date(0) },
  'that also accepts its output': {
    schema: z.union([z.string(), z.date()]).transform(toDate), from: EPOCH, to: new Date(0)
  },
  'in an array': { schema: z.array(z.string().transform(Number)), from: ['1'], to: [1] },
  'that adds a field': {
    schema: Name.transform((name) => ({ ...name, full: `${name.first} ${name.last}` })),
    from: { first: 'a', last: 'b' },
    to: { first: 'a', last: 'b', full: 'a b' }
  },
  'that removes a field': {
    schema: Name.transform(({ first }) => ({ first })),
    from: { first: 'a', last: 'b' },
    to: { first: 'a' }
  },
  'that normalizes': { schema: z.string().trim().toLowerCase(), from: ' Ada ', to: 'ada' },
  'beside one that keeps the type': {
    schema: z.tuple([z.string().transform(toDate), z.number().transform((cents) => cents / 100)]),
    from: [EPOCH, 1200],
    to: [new Date(0), 12]
  }
}

void t.test('applies zod transforms once, in whichever form an info arrives', async (t) => {
  const cases = Object.entries(ZOD_TRANSFORMS)
  const inputs = cases.map(([kind, { from }]) => ({ [kind]: from }))
  const outputs = cases.map(([kind, { to }]) => ({ [kind]: to }))
  t.strictSame(await relay(t, schemaFor(cases), [...inputs, ...outputs]), [...outputs, ...outputs])
})

void t.test('keeps an output that a second zod transform would damage', async (t) => {
  const names = new Map([['u1', 'Ada']])
  const cases = Object.entries({
    rounded: { schema: z.number().transform((cents) => Math.round(cents / 100)), value: 12 },
    lookedUp: { schema: z.string().transform((id) => names.get(id) ?? null), value: 'Ada' },
    parsed: { schema: z.string().transform((json): unknown => JSON.parse(json)), value: 'text' },
    suffixed: { schema: z.string().transform((line) => `${line}\n`), value: 'line\n' },
    renamed: {
      schema: Name.partial().transform(({ first }) => first === undefined ? {} : { name: first }),
      value: { name: 'a' }
    }
  })
  const outputs = cases.map(([kind, { value }]) => ({ [kind]: value }))
  t.strictSame(await relay(t, schemaFor(cases), outputs), outputs)
})

void t.test('applies all valibot transforms to an info in its input form', async (t) => {
  const info = v.object({
    at: v.pipe(v.string(), v.transform((text) => new Date(text))),
    price: v.pipe(v.number(), v.transform((cents) => cents / 100))
  })
  t.strictSame(
    await relay(t, info, [{ at: EPOCH, price: 1200 }], useValibot),
    [{ at: new Date(0), price: 12 }]
  )
})

/** Its own results are no integers, so the schema rejects them as inputs. */
const cents = z.number().int()
const flagged = z.strictObject({ price: cents }).transform(({ price }) =>
  price < 500 ? { price: price / 100, isCheap: true } : { price: price / 100 })
const badged = z.object({ price: cents }).transform(({ price }) =>
  ({ price: price / 100, badge: price < 500 ? 'cheap' : null }))
const renamed = z.object({ id: z.string(), price: cents }).transform(({ id, price }) =>
  ({ sku: id, price: price / 100 }))

void t.test('an output without an optional field is delivered as published', async (t) => {
  const published = [{ offers: [{ price: 12 }] }]
  t.strictSame(await relay(t, z.object({ offers: z.array(flagged) }), published), published)
})

void t.test('an output with a null field is delivered as published', async (t) => {
  const published = [{ price: 12, badge: null }]
  t.strictSame(await relay(t, badged, published), published)
})

void t.test('an input whose required field is renamed is transformed', async (t) => {
  const published = [{ offers: [{ id: 'a', price: 1250 }] }]
  t.strictSame(
    await relay(t, z.object({ offers: z.array(renamed) }), published),
    [{ offers: [{ sku: 'a', price: 12.5 }] }]
  )
})

// tap fails a file that leaves a rejection unhandled.
void t.test('abandons no promise of a transform in a part that an info fails', async (t) => {
  const user = z.string().transform(() => Promise.reject(new Error('no such user')))
  const inCatch = z.object({ by: z.object({ team: z.number(), user }).nullable().catch(null) })
  const examples: Array<[object, object, object]> =
    [[inCatch, { by: { team: 'none', user: 'u1' } }, { by: null }]]
  // Before zod 4.6, an absent key reports the issues of its prefault.
  if (z.core.version.minor >= 6) {
    const Author = z.object({ team: z.number(), user })
    const by = Author.prefault({ team: NaN, user: 'u1' }).optional()
    examples.push([z.object({ by }), {}, {}])
  }
  // Before zod 4.7, its own union abandons that promise.
  if (z.core.version.minor >= 7) {
    const room = { type: 'room', id: 'r1' }
    const ByUser = z.object({ type: z.literal('user'), id: user })
    const ByRoom = z.object({ type: z.literal('room'), id: z.string() })
    examples.push([z.union([ByUser, ByRoom]), room, room])
  }
  for (const [schema, info, expected] of examples) {
    // zod 4.7 generates code only after a few parses.
    t.strictSame(await relay(t, schema, Array(5).fill(info)), Array(5).fill(expected))
  }
})
