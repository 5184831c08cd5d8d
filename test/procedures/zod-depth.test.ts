import t from 'tap'
import { z } from 'zod'
import { serve } from './libraries.ts'
import { procedure } from './server.ts'

/** Each `or` nests the first member one level deeper. */
function chain (first: z.ZodType): z.ZodType {
  let union = first
  for (let index = 0; index < 120; index++) union = union.or(z.literal(index))
  return union
}

void t.test('finds a codec and an async refinement in a long chain of unions', async (t) => {
  const cents = z.codec(z.string(), z.bigint(), { decode: BigInt, encode: String })
  const name = z.string().refine(async () => true)
  const { api } = await serve(t, 'zod', {
    price: procedure.query({ output: chain(cents), handler: () => 5n }),
    rename: procedure.query({ input: chain(name), handler: () => 'done' })
  })
  t.equal(await api.price(), '5')
  t.equal(await api.rename('ann'), 'done')
})
