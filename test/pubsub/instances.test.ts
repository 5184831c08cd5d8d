// What becomes of the instances of classes in an info, in a broadcast and in a codec.
import { decode, encode, ExtensionCodec } from '@msgpack/msgpack'
import { Ajv } from 'ajv'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { z } from 'zod'
import { typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { startServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const Named = Type.Object({ name: Type.String() })

/** One node, whose client subscribes to `topic`. The route pushes `first`, if there is one. */
async function start (t: Test, websocket: object, route: object = {}, first?: object) {
  const infos: any[] = []
  const { app, url, logs } = await startServer(t, (app) => {
    app.get('/', {
      ...route,
      schema: { websocket },
      websocketHandler: {
        init (_args: unknown, ws: any) {
          ws.subscribe('topic')
          return first && ws.push(first)
        },
        handleInfo: (info: unknown) => { infos.push(info) }
      }
    } as never)
  })
  const client = await connect(t, url('/'))
  await until(() => app.websock.stats().topics === 1)
  return { websock: app.websock, client, infos, logs }
}

class Password {
  hash = 'secret'
  toJSON (): string { return 'hidden' }
}

void t.test('without an engine, an entity may refer back to its parent', async (t) => {
  class Post {
    author: Author
    constructor (author: Author) { this.author = author }
  }
  class Author {
    name = 'Ann'
    password = new Password()
    posts = [new Post(this)]
  }
  const { websock, client, infos } = await start(t, { send: Named })
  websock.broadcast('topic', new Author())
  t.strictSame(await client.nextJson(), { name: 'Ann' })

  websock.publish('topic', new Author())
  await until(() => infos.length === 1)
  t.equal(infos[0].posts[0].author, infos[0])
  t.equal(infos[0].password, 'hidden')
})

void t.test('an object in a string field fails, instead of being "[object Object]"', async (t) => {
  class Email {
    address = 'ann@example.com'
    toString (): string { return this.address }
  }
  const { websock, client } = await start(t, { send: Named }, {}, { name: new Email() })
  t.strictSame(await client.nextJson(), { name: 'ann@example.com' })
  t.throws(() => websock.broadcast('topic', { name: new Email() }), { message: /string.* name/ })
})

void t.test('an instance fails if its copy would lack an own getter, or all content', async (t) => {
  class Row { name = 'Ann' }
  class Money {
    #cents = 5
    format (): string { return `${this.#cents} cents` }
  }
  const { websock } = await start(t, { send: Named })
  const row = Object.defineProperty(new Row(), 'id', { get: () => 7 })
  t.throws(() => websock.broadcast('topic', row), { message: /has the getter `id`/ })
  t.throws(() => websock.publish('topic', { price: new Money() }), { message: /price has no/ })
  t.doesNotThrow(() => websock.publish('topic', Object.create(null)))
})

void t.test('a codec gets a protobufjs message with its enums as numbers', async (t) => {
  const STATES = ['IDLE', 'RUNNING']
  /** As protobufjs generates it, except that `toJSON` also hides a field. */
  class Job {
    state = 0
    token = ''
    static fromObject ({ state, token = '' }: any): Job {
      return Object.assign(new Job(), { state: STATES.indexOf(state), token })
    }

    static toObject ({ state }: Job): object { return { state: STATES[state] } }
    static encode ({ state, token }: Job): string { return JSON.stringify([state | 0, token]) }
    toJSON (): object { return Job.toObject(this) }
  }
  const websocketOptions = { codec: { opcode: 'text', encode: Job.encode, decode: JSON.parse } }
  const job = Job.fromObject({ state: 'RUNNING', token: 'secret' })
  const { client } = await start(t, { send: typed() }, { websocketOptions }, job)
  t.strictSame(await client.nextJson(), [1, ''])
})

void t.test('an extension of a codec gets its class, even if a field has toJSON', async (t) => {
  class Login { password = new Password() }
  const extensionCodec = new ExtensionCodec()
  extensionCodec.register({
    type: 1,
    encode: (value) => value instanceof Login ? encode(value.password) : null,
    decode: (data) => ['login', decode(data)]
  })
  const codec = { opcode: 'binary', decode, encode: (m: unknown) => encode(m, { extensionCodec }) }
  const { client } = await start(t, { send: typed() }, { websocketOptions: { codec } }, new Login())
  t.strictSame(decode(await client.next() as Buffer, { extensionCodec }), ['login', 'hidden'])
})

void t.test("a validator that strips an info in place keeps the publisher's object", async (t) => {
  const ajv = new Ajv({ removeAdditional: 'all' })
  const validatorCompiler = ({ schema }: any): unknown => ajv.compile(schema)
  const info = Type.Object({ user: Named })
  const { websock, infos } = await start(t, { info }, { validatorCompiler })
  const user = { name: 'Ann', email: 'ann@example.com' }
  websock.publish('topic', { user })
  await until(() => infos.length === 1)
  t.strictSame(infos, [{ user: { name: 'Ann' } }])
  t.strictSame(user, { name: 'Ann', email: 'ann@example.com' })
})

void t.test('an info that matches only in its JSON form is not delivered emptied', async (t) => {
  const info = z.object({ at: z.string(), data: z.unknown() })
  const { websock, infos, logs } = await start(t, { info })
  websock.publish('topic', { at: new Date(0), data: new Map([[1, 2]]) })
  websock.publish('topic', { at: new Date(0), data: 1 })
  await until(() => infos.length > 0)
  t.strictSame(infos, [{ at: '1970-01-01T00:00:00.000Z', data: 1 }])
  t.match(logs, [{ err: { message: /the Map at data/ } }])
})
