import t from 'tap'
import { describe } from './documents.ts'

/** Returns how often each route's schema is read to describe an app with this many routes. */
async function readsPerRoute (t: any, routes: number): Promise<number> {
  let reads = 0
  await describe(t, (app) => {
    for (let i = 0; i < routes; i++) {
      const Item = { type: 'object', get title () { reads++; return `Item of route ${i}` } }
      const receive = { properties: { item: { $ref: '#/$defs/Item' } }, $defs: { Item } }
      app.get(`/${i}`, {
        schema: { websocket: { receive } },
        validatorCompiler: () => () => true,
        websocketHandler: { handleIn () {} }
      } as never)
    }
  })
  return reads / routes
}

void t.test('resolving name collisions takes linear time', async (t) => {
  const few = await readsPerRoute(t, 20)
  const many = await readsPerRoute(t, 400)
  t.ok(many <= few * 1.5, `${few} reads of each in 20 routes, ${many} in 400`)
})

void t.test('the page indexes a document in linear time', async (t) => {
  const { Model } = await import('../../src/asyncapi/page/model.mjs' as string)
  const readsPerChannel = (channels: number): number => {
    let reads = 0
    const ids = Array.from({ length: channels }, (_, i) => `c${i}`)
    const operations = ids.map((id) => ({
      action: 'receive',
      get channel () { reads++; return { $ref: `#/channels/${id}` } },
      messages: [{ $ref: `#/channels/${id}/messages/hi` }]
    }))
    const model = new Model({
      channels: Object.fromEntries(ids.map((id) => [id, { messages: { hi: { name: id } } }])),
      operations: { ...operations }
    })
    t.strictSame(model.channels.map(({ receive }: any) => receive[0].name), ids)
    return reads / channels
  }
  t.equal(readsPerChannel(400), readsPerChannel(20))
})
