// What the manual says that a client receives for an instance of a class.
import { decode, encode } from '@msgpack/msgpack'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { z } from 'zod'
import { topic, typed, type WebsockOptions } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { connect } from '../../helpers/client.ts'
import { apiOf, openClient } from '../../helpers/client/open-client.ts'
import { openTab, procedure, serveProcedures } from '../../helpers/manual/procedure-blocks.ts'
import { startServer, type App } from '../../helpers/server.ts'

/** As in a Mongoose document, `id` is a getter, which `toJSON` omits. */
class CardRecord {
  _id = '7'
  constructor (fields: object) { Object.assign(this, fields) }
  get id () { return this._id }
  toJSON () { return { ...this } }
}

void t.test("an ORM's record arrives whole as a result, and as a broadcast copy", async (t) => {
  const created = { title: 'New', version: 1 }
  const renamed = { title: 'Milk', version: 2 }
  const Card = z.object({ id: z.string(), title: z.string(), version: z.int() })
  const procedures = {
    watch: procedure.join({
      output: z.array(Card),
      message: Card,
      async handler (_input, call) {
        await call.subscribe('cards')
        return [new CardRecord(created)] as any[]
      }
    }),
    rename: procedure.mutation({
      handler (_input, { server }) {
        const { id, title, version } = new CardRecord(renamed) as any
        server.websock.broadcast('cards', { id, title, version })
      }
    })
  }
  const network = new MemoryNetwork()
  const here = await serveProcedures(t, procedures, { engine: network.createEngine() })
  const there = await serveProcedures(t, procedures, { engine: network.createEngine() })

  const watchers = [await connect(t, here.url('/')), await connect(t, there.url('/'))]
  for (const watcher of watchers) {
    const join = { $call: 'watch', kind: 'join', ref: '1' }
    t.strictSame((await watcher.askJson<any>(join)).result, [{ id: '7', ...created }])
  }

  const { api } = openTab(t, here)
  await api.rename()
  for (const watcher of watchers) {
    t.strictSame((await watcher.nextJson<any>()).$message, { id: '7', ...renamed })
  }
})

function startWithZod (t: Test, routes: (app: App) => void, websock: WebsockOptions = {}) {
  return startServer(t, (app) => {
    app.setValidatorCompiler(validatorCompiler)
    app.setSerializerCompiler(serializerCompiler)
    routes(app)
  }, { websock })
}

class Item {
  title = 'Milk'
  get id () { return '7' }
  get tags () { return ['a'] }
  get owner () { return null }
}

class ItemWithToJson extends Item {
  toJSON () { return { title: this.title } }
}

const WHOLE = { id: '7', title: 'Milk', tags: ['a'], owner: null }
const PartialItem = z.object({
  id: z.string(), title: z.string(), tags: z.array(z.string()), owner: z.null()
}).partial()

function serveItems (t: Test, init: (args: unknown, ws: any) => any, websock?: WebsockOptions) {
  return startWithZod(t, (app) => {
    app.get('/', { schema: { websocket: { send: PartialItem } }, websocketHandler: { init } })
  }, websock)
}

const COPIES: Record<string, [sent: object, copy: object]> = {
  'only the result of toJSON': [new ItemWithToJson(), { title: 'Milk' }],
  'all of an object literal': [WHOLE, WHOLE]
}

for (const [title, [sent, copy]] of Object.entries(COPIES)) {
  void t.test(`every node receives ${title}`, async (t) => {
    const network = new MemoryNetwork()
    async function startSubscriber () {
      const engine = network.createEngine()
      const { app, url } = await serveItems(t, (_args, ws) => { ws.subscribe('items') }, { engine })
      const client = await connect(t, url('/'))
      await app.websock.subscriptionReady('items')
      return { app, client }
    }
    const here = await startSubscriber()
    const there = await startSubscriber()
    here.app.websock.broadcast('items', sent)
    t.strictSame(await here.client.nextJson(), copy)
    t.strictSame(await there.client.nextJson(), copy)
  })

  void t.test(`the history of a single node replays ${title}`, async (t) => {
    const items = topic<{ Message: object }>('items', { keep: { messages: 10, ms: 600_000 } })
    const { app, url } = await serveItems(t, async (_args, ws) => {
      await ws.follow(items, undefined, { last: 10 })
    })
    await app.websock.broadcast(items, sent)
    const client = await connect(t, url('/'))
    const { position, ...replayed } = await client.nextJson<any>()
    t.type(position, 'string')
    t.strictSame(replayed, copy)
  })
}

const UNMASKED = { card: '55551234' }
const MASKED = { card: '****1234' }
const Payment = z.object({ card: z.string() })
const msgpack = { opcode: 'binary', decode, encode }

class Account {
  card = UNMASKED.card
  toJSON () { return MASKED }
}

const OUTPUTS: Record<string, [output: any, options: object, received: object]> = {
  'z.object bypasses': [Payment, {}, UNMASKED],
  'typed() with MessagePack applies': [typed(), { codec: msgpack }, MASKED],
  'typed() with JSON applies': [typed(), {}, MASKED]
}

for (const [title, [output, options, received]] of Object.entries(OUTPUTS)) {
  void t.test(`${title} a toJSON that masks a field`, async (t) => {
    const procedures: any = {
      instance: procedure.query({ output, handler: () => new Account() }),
      literal: procedure.query({ output, handler: () => MASKED })
    }
    const { url } = await startWithZod(t, (app) => {
      app.get('/', { websocketOptions: options, websocketHandler: { procedures } })
    })
    const api = apiOf(openClient(t, url('/'), options))
    t.strictSame(await api.instance(), received)
    t.strictSame(await api.literal(), MASKED)
  })
}

void t.test('z.object bypasses toJSON in a REST response too', async (t) => {
  const { app } = await startWithZod(t, (app) => {
    app.get('/', { schema: { response: { 200: Payment } } }, async () => new Account())
  })
  t.strictSame((await app.inject('/')).json(), UNMASKED)
})
