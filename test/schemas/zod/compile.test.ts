// Needs its own process: `zod/compile` changes every schema that is created after it is loaded.
import t from 'tap'
import { z } from 'zod'
import 'zod/compile'
import { outcomeOf, serve } from '../../helpers/procedures/libraries.ts'
import { procedure } from '../../helpers/procedures/server.ts'

const echo = (input: unknown): unknown => input

/** Each puts a schema into an object, and returns a function that does so for a value. */
const PLACES: Record<string, (name: z.ZodType) => [z.ZodType, (name: string) => object]> = {
  'a field': (name) => [z.object({ name }), (name) => ({ name })],
  'a nested field': (name) =>
    [z.object({ users: z.array(z.object({ name })) }), (name) => ({ users: [{ name }] })],
  'a field of a refined object': (name) =>
    [z.object({ name }).refine(() => true), (name) => ({ name })]
}

const RESULTS = {
  'a boolean': (isFree: boolean) => isFree,
  'a promise': (isFree: boolean) => Promise.resolve(isFree)
}

for (const [place, put] of Object.entries(PLACES)) {
  for (const [result, toResult] of Object.entries(RESULTS)) {
    void t.test(`the refinement of ${place} runs once, and may return ${result}`, async (t) => {
      const asked: string[] = []
      const [input, valueOf] = put(z.string().refine((name) => {
        asked.push(name)
        return toResult(name !== 'taken')
      }))
      const { api } = await serve(t, 'zod', { claim: procedure.query({ input, handler: echo }) })
      t.strictSame(await api.claim(valueOf('ann')), valueOf('ann'))
      t.equal((await outcomeOf(api.claim(valueOf('taken')))).statusCode, 400)
      t.strictSame(await api.claim(valueOf('bob')), valueOf('bob'))
      t.strictSame(asked, ['ann', 'taken', 'bob'])
    })
  }
}

void t.test('the transform of an input runs once', async (t) => {
  let runs = 0
  const input = z.object({ name: z.string().transform((name) => `${name} ${++runs}`) })
  const { api } = await serve(t, 'zod', { claim: procedure.query({ input, handler: echo }) })
  t.strictSame(await api.claim({ name: 'ann' }), { name: 'ann 1' })
  t.equal(runs, 1)
})

void t.test('an output is stripped, and its refinement runs once', async (t) => {
  let runs = 0
  const output = z.object({ name: z.string().refine(() => ++runs > 0) })
  const { api } = await serve(t, 'zod', {
    me: procedure.query({ output, handler: () => ({ name: 'ann', passwordHash: 'secret' }) })
  })
  t.strictSame(await api.me(), { name: 'ann' })
  t.equal(runs, 1)
})
