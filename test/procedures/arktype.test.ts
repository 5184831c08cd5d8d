import { scope, type } from 'arktype'
import t from 'tap'
import { outcomeOf, serve, warningsOf } from './libraries.ts'
import { procedure } from './server.ts'
import { STANDARD_COMPILERS } from './standard-compilers.ts'

const compiler = STANDARD_COMPILERS['passes a promise on']
const User = type({ name: 'string' })
const row = { name: 'ann', passwordHash: 'secret' }
const { Tree } = scope({ Tree: { name: 'string', 'children?': 'Tree[]' } }).export()

/** A schema, a result, and the field that the warning names. */
const LEAKS: Record<string, [object, unknown, string]> = {
  'an object': [User, row, 'output/passwordHash'],
  'an array': [User.array(), [{ name: 'bob' }, row], 'output/1/passwordHash'],
  'a union': [User.or('null'), row, 'output/passwordHash'],
  'a default': [type({ name: 'string', age: 'number = 0' }), row, 'output/passwordHash'],
  'a predicate': [User.narrow(() => true), row, 'output/passwordHash'],
  'a child': [type({ '+': 'delete', user: User }), { user: row }, 'output/user/passwordHash'],
  'a tree': [Tree, { name: 'bob', children: [row] }, 'output/children/0/passwordHash']
}

for (const [name, [output, result, field]] of Object.entries(LEAKS)) {
  void t.test(`warns once about an undeclared field in ${name}`, async (t) => {
    const me = procedure.query({ output, handler: () => result })
    const { api, logs } = await serve(t, compiler, { me })
    t.match(JSON.stringify(await api.me()), /secret/)
    await api.me()
    t.strictSame(warningsOf(logs), [`me ${field}`])
    t.match(logs[0]?.msg, /onDeepUndeclaredKey\('delete'\)/)
  })
}

void t.test('warns about an undeclared field in a message', async (t) => {
  const watch = procedure.join({ message: User, handler: (_input, call) => call.send(row) })
  const { logs, connectPeer } = await serve(t, compiler, { watch })
  await (await connectPeer()).enter('watch', 1)
  t.strictSame(warningsOf(logs), ['watch message/passwordHash'])
})

void t.test('the remedy strips at every depth, and ends the warning', async (t) => {
  const output = type({ users: User.array(), at: 'Date' }).onDeepUndeclaredKey('delete')
  const at = new Date(0)
  const list = procedure.query({ output, handler: () => ({ users: [row], at, total: 1 }) })
  const { api, logs } = await serve(t, compiler, { list })
  t.strictSame(await api.list(), { users: [{ name: 'ann' }], at })
  t.strictSame(logs, [])
})

void t.test('does not warn if every field is declared, or the schema leaves it open', async (t) => {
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
  const { api, logs } = await serve(t, compiler, { read })
  t.strictSame(await api.read(), result)
  t.strictSame(logs, [])
})

for (const [style, each] of Object.entries(STANDARD_COMPILERS)) {
  void t.test(`validates an input if the compiler ${style}`, async (t) => {
    const input = type({ json: type('string').pipe((text): unknown => JSON.parse(text)) })
    const { api } = await serve(t, each, {
      read: procedure.query({ input, handler: (given) => given })
    })
    t.strictSame(await api.read({ json: '1' }), { json: 1 })
    t.equal((await outcomeOf(api.read({ json: 1 }))).statusCode, 400)
    t.equal((await outcomeOf(api.read({ json: '{' }))).statusCode, 500)
  })
}

void t.test('searches the first 20 results, and then every hundredth', async (t) => {
  let count = 0
  const me = procedure.query({ output: User, handler: () => ++count > 20 ? row : { name: 'ann' } })
  const { api, logs } = await serve(t, compiler, { me })
  await Promise.all(Array.from({ length: 20 }, () => api.me()))
  for (let call = 21; call < 100; call++) await api.me()
  t.strictSame(logs, [])
  await api.me()
  t.strictSame(warningsOf(logs), ['me output/passwordHash'])
})

void t.test('does not warn about the instance of a class that a union allows', async (t) => {
  class Money { amount = 1 }
  const output = type.instanceOf(Money).or({ error: 'string' })
  const read = procedure.query({ output, handler: () => new Money() })
  const { api, logs } = await serve(t, compiler, { read })
  t.strictSame(await api.read(), { amount: 1 })
  t.strictSame(logs.filter(({ msg }) => msg.includes('ArkType')), [])
})
