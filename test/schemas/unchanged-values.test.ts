import t from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import { outcomeOf, serve, type Compiler } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'

const accepting: Compiler = ({ schema }) => (data) =>
  schema['~standard'].validate(data).issues === undefined
const euros = z.number().transform((cents) => cents / 100)

/** The schema, what the handler returns, and what arrives. */
const CASES: Record<string, [object, unknown, unknown]> = {
  'a transformed value': [z.object({ price: euros }), { price: 1200 }, { price: 12 }],
  'a transformed root': [euros, 1200, 12],
  'a default beside an undeclared field': [
    z.array(z.object({ price: euros, currency: z.string().default('EUR') })),
    [{ price: 1200, cost: 3 }], [{ price: 12, currency: 'EUR' }]
  ],
  'a transformed value of valibot': [
    v.object({ price: v.pipe(v.number(), v.transform((cents) => cents / 100)) }),
    { price: 1200, cost: 3 }, { price: 12 }
  ],
  'a coerced value': [z.object({ id: z.coerce.string() }), { id: 1 }, { id: '1' }],
  'a field that a transform turns into undefined': [
    z.object({ id: z.number(), hash: z.string().transform(() => undefined) }),
    { id: 1, hash: 'secret' }, { id: 1 }
  ],
  'a copied date': [z.coerce.date(), new Date(0), new Date(0)],
  'a field that a transform omits': [
    z.object({ id: z.number(), hash: z.string() }).transform(({ id }) => ({ id })),
    { id: 1, hash: 'secret' }, { id: 1 }
  ],
  'a field that a transform renames': [
    z.object({ first_name: z.string().optional() }).transform((row) => ({ name: row.first_name })),
    { first_name: 'Ada', hash: 'secret' }, { name: 'Ada' }
  ],
  'an object that a transform replaces': [
    z.object({ id: z.number() }).transform(({ id }) => id), { id: 1, hash: 'secret' }, 1
  ],
  'a Map that a transform converts': [
    z.map(z.string(), z.number()).transform(Object.fromEntries), new Map([['a', 1]]), { a: 1 }
  ],
  'rows that a transform reorders': [
    z.array(z.object({ id: z.number(), note: z.string().optional() }))
      .transform((rows) => rows.reverse()),
    [{ id: 1, note: 'a', hash: 'secret' }, { id: 2 }], [{ id: 2 }, { id: 1, note: 'a' }]
  ]
}

void t.test("if the validator returns a boolean, the schema's own result is sent", async (t) => {
  const procedures = Object.values(CASES).map(([output, value], index) =>
    [`get${index}`, procedure.query({ output, handler: () => value })])
  const { api, logs } = await serve(t, accepting, Object.fromEntries(procedures))
  for (const [index, [title, [, , received]]] of Object.entries(CASES).entries()) {
    t.strictSame(await api[`get${index}`](), received, title)
  }
  t.strictSame(logs, [])
})

void t.test('sends a nested proxy that throws for the keys that it does not know', async (t) => {
  class Settings { readonly theme = 'dark' }
  const settings = new Proxy(new Settings(), {
    get (target, key) {
      if (key === 'then') throw new Error('unknown setting')
      return Reflect.get(target, key)
    }
  })
  const handler = (): unknown => ({ settings })
  const output = Type.Object({ settings: Type.Object({ theme: Type.String() }) })
  const { api, logs } = await serve(t, 'typebox', {
    plain: procedure.query({ handler }),
    declared: procedure.query({ output, handler })
  })
  const sent = { settings: { theme: 'dark' } }
  t.strictSame([await api.plain(), await api.declared(), logs], [sent, sent, []])
})

void t.test('does not warn of an empty collection that a transform converts', async (t) => {
  const entries = z.any().transform((collection) => Object.fromEntries(collection.entries()))
  const { api, logs } = await serve(t, 'zod', {
    get: procedure.query({
      output: z.array(entries), handler: () => [new Set(), new Map(), new URLSearchParams()]
    })
  })
  t.strictSame([await api.get(), logs], [[{}, {}, {}], []])
})

void t.test('does not send an inherited member in place of its transformed value', async (t) => {
  class Account {
    readonly id = 1
    get email (): string { return 'ada@example.com' }
    label (): string { return 'method' }
  }
  const output = z.object({ id: z.number(), email: z.string().transform(() => '***') })
    .transform((account) => ({ ...account, label: 'Ada' }))
  const { api } = await serve(t, accepting, {
    get: procedure.query({ output, handler: () => new Account() })
  })
  t.strictSame(await api.get(), { id: 1, email: '***', label: 'Ada' })
})

void t.test('strips a piped root if the validator returns the value as it was', async (t) => {
  const same = <Value>(value: Value): Value => value
  const user = z.object({ id: z.number() })
  const outputs: Record<string, object> = {
    preprocess: z.preprocess(same, user),
    nullable: user.nullable().transform(same),
    union: z.union([z.null(), user]).transform(same),
    valibotWrapper: v.pipe(v.nullable(v.object({ id: v.number() })), v.check(() => true)),
    valibotStage: v.pipe(v.any(), v.object({ id: v.number() }))
  }
  const procedures = Object.entries(outputs).map(([name, output]) =>
    [name, procedure.query({ output, handler: () => ({ id: 1, hash: 'secret' }) })])
  const returning: Compiler = (route) => (value) => accepting(route)(value) === true && { value }
  const { api } = await serve(t, returning, Object.fromEntries(procedures))
  for (const name of Object.keys(outputs)) t.strictSame(await api[name](), { id: 1 }, name)
})

void t.test('a transform into a Set fails the call, with any validator', async (t) => {
  const output = z.object({ tags: z.array(z.string()).transform((tags) => new Set(tags)) })
  for (const library of [accepting, 'zod'] as const) {
    const { api, logs } = await serve(t, library, {
      get: procedure.query({ output, handler: () => ({ tags: ['a'] }) })
    })
    t.equal((await outcomeOf(api.get())).statusCode, 500)
    t.match(logs, [{ err: { code: 'FST_WEBSOCK_UNSENDABLE', message: /the Set at result\/tags/ } }])
  }
})
