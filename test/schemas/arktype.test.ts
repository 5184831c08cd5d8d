import { decode, encode } from '@msgpack/msgpack'
import { scope, type } from 'arktype'
import t, { type Test } from 'tap'
import { connect } from '../helpers/client.ts'
import { outcomeOf, serve } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { addUntyped, startServer } from '../helpers/server.ts'

// ArkType keeps the prototype of what it strips, and with it `toJSON` and the getters.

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

const row = { name: 'ann', passwordHash: 'secret' }
const { Tree } = scope({ Tree: { name: 'string', 'children?': 'Tree[]' } }).export()

/** A schema, and a result with a hash. */
const RESULTS: Record<string, [object, unknown]> = {
  'an object': [User, row],
  'an array': [User.array(), [{ name: 'bob' }, row]],
  'a union': [User.or('null'), row],
  'an object with a default': [type({ name: 'string', age: 'number = 0' }), row],
  'an object with a predicate': [User.narrow(() => true), row],
  'a child': [type({ '+': 'delete', user: User }), { user: row }],
  'a tree': [Tree, { name: 'bob', children: [row] }]
}

for (const [name, [output, result]] of Object.entries(RESULTS)) {
  void t.test(`strips an undeclared field from a copy of ${name}`, async (t) => {
    const me = procedure.query({ output, handler: () => result })
    const { api } = await serve(t, 'typebox', { me })
    const sent = JSON.stringify(await api.me())
    t.match(sent, /ann/)
    t.notMatch(sent, /secret/)
    t.equal(row.passwordHash, 'secret')
  })
}

void t.test('keeps the fields that are declared, or that the schema leaves open', async (t) => {
  const output = type({
    user: User,
    scores: { '[string]': 'number' },
    data: 'unknown',
    settings: 'object',
    pair: ['string', User],
    event: type({ kind: "'a'", a: 'number' }).or({ kind: "'b'", b: 'number' })
  })
  const user = { name: 'ann' }
  const event = { kind: 'b', b: 1 }
  const result = { user, scores: { ann: 1 }, data: row, settings: row, pair: ['a', user], event }
  const read = procedure.query({ output, handler: () => result })
  const { api, logs } = await serve(t, 'typebox', { read })
  t.strictSame(await api.read(), result)
  t.strictSame(logs, [])
})

void t.test('validates an input, and fails only the call whose morph throws', async (t) => {
  const input = type({ json: type('string').pipe((text): unknown => JSON.parse(text)) })
  const { api } = await serve(t, 'typebox', {
    read: procedure.query({ input, handler: (given) => given })
  })
  t.equal((await outcomeOf(api.read({ json: '{' }))).statusCode, 500)
  t.equal((await outcomeOf(api.read({ json: 1 }))).statusCode, 400)
  t.strictSame(await api.read({ json: '1' }), { json: 1 })
})
