// `Type.Refine` of TypeBox: applied by TypeBox's compiler, and rejected if Ajv ignores it.
import { Type, TypeBoxValidatorCompiler, type TSchema } from '@fastify/type-provider-typebox'
import { Ajv } from 'ajv'
import t, { type Test } from 'tap'
import { asyncapi } from '../../../src/asyncapi/index.ts'
import { createCaller, typed } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/engines/memory-engine.ts'
import { connect } from '../../helpers/client.ts'
import { outcomeOf, serve, type Compiler } from '../../helpers/procedures/libraries.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { pick, randomFrom, runs, type Random } from '../../helpers/random.ts'
import { addUntyped, startServer, type App } from '../../helpers/server.ts'

const typeBox = TypeBoxValidatorCompiler as Compiler

const Say = Type.Object({ op: Type.Literal('say'), text: Type.String() })
const Leave = Type.Object({ op: Type.Literal('leave') })
const And = Type.Object({ op: Type.Literal('and'), all: Type.Array(Type.Ref('Filter')) })
const Command = Type.Union([Say, Leave])

const VALID = { op: 'say', text: 'hello' }
const BANNED = { op: 'say', text: 'spam' }

function withoutSpam (schema: TSchema): TSchema {
  return Type.Refine(schema, (value) => !JSON.stringify(value).includes('spam'), () => 'is spam')
}

const Filter = withoutSpam(Type.Cyclic({ Filter: Type.Union([Say, And]) }, 'Filter'))

/** Adds a route that responds with `accepted`, or with the reason why a message is invalid. */
function addJudge (app: App, path: string, receive: TSchema): void {
  addUntyped(app, {
    [path]: {
      schema: { websocket: { receive } },
      websocketHandler: {
        handleIn: (_message, _state, ws) => ws.push('accepted'),
        handleInvalid: ({ error }, _state, ws) => ws.push(error.message.split('match: ')[1])
      }
    }
  })
}

function addShared (app: App): void {
  app.addSchema({ ...Say, $id: 'Say' })
  app.addSchema({ ...Leave, $id: 'Leave' })
  app.addSchema({ $id: 'Alias', $ref: 'Say' })
  app.addSchema({ $id: 'Command', anyOf: [{ $ref: 'Say' }, { $ref: 'Leave' }] })
}

const REFINED: Record<string, TSchema> = {
  'a recursive union': Filter,
  'a reference to a union': withoutSpam(Type.Cyclic({ Command }, 'Command')),
  'a reference to an object with a nested union':
    withoutSpam(Type.Cyclic({ Say: Type.Object({ next: Type.Optional(Command) }) }, 'Say')),
  'a reference between two others':
    Type.Cyclic({ Outer: withoutSpam(Type.Ref('Command')), Command }, 'Outer'),
  'a member that is a reference': Type.Union([withoutSpam(Type.Cyclic({ Say }, 'Say')), Leave]),
  'a member that is a reference to a union':
    Type.Union([withoutSpam(Type.Cyclic({ Command }, 'Command')), Type.Object({
      op: Type.Literal('wait')
    })]),
  'a member that refers to a shared schema': Type.Union([withoutSpam(Type.Ref('Say')), Leave]),
  'a member that refers to a shared alias': Type.Union([withoutSpam(Type.Ref('Alias')), Leave]),
  'a reference to a shared union of references': withoutSpam(Type.Ref('Command'))
}

void t.test("TypeBox's compiler applies a refinement in `receive` and `input`", async (t) => {
  const { app, url, logs } = await startServer(t, (app) => {
    app.setValidatorCompiler(typeBox as never)
    addShared(app)
    for (const [i, receive] of Object.values(REFINED).entries()) {
      addJudge(app, `/${i}`, receive)
    }
  })
  for (const [i, [name, input]] of Object.entries(REFINED).entries()) {
    const client = await connect(t, url(`/${i}`))
    t.equal(await client.ask(VALID), 'accepted', name)
    t.equal(await client.ask(BANNED), 'message is spam', name)

    const check = procedure.query({ input, handler: () => 'accepted' })
    const caller = createCaller({ check }, { server: app }) as any
    t.equal(await caller.check(VALID), 'accepted', name)
    t.equal((await outcomeOf(caller.check(BANNED))).statusCode, 400, name)
  }
  t.strictSame(logs, [])
})

void t.test('a refinement around a recursive union sees only the whole message', async (t) => {
  const receive = Type.Refine(
    Type.Cyclic({ Filter: Type.Union([Say, And]) }, 'Filter'), (filter: any) => filter.op === 'and'
  )
  const { url } = await startServer(t, (app) => {
    app.setValidatorCompiler(typeBox as never)
    addJudge(app, '/', receive)
  })
  const client = await connect(t, url('/'))
  t.equal(await client.ask({ op: 'and', all: [VALID] }), 'accepted')
  t.equal(await client.ask(VALID), 'message Refine Error')
  t.equal(await client.ask({ op: 'or' }), 'message/op must be one of say, and')
})

void t.test("TypeBox's compiler applies a refinement in `answer`", async (t) => {
  const { url } = await startServer(t, (app) => {
    app.setValidatorCompiler(typeBox as never)
    addUntyped(app, {
      '/': {
        schema: { websocket: { receive: Leave, answer: Filter, send: typed() } },
        websocketHandler: {
          handleIn: async (_leave, _state, ws) =>
            ws.push(await ws.ask({}).then(() => 'accepted', (error: Error) => error.message))
        }
      }
    })
  })
  const client = await connect(t, url('/'))
  const answerWith = async (answer: object): Promise<unknown> => {
    const { ref } = await client.askJson({ op: 'leave' }) as { ref: string }
    return client.askJson({ ...answer, ref })
  }
  t.equal(await answerWith(VALID), 'accepted')
  t.match(await answerWith(BANNED), /message is spam$/)
})

void t.test("TypeBox's compiler applies a refinement in `info`", async (t) => {
  const network = new MemoryNetwork()
  const startNode = (): ReturnType<typeof startServer> => startServer(t, (app) => {
    app.setValidatorCompiler(typeBox as never)
    addUntyped(app, {
      '/': {
        schema: { websocket: { info: Filter, send: typed() } },
        websocketHandler: {
          async init (_args, ws) {
            ws.subscribe('filters')
            await app.websock.subscriptionReady('filters')
            return ws.push('subscribed')
          },
          handleInfo: (info: unknown, _state: unknown, ws: any) => ws.push(info)
        }
      }
    })
  }, { websock: { engine: network.createEngine() } })
  const [publisher, subscriber] = [await startNode(), await startNode()]
  const client = await connect(t, subscriber.url('/'))
  await client.next()
  publisher.app.websock.publish('filters', BANNED)
  publisher.app.websock.publish('filters', VALID)
  t.strictSame(await client.nextJson(), VALID)
})

void t.test('a refined reference is serialized and documented like a plain one', async (t) => {
  const observe = async (schema: TSchema): Promise<unknown[]> => {
    const { app, url } = await startServer(t, async (app) => {
      await app.register(asyncapi)
      app.setValidatorCompiler(typeBox as never)
      addShared(app)
      addUntyped(app, {
        '/': {
          schema: { websocket: { receive: schema, send: schema } },
          websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
        }
      })
    })
    const client = await connect(t, url('/'))
    return [await client.askJson({ ...VALID, secret: 1 }), app.asyncapi().channels]
  }
  const refined = await observe(withoutSpam(Type.Ref('Command')))
  t.strictSame(refined[0], VALID)
  t.strictSame(refined, await observe(Type.Ref('Command')))
})

const OPS = ['a', 'b', 'c']
const FLAGS = ['x', 'y', 'z']

/** Nests unions and references. Each refinement rejects the values that have one flag. */
function generateSchema (random: Random): TSchema {
  const $defs: Record<string, TSchema> = {}
  const wrap = (schema: TSchema): TSchema => pick<() => TSchema>(random, [
    () => schema,
    () => schema,
    () => {
      const flag = pick(random, FLAGS)
      return wrap(Type.Refine(schema, (value) => !(flag in Object(value))))
    },
    () => {
      const name = `schema${Object.keys($defs).length}`
      $defs[name] = schema
      return wrap(Type.Ref(name))
    }
  ])()
  const member = (op: string): TSchema => wrap(Type.Object({
    op: Type.Literal(op),
    next: Type.Optional(random(3) === 0 ? wrap(Type.Ref('Root')) : Type.Unknown())
  }))
  const union = (ops: string[]): TSchema => wrap(Type.Union(ops.map(member)))
  const Root = pick<() => TSchema>(random, [
    () => union(OPS),
    () => union([...OPS, 'a']),
    () => wrap(Type.Union([union(['a', 'b']), member('c')])),
    () => wrap(Type.Union([...OPS.map(member), Type.Null()])),
    () => wrap(Type.Object({ next: Type.Optional(union(OPS)) }))
  ])()
  const cyclic = Type.Cyclic({ ...$defs, Root }, 'Root')
  return random(2) === 0 ? cyclic : Type.Refine(cyclic, (value) => !('x' in Object(value)))
}

function generateValue (random: Random): object {
  return {
    op: pick(random, OPS),
    ...random(2) === 0 && { [pick(random, FLAGS)]: true },
    ...random(2) === 0 && { next: generateValue(random) }
  }
}

void t.test('refinements anywhere in a schema mean the same as in a REST body', async (t) => {
  const { seed, numRuns } = runs(15)
  const random = randomFrom(seed)
  const schemas = Array.from({ length: numRuns }, () => generateSchema(random))
  const { app, url } = await startServer(t, (app) => {
    app.setValidatorCompiler(typeBox as never)
    for (const [i, receive] of schemas.entries()) {
      app.post(`/${i}`, { schema: { body: receive } }, () => '')
      addJudge(app, `/${i}`, receive)
    }
  }, { fastify: { pluginTimeout: 0 } })

  const differences: string[] = []
  for (const i of schemas.keys()) {
    const client = await connect(t, url(`/${i}`))
    for (let n = 0; n < 12; n++) {
      const payload = generateValue(random)
      const { statusCode } = await app.inject({ method: 'POST', url: `/${i}`, payload })
      const verdict = await client.ask(payload)
      if ((statusCode === 200) === (verdict === 'accepted')) continue
      differences.push(`schema ${i}, ${JSON.stringify(payload)}: ${statusCode}, ${String(verdict)}`)
    }
    client.close()
  }
  t.strictSame(differences, [], `seed ${seed}`)
})

const File = Type.Refine(Type.String(), (file) => file.endsWith('.txt'))
const Open = Type.Object({ op: Type.Literal('open'), file: File })

function refusal (name: string) {
  return {
    code: 'FST_WEBSOCK_INVALID_SCHEMA',
    message: new RegExp(`${name}\`.*Refine\` that checks nothing.*\`TypeBoxValidatorCompiler\``)
  }
}

function start (t: Test, websocket: object, setUp?: (app: App) => unknown) {
  return startServer(t, (app) => {
    setUp?.(app)
    const websocketHandler = { handleIn () {}, handleInfo () {} }
    addUntyped(app, { '/': { schema: { websocket }, websocketHandler } })
  })
}

function use (compiler: Compiler): (app: App) => unknown {
  return (app) => app.setValidatorCompiler(compiler as never)
}

const ajvWith = (options: object): Compiler => ({ schema }) => new Ajv(options).compile(schema)

void t.test('the default validator rejects each refined schema of incoming data', async (t) => {
  for (const key of ['receive', 'answer', 'info']) {
    await t.rejects(start(t, { [key]: Open }), refusal(key))
  }
  const open = procedure.query({ input: Open, handler () {} })
  await t.rejects(serve(t, 'typebox', { open }), refusal('procedures.open.input'))
})

void t.test('a refined schema of outgoing data starts', async (t) => {
  t.strictSame((await start(t, { send: Open })).logs, [])
  const read = procedure.query({ output: Open, handler () {} })
  t.strictSame((await serve(t, 'typebox', { read })).logs, [])
})

const SharedOpen = Type.Object({ file: File }, { $id: 'Open' })

const IGNORED: Record<string, [receive: object, setUp?: (app: App) => unknown]> = {
  'at the root': [File],
  'in several members of a union': [Type.Union([Open, withoutSpam(Say)])],
  'around a recursive union': [Filter],
  'around a reference to a shared union': [withoutSpam(Type.Ref('Command')), addShared],
  'that alone restricts a member': [Type.Union([Say, withoutSpam(Type.Unsafe({}))])],
  'in a definition': [Type.Cyclic({ Files: Type.Array(Type.Ref('File')), File }, 'Files')],
  'in a record of tuples': [Type.Record(Type.String(), Type.Tuple([File]))],
  'in a schema that is also shared': [SharedOpen, (app) => app.addSchema(SharedOpen)],
  "under the app's own Ajv": [Open, use(ajvWith({}))],
  'under a compiler that coerces, and so is replaced': [Open, use(ajvWith({ coerceTypes: true }))]
}

for (const [name, [receive, setUp]] of Object.entries(IGNORED)) {
  void t.test(`rejects a refinement ${name}`, async (t) => {
    await t.rejects(start(t, { receive }, setUp), refusal('receive'))
  })
}

const byKind: Compiler = (route) => '~kind' in route.schema ? typeBox(route) : ajvWith({})(route)
const translating: Compiler = ({ schema }) => new Ajv()
  .addKeyword({ keyword: 'refined', validate: (_: unknown, file: string) => file.endsWith('.txt') })
  .compile({ ...schema, refined: '~refine' in schema })

const APPLIED: Record<string, [receive: object, setUp?: (app: App) => unknown]> = {
  "a refinement under TypeBox's compiler": [Open, use(typeBox)],
  'a refinement under a compiler that gives other schemas to Ajv': [Open, use(byKind)],
  'a refinement that a compiler translates for Ajv': [File, use(translating)],
  'a refined reference to an open member': [
    Type.Union([Say, withoutSpam(Type.Cyclic({ Any: Type.Unknown() }, 'Any'))]), use(typeBox)
  ],
  'a refinement in an unused definition': [Type.Cyclic({ Say, File }, 'Say')],
  'a field with the name `~refine`': [Type.Object({ '~refine': Type.String() })]
}

for (const [name, [receive, setUp]] of Object.entries(APPLIED)) {
  void t.test(`starts with ${name}`, async (t) => {
    t.strictSame((await start(t, { receive }, setUp)).logs, [])
  })
}
