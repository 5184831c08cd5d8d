// A field that a transform adds only sometimes does not show that an info is in its input form.
import { validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import { z } from 'zod'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import { connect } from '../helpers/client.ts'
import { addUntyped, startServer, type Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

/** Publishes an info on one node, and returns what a connection of another node receives. */
async function relay (t: Teardown, info: z.ZodType, published: object): Promise<unknown> {
  const network = new MemoryNetwork()
  const received: unknown[] = []
  const worker = await startServer(t, () => {}, { websock: { engine: network.createEngine() } })
  const server = await startServer(t, (app) => {
    app.setValidatorCompiler(validatorCompiler)
    addUntyped(app, {
      '/': {
        schema: { websocket: { info } },
        websocketHandler: {
          async init (_args, ws) {
            ws.subscribe('offers')
            await ws.subscriptionReady('offers')
            return ws.push('ready')
          },
          handleInfo: (offer: unknown) => { received.push(offer) }
        }
      }
    })
  }, { websock: { engine: network.createEngine() } })
  const client = await connect(t, server.url('/'))
  await client.next()
  worker.app.websock.publish('offers', published)
  await until(() => received.length > 0)
  return received[0]
}

/** Its own results are no integers, so the schema rejects them as inputs. */
const cents = z.number().int()
const flagged = z.strictObject({ price: cents }).transform(({ price }) =>
  price < 500 ? { price: price / 100, isCheap: true } : { price: price / 100 })
const badged = z.object({ price: cents }).transform(({ price }) =>
  ({ price: price / 100, badge: price < 500 ? 'cheap' : null }))
const renamed = z.object({ id: z.string(), price: cents }).transform(({ id, price }) =>
  ({ sku: id, price: price / 100 }))

void t.test('an output without an optional field is delivered as published', async (t) => {
  const offers = [{ price: 12 }]
  t.strictSame(await relay(t, z.object({ offers: z.array(flagged) }), { offers }), { offers })
})

void t.test('an output with a null field is delivered as published', async (t) => {
  t.strictSame(await relay(t, badged, { price: 12, badge: null }), { price: 12, badge: null })
})

void t.test('an input whose required field is renamed is transformed', async (t) => {
  t.strictSame(
    await relay(t, z.object({ offers: z.array(renamed) }), { offers: [{ id: 'a', price: 1250 }] }),
    { offers: [{ sku: 'a', price: 12.5 }] }
  )
})
