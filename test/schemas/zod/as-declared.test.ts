import t from 'tap'
import { z } from 'zod'
import { outcomeOf, serve } from '../../helpers/procedures/libraries.ts'
import { procedure } from '../../helpers/procedures/server.ts'

// The callbacks of a zod schema are wrapped. It still behaves as in zod alone.

const echo = (input: unknown): unknown => input

void t.test('a refinement may parse with its own schema', async (t) => {
  const input: z.ZodType<number> =
    z.number().refine((n) => n === 0 || (n > 0 && input.safeParse(n - 2).success))
  const { api } = await serve(t, 'zod', { even: procedure.query({ input, handler: echo }) })
  t.equal(await api.even(4), 4)
  t.equal((await outcomeOf(api.even(3))).statusCode, 400)
})

void t.test('the getter of a field is first called when the app starts', async (t) => {
  const loaded: { plans?: string[] } = {}
  const input = z.object({
    get plan () {
      if (loaded.plans === undefined) throw new Error('the plans are not loaded')
      return z.enum(loaded.plans)
    }
  })
  const procedures = { choose: procedure.query({ input, handler: echo }) }
  await t.rejects(serve(t, 'zod', procedures), { message: /the plans are not loaded/ })

  loaded.plans = ['free']
  const { api } = await serve(t, 'zod', procedures)
  t.strictSame(await api.choose({ plan: 'free' }), { plan: 'free' })
  t.equal((await outcomeOf(api.choose({ plan: 'gold' }))).statusCode, 400)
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
  const seen: string[] = []
  const banned = z.string().refine(() => { throw new Error('is banned') })
  const later = z.string().refine((text) => seen.push(text))
  const { caller } = await serve(t, 'zod', {
    union: procedure.query({ input: z.union([banned, z.string()]), handler: echo }),
    key: procedure.query({ input: z.record(banned, z.string()), handler: echo }),
    fields: procedure.query({ input: z.object({ banned, later }), handler: echo })
  })
  const inputs = { union: 'a', key: { a: 'a' }, fields: { banned: 'a', later: 'b' } }
  for (const [name, input] of Object.entries(inputs)) {
    await t.rejects(caller[name](input), { message: 'is banned' })
  }
  t.strictSame(seen, [])
})
