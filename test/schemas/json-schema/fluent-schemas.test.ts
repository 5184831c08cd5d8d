// Builders of fluent-json-schema, in every place that takes a schema.
import { Ajv } from 'ajv'
import { S } from 'fluent-json-schema'
import t, { type Test } from 'tap'
import { asyncapi } from '../../../src/asyncapi/index.ts'
import { createCaller, createProcedure } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { outcomeOf } from '../../helpers/procedures/libraries.ts'
import { procedure, start } from '../../helpers/procedures/server.ts'
import { addUntyped, startServer, startUntyped } from '../../helpers/server.ts'

const Named = S.object().prop('name', S.string().required())
const BUILDERS = {
  'a builder': Named,
  'a builder with an id': S.object().id('User').prop('name', S.string().required()),
  'the result of `extend`': S.object().prop('age', S.integer()).extend(Named)
}
const row = { name: 'Ann', hash: 'secret' }
const user = { name: 'Ann' }

function proceduresWith (User: object) {
  const throwTaken = (_input: unknown, call: any) => { throw call.error('TAKEN', row) }
  const withErrors = createProcedure().errors({ TAKEN: User }) as unknown as typeof procedure
  return {
    query: procedure.query({ input: User, output: User, handler: () => row }),
    mutation: procedure.mutation({ input: User, output: User, handler: () => row }),
    incomplete: procedure.query({ output: User, handler: () => ({}) }),
    stream: procedure.stream({ message: User, async * handler () { yield row } }),
    join: procedure.join({
      output: User,
      message: User,
      handler (_input, call) {
        call.send(row)
        return row
      }
    }),
    ownError: procedure.query({ errors: { TAKEN: User }, handler: throwTaken }),
    sharedError: withErrors.query({ handler: throwTaken })
  }
}

async function documentOf (t: Test, User: object): Promise<object> {
  const { app } = await startServer(t, async (app) => {
    await app.register(asyncapi)
    const websocket = { receive: User, send: User, answer: User, info: User }
    const schema = { params: User, querystring: User, headers: User, websocket }
    const websocketHandler = { handleIn () {}, procedures: proceduresWith(User) }
    addUntyped(app, { '/users/:name': { schema, websocketHandler } })
  })
  return app.asyncapi()
}

void t.test('a compiler gets one object for a builder in several places', async (t) => {
  const compiled = new Set<object>()
  const User = BUILDERS['a builder with an id']
  await startServer(t, (app) => {
    app.setValidatorCompiler<{ $id?: string }>(({ schema }) => {
      if (schema.$id === 'User') compiled.add(schema)
      return new Ajv().compile(schema)
    })
    const websocketHandler = { handleIn () {}, procedures: proceduresWith(User) }
    addUntyped(app, { '/': { schema: { websocket: { receive: User } }, websocketHandler } })
  })
  t.equal(compiled.size, 1)
})

void t.test('an Ajv of the app accepts a builder with a nested id in two routes', async (t) => {
  const Post = S.object().prop('author', S.raw({ $id: 'Author', type: 'string' }))
  const route = { schema: { websocket: { receive: Post } }, websocketHandler: { handleIn () {} } }
  const compiled = new Set<object>()
  await startServer(t, (app) => {
    const ajv = new Ajv()
    app.setValidatorCompiler<object>(({ schema }) => {
      if (JSON.stringify(schema).includes('Author')) compiled.add(schema)
      return ajv.compile(schema)
    })
    addUntyped(app, { '/first': route, '/second': route })
  })
  t.equal(compiled.size, 1)
})

// The serializer writes `type: 'object'` into a field that has no type.
const untyped = S.raw({ additionalProperties: true })
const typed = S.anyOf([S.object().additionalProperties(true), S.null()])
const NOTES = {
  'has no id': () => S.object().prop('meta', untyped),
  'has an id, and a type for each field': () => S.object().id('Note').prop('meta', typed)
}

for (const [name, buildNote] of Object.entries(NOTES)) {
  void t.test(`sending a builder makes no other route stricter if it ${name}`, async (t) => {
    const Note = buildNote()
    const procedures = {
      read: procedure.query({ output: Note, handler: () => ({}) }),
      write: procedure.mutation({ input: Note, handler: () => 'accepted' })
    }
    const { app, url } = await startServer(t, (app) => addUntyped(app, {
      '/feed': { schema: { websocket: { send: Note } }, websocketHandler: { procedures } },
      '/notes': {
        schema: { websocket: { receive: Note } },
        websocketHandler: { handleIn: (_note, _state, ws) => ws.push('accepted') }
      }
    }), { fastify: { ajv: { customOptions: { strictTypes: false } } } })
    const client = await connect(t, url('/notes'))
    t.equal(await client.ask('{"meta":null}'), 'accepted')
    const caller: any = createCaller(procedures, { server: app })
    t.equal(await caller.write({ meta: null }), 'accepted')
  })
}

void t.test('an extended `output` converts null, unless the field is nullable', async (t) => {
  const output = S.object()
    .prop('age', S.integer())
    .prop('city', S.anyOf([S.string(), S.null()]))
    .extend(Named)
  const handler = () => ({ name: null, age: null, city: null })
  const { peer } = await start(t, { read: procedure.query({ output, handler }) })
  t.strictSame((await peer.ask('read')).result, { name: '', age: 0, city: null })
})

for (const [name, User] of Object.entries(BUILDERS)) {
  void t.test(`${name} validates and strips in procedures`, async (t) => {
    const { peer, logs } = await start(t, proceduresWith(User))
    for (const path of ['query', 'mutation']) {
      t.strictSame((await peer.ask(path, user)).result, user, path)
      t.equal((await peer.ask(path, {})).error.statusCode, 400, path)
    }
    for (const path of ['ownError', 'sharedError']) {
      t.strictSame((await peer.ask(path)).error.data, user, path)
    }
    t.strictSame((await peer.enter('join', 1)).result, user)
    t.strictSame((await peer.next()).$message, user)
    t.strictSame(logs, [])
    t.equal((await peer.ask('incomplete')).error.statusCode, 500)
    peer.stream('stream', 2)
    t.strictSame((await peer.take(2)).flatMap(({ $message }) => $message ?? []), [user])
  })

  void t.test(`${name} validates and strips under createCaller`, async (t) => {
    const { app } = await startServer(t, () => {})
    const caller: any = createCaller(proceduresWith(User), { server: app })
    t.strictSame(await caller.query(user), user)
    t.equal((await outcomeOf(caller.query({}))).statusCode, 400)
  })

  void t.test(`${name} works as querystring, receive and send`, async (t) => {
    const schema = { querystring: User, websocket: { receive: User, send: User } }
    const { url } = await startUntyped(t, {
      schema, websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
    })
    t.equal((await refused(url('/'))).status, 400)
    const client = await connect(t, url('/?name=Ann'))
    t.strictSame(await client.askJson(row), user)
    client.send({})
    t.equal((await client.closed).code, 1008)
  })

  void t.test(`${name} validates an answer`, async (t) => {
    const { url } = await startUntyped(t, {
      schema: { websocket: { receive: {}, send: User, answer: User } },
      websocketHandler: {
        async handleIn (_message, _state, ws) {
          return ws.push(await ws.ask({ name: 'who?' }).catch(() => ({ name: 'invalid' })))
        }
      }
    })
    const client = await connect(t, url('/'))
    for (const [answer, expected] of [[user, user], [{}, { name: 'invalid' }]]) {
      const { ref } = await client.askJson<any>({})
      t.strictSame(await client.askJson({ ...answer, ref }), expected)
    }
  })

  void t.test(`${name} validates the infos of another node`, async (t) => {
    const network = new MemoryNetwork()
    const options = () => ({ websock: { engine: network.createEngine() } })
    const publisher = await startServer(t, () => {}, options())
    const { app, url } = await startUntyped(t, {
      schema: { websocket: { info: User } },
      websocketHandler: {
        init (_args, ws) { ws.subscribe('users') },
        handleInfo: (info: unknown, _state: unknown, ws: any) => ws.push(JSON.stringify(info))
      }
    }, options())
    const client = await connect(t, url('/'))
    await app.websock.subscriptionReady('users')
    publisher.app.websock.publish('users', {})
    publisher.app.websock.publish('users', user)
    t.strictSame(await client.nextJson(), user)
  })

  void t.test(`AsyncAPI describes ${name} like its JSON Schema`, async (t) => {
    t.strictSame(await documentOf(t, User), await documentOf(t, User.valueOf()))
  })
}
