import { scope, type } from 'arktype'
import t from 'tap'
import { outcomeOf, serve } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'

const User = type({ name: 'string' })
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
