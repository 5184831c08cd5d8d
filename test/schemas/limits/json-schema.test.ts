import { runInNewContext } from 'node:vm'
import { Type, TypeBoxValidatorCompiler, type TSchema } from '@fastify/type-provider-typebox'
import { Ajv } from 'ajv'
import type { FastifyInstance } from 'fastify'
import t, { type Test } from 'tap'
import { Compile } from 'typebox/compile'
import { connect } from '../../helpers/client.ts'
import { Peer, procedure } from '../../helpers/procedures/server.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../../helpers/random.ts'
import { LONG } from '../../helpers/scale.ts'
import { startServer } from '../../helpers/server.ts'

interface Setup {
  readonly customOptions?: object
  readonly setCompiler?: (app: FastifyInstance) => unknown
}

const UNCHANGED = { coerceTypes: false, useDefaults: false, removeAdditional: false }
const SETUPS = {
  'the default validator': {},
  allErrors: { customOptions: { allErrors: true } },
  'options that modify nothing': { customOptions: UNCHANGED },
  'an Ajv that coerces': {
    setCompiler (app) {
      const ajv = new Ajv({ coerceTypes: true })
      app.setValidatorCompiler(({ schema }) => ajv.compile(schema as object))
    }
  },
  TypeBox: { setCompiler: (app) => app.setValidatorCompiler(TypeBoxValidatorCompiler) },
  "a wrapper of TypeBox's compiler": {
    setCompiler (app) {
      app.setValidatorCompiler<TSchema>((route) => TypeBoxValidatorCompiler(route))
    }
  }
} satisfies Record<string, Setup>

const TOO_COMPLEX = /^input needs too many attempts to match its schema: .* a discriminator$/
const NODE = { $ref: '#/definitions/node' }
const children = { type: 'array', items: NODE }

function recursive (node: object): object {
  return { ...NODE, definitions: { node } }
}

function objectOf (properties: object): object {
  return { type: 'object', required: Object.keys(properties), properties }
}

function nest (levels: number, wrap: (child: unknown) => unknown, leaf: unknown): unknown {
  return levels === 0 ? leaf : wrap(nest(levels - 1, wrap, leaf))
}

/** Serves each schema as the input of a query that is named by its index. */
async function serve (t: Test, setup: Setup, schemas: readonly object[], options: object = {}) {
  const procedures = Object.fromEntries(schemas.map((input, index) =>
    [`schema${index}`, procedure.query({ input, handler: () => 'valid' })]))
  const { url } = await startServer(t, (app) => {
    setup.setCompiler?.(app)
    app.addSchema({ $id: 'shared', anyOf: ['a', 'b'].map(toSharedMember) })
    // Fastify creates its default compiler only for a route that needs it.
    app.post('/', { schema: { body: { type: 'object' } } }, () => 'ok')
    app.get('/', { websocketOptions: options, websocketHandler: { procedures } } as never)
  }, { fastify: { ajv: { customOptions: { strict: false, ...setup.customOptions } } } })
  const peer = new Peer(await connect(t, url('/')))
  return (index: number, value: unknown) => peer.ask(`schema${index}`, value)
}

function toSharedMember (name: string): object {
  return objectOf({ children: { type: 'array', items: { $ref: 'shared' } }, [name]: {} })
}

const toMember = (name: string, more = {}): object => objectOf({ children, [name]: {}, ...more })
const tagged = (kind: string) => ({ kind: { const: kind } })
const REREADING = {
  anyOf: recursive({ anyOf: [toMember('a'), toMember('b')] }),
  oneOf: recursive({ oneOf: [toMember('a'), toMember('b')] }),
  allOf: recursive({ allOf: [toMember('a'), toMember('b')] }),
  'a condition': recursive({ if: toMember('a'), then: toMember('b'), else: toMember('b') }),
  patterns: recursive({
    type: 'object', patternProperties: { '^child': children, ren$: children }
  }),
  'members with one tag': recursive({
    anyOf: [toMember('a', tagged('x')), toMember('b', tagged('x')), toMember('c', tagged('y'))]
  }),
  'a shared schema': { $ref: 'shared' }
}

for (const [name, setup] of Object.entries<Setup>(SETUPS)) {
  void t.test(`rejects a message whose work doubles with each level, with ${name}`, async (t) => {
    const ask = await serve(t, setup, Object.values(REREADING))
    const wrap = (child: unknown) => ({ children: [child], kind: 'x', a: 1, b: 1 })
    for (const [index, form] of Object.keys(REREADING).entries()) {
      // Only a valid value makes both sides of an intersection descend.
      const isUnion = !['allOf', 'a condition', 'patterns'].includes(form)
      const leaf = isUnion ? 0 : { children: [], a: 1, b: 1 }
      t.match((await ask(index, nest(60, wrap, leaf))).error?.message, TOO_COMPLEX, form)
      const next = await ask(index, { children: [], kind: 'x', a: 1, ...!isUnion && { b: 1 } })
      t.equal(next.result, 'valid', `${form}: the next message has a new budget`)
    }
  })

  void t.test(`\`uniqueItems\` reads each value once at any depth, with ${name}`, async (t) => {
    let reads = 0
    const count = (_key: string, value: any) => value?.id === undefined
      ? value
      : { get id () { reads++; return value.id } }
    const codec = {
      encode: JSON.stringify, decode: (data: unknown) => JSON.parse(String(data), count)
    }
    const list = { ...children, uniqueItems: true }
    const ask = await serve(t, setup, [recursive({ anyOf: [list, { type: 'object' }] })], { codec })
    const rows = Array.from({ length: 500 }, (_, id) => ({ id }))
    t.equal((await ask(0, nest(50, (child) => [child, {}], rows))).result, 'valid')
    t.ok(reads >= rows.length && reads <= 4 * rows.length, `${reads} reads`)
  })
}

void t.test('the limit applies to a list that is recursive in only one of its uses', async (t) => {
  const tags = { ...objectOf({ children }), $id: 'tags', definitions: { node: { type: 'string' } } }
  const node = { properties: { tags }, anyOf: [toMember('a'), toMember('b')] }
  const ask = await serve(t, {}, [recursive(node)])
  const wrap = (child: unknown) => ({ children: [child], a: 1, b: 1 })
  t.match((await ask(0, nest(16, wrap, 0))).error.message, TOO_COMPLEX)
})

void t.test('`uniqueItems` applies if a compiler uses TypeBox only for other URLs', async (t) => {
  const ajv = new Ajv()
  const setCompiler = (app: FastifyInstance) => app.setValidatorCompiler<TSchema>((route) => {
    if (route.url !== '/') return TypeBoxValidatorCompiler(route)
    const validate = ajv.compile(route.schema)
    return (value) => validate(value) ? { value } : { error: new Error('invalid') }
  })
  const ask = await serve(t, { setCompiler }, [{ type: 'array', uniqueItems: true }])
  t.equal((await ask(0, [{ a: 1 }, { a: 2 }])).result, 'valid')
  t.equal((await ask(0, [{ a: 1 }, { a: 1 }])).error.statusCode, 400)
})

const Folder = Type.Cyclic({
  Folder: Type.Object({
    size: Type.Optional(Type.Integer({ default: 0 })),
    name: Type.Optional(Type.Decode(Type.String(), (name) => name.trim())),
    children: Type.Optional(Type.Array(Type.Ref('Folder'), { uniqueItems: true }))
  })
}, 'Folder')
const OPERATIONS = {
  Convert: [{ size: '1' }, { size: 1 }],
  Default: [{}, { size: 0 }],
  Clean: [{ isAdmin: true }, {}],
  Decode: [{ size: 1, name: ' a ' }, { size: 1, name: 'a' }]
}

for (const [operation, [given, expected]] of Object.entries(OPERATIONS)) {
  void t.test(`a compiler that calls TypeBox's \`${operation}\` gets the app's type`, async (t) => {
    function validatorCompiler ({ schema }: { schema: TSchema }) {
      const validator = Compile(schema)
      return (data: unknown) => {
        if (operation === 'Decode' && !validator.Check(data)) return { error: new Error('invalid') }
        const value = validator[operation as keyof typeof OPERATIONS](data)
        return validator.Check(value) ? { value } : { error: new Error('invalid') }
      }
    }
    const echo = procedure.query({ input: Folder, handler: (folder) => folder })
    const { url } = await startServer(t, (app) => {
      app.get('/', { validatorCompiler, websocketHandler: { procedures: { echo } } } as never)
    })
    const peer = new Peer(await connect(t, url('/')))
    const { result } = await peer.ask('echo', { size: 1, children: [given] })
    t.strictSame(result, { size: 1, children: [expected] })
  })
}

void t.test('the work grows in proportion to the message', async (t) => {
  let checks = 0
  const formats = { counted: () => ++checks > 0 }
  const toCounted = (name: string) =>
    objectOf({ [name]: { type: 'string', format: 'counted' }, children })
  const schema = recursive({ anyOf: [toCounted('a'), toCounted('b')] })
  const ask = await serve(t, { customOptions: { formats } }, [schema])
  const tree = nest(60, (child) => ({ a: 'a', b: 'b', children: [child] }), 0) as object
  for (const size of [100_000, 1_000_000]) {
    checks = 0
    t.match((await ask(0, { ...tree, padding: 'x'.repeat(size) })).error.message, TOO_COMPLEX)
    t.ok(checks > size / 10 && checks < size, `${checks} checks for ${size} bytes`)
  }
})

void t.test('`allErrors` lists every issue of a form, and stops in a large message', async (t) => {
  let checks = 0
  const formats = { never: () => ++checks < 0 }
  const field = { type: 'string', format: 'never' }
  const names = Array.from({ length: 40 }, (_, index) => `field${index}`)
  const form = objectOf(Object.fromEntries(names.map((name) => [name, field])))
  const setup = { customOptions: { allErrors: true, formats } }
  const ask = await serve(t, setup, [form, { type: 'array', items: form }])
  const filled = Object.fromEntries(names.map((name) => [name, '']))

  const { issues } = (await ask(0, filled)).error
  t.strictSame(issues.map(({ path }: any) => path), names.map((name) => [name]))
  checks = 0
  t.equal((await ask(1, Array(1000).fill(filled))).error.issues.length, 50)
  t.ok(checks < 600, `${checks} checks`)
})

void t.test('`uniqueItems` works as the only keyword of a field', async (t) => {
  const ask = await serve(t, {}, [objectOf({ list: { type: 'array', uniqueItems: true } })])
  t.equal((await ask(0, { list: [1, 2] })).result, 'valid')
  t.equal((await ask(0, { list: [1, 1] })).error.statusCode, 400)
})

void t.test('`contains` finds its item after many that fail', async (t) => {
  const ask = await serve(t, {}, [{ type: 'array', contains: { const: 1 } }])
  const zeros = Array(2000).fill(0)
  t.equal((await ask(0, [...zeros, 1])).result, 'valid')
  t.equal((await ask(0, zeros)).error.message, 'input must contain at least 1 valid item(s)')
})

void t.test('a refinement and the handler get the same plain value', async (t) => {
  const refined: unknown[] = []
  const toFolder = (name: string) =>
    Type.Object({ children: Type.Array(Type.Ref('Node')), [name]: Type.Number() })
  const Node = Type.Refine(Type.Union([toFolder('a'), toFolder('b')]), (node) =>
    refined.push(node) > 0)
  const save = procedure.query({
    input: Type.Cyclic({ Node }, 'Node'),
    handler: (tree) => refined.length === 1 && refined[0] === tree && structuredClone(tree)
  })
  const { url } = await startServer(t, (app) => {
    app.setValidatorCompiler(TypeBoxValidatorCompiler)
    app.get('/', { websocketHandler: { procedures: { save } } } as never)
  })
  const tree = { children: [], b: 1 }
  t.strictSame((await new Peer(await connect(t, url('/'))).ask('save', tree)).result, tree)
})

const KEYS = ['a', 'b', 'c']
const SCALARS = [0, 1, 1.5, '', '0', '1', 'a', 'null', '[]', true, false, null]

function randomValue (random: Random, depth: number): unknown {
  const kind = depth === 0 ? 0 : random(3)
  if (kind === 0) return pick(random, SCALARS)
  const parts = Array.from({ length: random(4) }, () => randomValue(random, depth - 1))
  return kind === 1 ? parts : Object.fromEntries(parts.map((part) => [pick(random, KEYS), part]))
}

/** A schema refers to the root only below a field or an item, or it would never end. */
function randomSchema (random: Random, depth: number, mayRefer: boolean): object {
  const types = ['string', 'number', 'null', 'array', 'object'].map((type) => ({ type }))
  const leaves = [{}, { uniqueItems: true }, { anyOf: [{}, {}] }, ...types]
  if (depth === 0) return mayRefer && random(3) > 0 ? NODE : pick(random, leaves)
  const same = (): object => randomSchema(random, depth - 1, mayRefer)
  const inner = (): object => randomSchema(random, random(depth), true)
  return pick(random, [
    () => ({ [pick(random, ['anyOf', 'anyOf', 'oneOf', 'allOf'])]: [same(), same()] }),
    () => ({ anyOf: [same(), same(), pick(random, types)] }),
    () => ({ if: same(), then: same(), else: same() }),
    () => ({ not: same() }),
    () => ({ items: inner(), uniqueItems: random(2) === 0 }),
    () => ({ type: 'array', contains: inner() }),
    () => ({ items: [inner()], additionalItems: inner() }),
    () => ({ properties: { a: inner(), b: inner() }, additionalProperties: random(2) === 0 }),
    () => ({ patternProperties: { '[ab]': inner() }, additionalProperties: inner() }),
    () => objectOf({ [pick(random, KEYS)]: inner() })
  ])()
}

for (const name of ['the default validator', 'allErrors', 'TypeBox'] as const) {
  void t.test(`the limits change no verdict on an ordinary value, with ${name}`, async (t) => {
    const random = randomFrom(FUZZ_SEED)
    const schemas = Array.from({ length: LONG ? 300 : 30 }, () =>
      recursive(randomSchema(random, 3, false)))
    const ask = await serve(t, SETUPS[name], schemas)
    const ajv = new Ajv({ strict: false, allErrors: name === 'allErrors' })
    const verdicts = new Set<boolean>()
    const differences: unknown[] = []
    for (const [index, schema] of schemas.entries()) {
      const typebox = name === 'TypeBox' ? Compile(schema) : undefined
      for (let run = 0; run < 20; run++) {
        const value = randomValue(random, 3)
        const isValid = typebox?.Check(value) ?? ajv.validate(schema, value)
        const reply = await ask(index, value)
        verdicts.add(isValid)
        if ((reply.result ?? reply.error.statusCode) !== (isValid ? 'valid' : 400)) {
          differences.push({ schema, value, reply })
        }
      }
    }
    t.strictSame(differences, [])
    t.equal(verdicts.size, 2)
  })
}

void t.test('`uniqueItems` has the verdict and the error of Ajv', async (t) => {
  const random = randomFrom(FUZZ_SEED)
  const list = { type: 'array', uniqueItems: true }
  const scalars = { ...list, items: { type: ['string', 'number', 'boolean', 'null'] } }
  const schemas = [list, scalars, { items: list }, recursive({ uniqueItems: true, items: NODE })]
  const ask = await serve(t, {}, schemas)
  const ajv = new Ajv({ strict: false })
  const actual: unknown[] = []
  const expected: unknown[] = []
  for (const [index, schema] of schemas.entries()) {
    for (let run = 0; run < (LONG ? 3000 : 200); run++) {
      const pool = Array.from({ length: 6 }, () => randomValue(random, schema === scalars ? 0 : 2))
      const items = Array.from({ length: random(6) }, () => shuffle(random, pick(random, pool)))
      const isValid = ajv.validate(schema, items)
      expected.push(isValid ? 'valid' : ajv.errorsText(ajv.errors, { dataVar: 'input' }))
      const reply = await ask(index, items)
      actual.push(reply.result ?? reply.error.message)
    }
  }
  t.strictSame(actual, expected)
})

/** Returns an equal value, whose fields may have another order. */
function shuffle (random: Random, value: unknown): unknown {
  const isRecord = typeof value === 'object' && value !== null && !Array.isArray(value)
  return isRecord && random(2) === 0 ? Object.fromEntries(Object.entries(value).reverse()) : value
}

void t.test('`uniqueItems` compares the dates and bytes of a codec by content', async (t) => {
  const ForeignDate = runInNewContext('Date') as DateConstructor
  const revive = (_key: string, value: any) => {
    if (value?.date !== undefined) return new Date(value.date)
    if (value?.foreign !== undefined) return new ForeignDate(value.foreign)
    return value?.bytes === undefined ? value : Uint8Array.from(value.bytes)
  }
  const codec = {
    encode: JSON.stringify, decode: (data: unknown) => JSON.parse(String(data), revive)
  }
  const ask = await serve(t, {}, [{ type: 'array', uniqueItems: true }], { codec })
  const different = [
    { date: 1 }, { date: 2 }, { foreign: 3 }, { foreign: 4 }, { bytes: [1] }, { bytes: [2] },
    [1], {}
  ]
  t.equal((await ask(0, different)).result, 'valid')
  for (const item of different) t.equal((await ask(0, [...different, item])).error.statusCode, 400)
})

void t.test('an Ajv that coerces checks the format of keys', async (t) => {
  const setCompiler = (app: FastifyInstance): void => {
    const ajv = new Ajv({ coerceTypes: true, formats: { lower: /^[a-z]+$/ } })
    app.setValidatorCompiler(({ schema }) => ajv.compile(schema as object))
  }
  const lower = { type: 'string', format: 'lower' }
  const ask = await serve(t, { setCompiler }, [
    { type: 'object', patternProperties: { '^a': lower } },
    { type: 'object', propertyNames: lower }
  ])

  for (const index of [0, 1]) {
    t.equal((await ask(index, { ab: 'ab' })).result, 'valid')
    t.match((await ask(index, { aB: 'aB' })).error, { message: /must match format "lower"/ })
  }
})
