import t from 'tap'
import { z } from 'zod'
import { COMPILERS, outcomeOf, serve, type Compiler } from './libraries.ts'
import { procedure } from './server.ts'

// A procedure parses with a copy of a zod schema that has callbacks. An app must not notice that.

const echo = (input: unknown): unknown => input

void t.test('a validator compiler gets the schema that was declared', async (t) => {
  const name = z.string().refine((text) => text === 'slow' ? Promise.resolve(true) : text !== '')
  const schema = z.object({ name })
  const { run } = schema._zod
  const validators = new Map([[schema, COMPILERS.zod({ schema })]])
  const lookUp: Compiler = (route) => validators.get(route.schema) ?? COMPILERS.zod(route)
  const compiled = new Set<unknown>()
  const { api } = await serve(t, (route) => {
    if ('_zod' in route.schema) compiled.add(route.schema)
    return lookUp(route)
  }, {
    input: procedure.query({ input: schema, handler: echo }),
    both: procedure.query({ input: schema, output: schema, handler: (input) => input })
  })

  t.strictSame([...compiled].map((each) => each === schema), [true])
  t.strictSame(await api.both({ name: 'ada', admin: true }), { name: 'ada' })
  t.strictSame(await api.input({ name: 'slow' }), { name: 'slow' })
  t.equal((await outcomeOf(api.input({ name: '' }))).statusCode, 400)
  t.equal(schema._zod.run, run, 'the schema is left as it was')
})

void t.test('a refinement may parse with its own schema', async (t) => {
  const input: z.ZodType<number> =
    z.number().refine((n) => n === 0 || (n > 0 && input.safeParse(n - 2).success))
  const { api } = await serve(t, 'zod', { even: procedure.query({ input, handler: echo }) })
  t.equal(await api.even(4), 4)
  t.equal((await outcomeOf(api.even(3))).statusCode, 400)
})

void t.test('the getter of a field may need what the app loads after its start', async (t) => {
  const loaded: { plans?: { names: string[] } } = {}
  const buildInput = (): z.ZodObject =>
    z.object({ get plan () { return z.enum(loaded.plans!.names) } })
  const { api } = await serve(t, 'zod', {
    root: procedure.query({ input: buildInput(), handler: echo }),
    nested: procedure.query({ input: z.array(buildInput()).refine(Boolean), handler: echo })
  })
  loaded.plans = { names: ['free'] }
  t.strictSame(await api.root({ plan: 'free' }), { plan: 'free' })
  t.strictSame(await api.nested([{ plan: 'free' }]), [{ plan: 'free' }])
  t.equal((await outcomeOf(api.root({ plan: 'gold' }))).statusCode, 400)
})

void t.test('the functions of the fields run in the order of the fields', async (t) => {
  const order: string[] = []
  const note = (field: string): string => { order.push(field); return field }
  const input = z.object({
    a: z.string().default(() => note('a')),
    b: z.string().prefault(() => note('b')),
    c: z.string().catch(() => note('c')),
    d: z.array(z.string().overwrite(note)),
    e: z.string().refine(note),
    f: z.string().default(() => note('f'))
  })
  const { api } = await serve(t, 'zod', { save: procedure.mutation({ input, handler: echo }) })
  order.length = 0
  await api.save({ c: 1, d: ['d'], e: 'e' })
  t.strictSame(order, ['a', 'b', 'c', 'd', 'e', 'f'])
})

void t.test('a throw ends a synchronous parse, also in a union and in a key', async (t) => {
  const catching: Compiler = ({ schema }) => (data) => {
    try {
      return { value: schema.parse(data) }
    } catch (error) {
      return { error }
    }
  }
  const seen: string[] = []
  const banned = z.string().refine(() => { throw new Error('is banned') })
  const later = z.string().refine((text) => seen.push(text))
  const { api } = await serve(t, catching, {
    union: procedure.query({ input: z.union([banned, z.string()]), handler: echo }),
    key: procedure.query({ input: z.record(banned, z.string()), handler: echo }),
    fields: procedure.query({ input: z.object({ banned, later }), handler: echo })
  })
  const inputs = { union: 'a', key: { a: 'a' }, fields: { banned: 'a', later: 'b' } }
  for (const [name, input] of Object.entries(inputs)) {
    t.match(await outcomeOf(api[name](input)), { statusCode: 400, message: 'is banned' })
  }
  t.strictSame(seen, [])
})
