import { TypeBoxValidatorCompiler } from '@fastify/type-provider-typebox'
import { S } from 'fluent-json-schema'
import t, { type Test } from 'tap'
import { Type, type TSchema } from 'typebox'
import { createCaller } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { startServer } from '../../helpers/server.ts'

type Case = [route: object, ...shared: object[]]

const Tree = (value: TSchema, options = {}) => Type.Cyclic({
  Person: Type.Object({ value, children: Type.Array(Type.Ref('Person')) }, options)
}, 'Person')
const Person = { $id: 'Person', type: 'object', properties: { name: { type: 'string' } } }
const Me = { ...Person, properties: { ...Person.properties, title: { type: 'string' } } }
const FluentPerson = S.object().id('Person').prop('name', S.string())
const reference = { $ref: 'Person#' }

const union = (...values: object[]) => ({
  anyOf: values.map((value, i) =>
    ({ type: 'object', required: ['event'], properties: { event: { const: `e${i}` }, value } }))
})
const Trees = union(Tree(Type.String()), Tree(Type.Number()))

const messages = (websocket: object) => ({
  schema: { websocket },
  websocketHandler: { handleIn: (message: unknown, _state: unknown, ws: any) => ws.push(message) }
})
const join = (schemas: object) =>
  ({ websocketHandler: { procedures: { room: procedure.join({ ...schemas, handler () {} }) } } })

function start (t: Test, [route, ...shared]: Case) {
  return startServer(t, (app) => {
    for (const schema of shared) app.addSchema(schema)
    app.get('/first', route as never)
    app.get('/second', route as never)
  })
}

const refusal = (message: RegExp) => ({ code: 'FST_WEBSOCK_INVALID_SCHEMA', message })

const untyped = () => ({
  $id: 'Person', properties: { name: { maxLength: 9 }, tags: { items: { minimum: 0 } } }
})
const withTypedItems = () => {
  const schema = untyped()
  Object.assign(schema.properties.tags.items, { type: 'number' })
  return schema
}

const AMBIGUOUS: Record<string, Case> = {
  receive: [messages({ receive: Trees })],
  send: [messages({ send: Trees })],
  info: [messages({ info: Trees })],
  answer: [messages({ answer: Trees })],
  'receive and send': [messages({ receive: Trees, send: { ...Trees } })],
  input: [{ ...join({ input: Trees }), validatorCompiler: TypeBoxValidatorCompiler }],
  output: [join({ output: union(Me, reference) }), Person],
  message: [join({ message: union(Me, reference) }), Person],
  errors: [join({ errors: { TAKEN: union(Me, reference) } }), Person],
  'a spread beside a reference': [messages({ send: union(Me, reference) }), Person],
  'a spread as the whole schema': [join({ input: Me }), Person],
  'a copy that adds a missing type':
    [join({ input: { $id: 'Person', type: 'object' } }), { $id: 'Person' }],
  'a copy that adds the type which a serializer would infer':
    [messages({ receive: { ...untyped(), type: 'object' } }), untyped()],
  'such a copy of a shared schema that is also sent':
    [join({ input: { ...untyped(), type: 'object' }, output: reference }), untyped()],
  'a copy that adds such a type to a part': [join({ input: withTypedItems() }), untyped()],
  'an extended builder':
    [join({ input: S.object().prop('age', S.integer()).extend(FluentPerson) }), FluentPerson],
  'two shared schemas that contain them': [
    messages({ receive: { $ref: 'Names#' } }),
    Type.Object({ tree: Tree(Type.String()) }, { $id: 'Names' }),
    Type.Object({ tree: Tree(Type.Number()) }, { $id: 'Sizes' })
  ],
  'an extended builder in `receive`':
    [messages({ receive: S.object().prop('age').extend(FluentPerson) }), FluentPerson],
  'a spread beside a reference in a shared schema': [
    messages({ send: { type: 'object', properties: { me: Me, post: { $ref: 'Post#' } } } }),
    Person,
    { $id: 'Post', type: 'object', properties: { owner: reference } }
  ],
  'a spread before the shared schema itself': [
    messages({ send: union(Me, Person, { $ref: 'Post#' }) }),
    Person,
    { $id: 'Post', type: 'object', properties: { owner: reference } }
  ],
  'a spread in a shared schema that the route does not use':
    [messages({ send: reference }), { $id: 'Login', properties: { me: Me } }, Person],
  'a local name beside a reference to a shared schema':
    [messages({ receive: union(Tree(Type.String()), reference) }), Person]
}

for (const [name, given] of Object.entries(AMBIGUOUS)) {
  void t.test(`rejects two schemas with one id: ${name}`, async (t) => {
    await t.rejects(start(t, given), refusal(/\/first.*`\$id` \("Person"\).*its own id/))
  })
}

const Module = Type.Module({
  Person: Type.Object({ team: Type.Optional(Type.Ref('Team')) }),
  Team: Type.Object({ members: Type.Array(Type.Ref('Person')) })
})
const { properties, ...keywords } = Person
const Code = { $id: 'Code', type: ['string'], nullable: true }
const withRole = (role: object) => ({ ...Person, properties: { role } })
const UNAMBIGUOUS: Record<string, Case> = {
  'a copy into which the serializer writes types': [join({ output: untyped() }), untyped()],
  'such a copy beside a reference': [messages({ send: union(untyped(), reference) }), untyped()],
  'another order of types and values': [
    join({ input: withRole({ type: ['string', 'null'], enum: ['a', null] }) }),
    withRole({ type: ['null', 'string'], enum: [null, 'a'] })
  ],
  'an extension of OpenAPI': [join({ output: { ...Person, 'x-internal': true } }), Person],
  'a default without a prototype': [
    join({ output: withRole({ type: 'object', default: Object.create(null) }) }),
    withRole({ type: 'object', default: {} })
  ],
  'equal copies': [messages({ receive: union(Tree(Type.String()), Tree(Type.String())) })],
  'a module': [messages({ receive: union(Module.Person, Type.Optional(Module.Team)) })],
  'other annotations': [messages({
    receive: union(Tree(Type.String()), Tree(Type.String({ title: 'a' }), { description: 'b' }))
  })],
  'another order of keywords': [join({ input: { properties, ...keywords } }), Person],
  'another example': [join({ output: { ...Person, example: {} } }), Person],
  'a read-only copy': [join({ output: { ...Person, readOnly: true } }), Person],
  'a write-only copy': [join({ input: { ...Person, writeOnly: true } }), Person],
  'a shared schema that Ajv edits': [join({ input: Code }), Code],
  'the shared schema itself': [join({ input: Person }), Person],
  'the shared builder itself': [join({ input: FluentPerson }), FluentPerson],
  'a shared schema beside its reference': [messages({ send: union(Person, reference) }), Person],
  'a local name': [messages({ receive: union(Tree(Type.String()), {}) }), Person],
  'an id without a reference': [messages({ send: union(Me, Person) })]
}

for (const [name, given] of Object.entries(UNAMBIGUOUS)) {
  void t.test(`starts with ${name}`, async (t) => {
    t.strictSame((await start(t, given)).logs, [])
  })
}

void t.test('the types that the serializer has written into a copy do not count', async (t) => {
  const both = untyped()
  await t.resolves(start(t, [messages({ receive: both, send: both }), both]))
  await t.resolves(start(t, [join({ input: untyped(), output: reference }), untyped()]))
})

void t.test('the types that an HTTP response has written into a copy do not count', async (t) => {
  const schema = untyped()
  // The second app shares a copy that has those types.
  for (const title of ['first app', 'second app']) {
    await t.resolves(startServer(t, (app) => {
      app.addSchema(schema)
      app.get('/rest', { schema: { response: { 200: schema } } }, async () => ({}))
      app.get('/', messages({ receive: schema }) as never)
    }), title)
  }
})

void t.test('a shared schema that is added after the route lacks those types too', async (t) => {
  const starting = startServer(t, (app) => {
    app.get('/', messages({ receive: { ...untyped(), type: 'object' }, send: reference }) as never)
    app.addSchema(untyped())
  })
  await t.rejects(starting, refusal(/"Person"/))
})

void t.test('names each ambiguous id', async (t) => {
  const send = union(Me, reference, { ...Me, $id: 'Guest' }, { $ref: 'Guest#' })
  const starting = start(t, [messages({ send }), Person, { ...Person, $id: 'Guest' }])
  await t.rejects(starting, refusal(/`schema\.websocket\.send`.*\("Person", "Guest"\)/))
})

void t.test('createCaller rejects a procedure that no route has', async (t) => {
  const direct = procedure.query({ input: Me, handler () {} })
  const { app } = await start(t, [messages({}), Person])
  const caller: any = createCaller({ direct }, { server: app })
  await t.rejects(async () => caller.direct({}), refusal(/`procedures\.direct\.input`.*"Person"/))
})

void t.test('an object that contains itself fails with the usual error', async (t) => {
  const input = { type: 'array', items: {} }
  input.items = input
  await t.rejects(start(t, [join({ input })]), { code: 'FST_WEBSOCK_INVALID_SCHEMA' })
})

void t.test('with an id of its own, each schema strips its own fields', async (t) => {
  const send = union({ ...Me, $id: 'Me' }, reference)
  const { url, logs } = await start(t, [messages({ receive: {}, send }), Person])
  const client = await connect(t, url('/first'))
  const value = { name: 'Ann', title: 'Dr' }
  t.strictSame((await client.askJson<any>({ event: 'e0', value })).value, value)
  t.strictSame((await client.askJson<any>({ event: 'e1', value })).value, { name: 'Ann' })
  t.strictSame(logs, [])
})
