// ArkType keeps the prototype of what it strips, and with it `toJSON` and the getters.
import { decode, encode } from '@msgpack/msgpack'
import { scope, type } from 'arktype'
import t, { type Test } from 'tap'
import { connect } from '../helpers/client.ts'
import { serve } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { addUntyped, startServer } from '../helpers/server.ts'

const msgpack = { opcode: 'binary', encode: (message: unknown) => encode(message), decode }

/** Like the record of an ORM. */
class Row {
  readonly #columns = { name: 'ann', hash: 'secret' }
  get name (): string { return this.#columns.name }
  toJSON (): object { return this.#columns }
}

const User = type({ name: 'string' })
const ANN = { name: 'ann' }

async function send (t: Test, schema: object, message: object, codec?: object): Promise<unknown> {
  const { url } = await startServer(t, (app) => {
    addUntyped(app, {
      '/': {
        schema: { websocket: { send: schema } },
        websocketOptions: { codec },
        websocketHandler: { init: (_args: unknown, ws: any) => ws.push(message) }
      } as never
    })
  })
  const data = await (await connect(t, url('/'))).next()
  return typeof data === 'string' ? JSON.parse(data) : decode(data)
}

const PLACES: Record<string, [schema: object, wrap: (user: object) => object]> = {
  'a message': [User, (user) => user],
  'an array': [type({ users: User.array() }), (user) => ({ users: [user] })],
  'a tuple': [type({ pair: ['number', User] }), (user) => ({ pair: [1, user] })],
  'a record': [type({ '[string]': User }), (user) => ({ ann: user })],
  'a union': [type({ 'user?': User.or('null') }), (user) => ({ user })],
  'a morph': [type({ user: User.pipe((user) => user) }), (user) => ({ user })],
  'a recursive type': [
    scope({ node: { 'user?': User, 'next?': 'node' } }).export().node,
    (user) => ({ next: { next: { user } } })
  ]
}

for (const [place, [schema, wrap]] of Object.entries(PLACES)) {
  void t.test(`the result of toJSON is stripped in ${place}`, async (t) => {
    for (const codec of [undefined, msgpack]) {
      t.strictSame(await send(t, schema, Object.freeze(wrap(new Row())), codec), wrap(ANN))
    }
  })
}

void t.test('the result of toJSON is stripped in an output', async (t) => {
  const get = procedure.query({ output: User, handler: () => new Row() })
  t.strictSame(await (await serve(t, 'typebox', { get })).api.get(), ANN)
})

void t.test('only the declared getters are sent', async (t) => {
  class Account {
    get name (): string { return 'ann' }
    get hash (): string { return 'secret' }
  }
  t.strictSame(await send(t, User, new Account()), ANN)
})

void t.test('a schema that asks for an instance gets it', async (t) => {
  const row = type.instanceOf(Row).pipe(({ name }) => name)
  const schema = type({ row, at: User.or('Date') })
  t.strictSame(await send(t, schema, { row: new Row(), at: new Date(0) }),
    { row: 'ann', at: new Date(0).toISOString() })
})
