// Needs its own process: once a schema of `zod` exists, those of `zod/mini` reuse results too.
import t from 'tap'
import * as mini from 'zod/mini'
import { outcomeOf, serve } from '../../helpers/procedures/libraries.ts'
import { procedure } from '../../helpers/procedures/server.ts'

void t.test('with zod/mini, a refinement may change its value at each visit', async (t) => {
  const kinds = ['and', 'or']
  const isSorted = ({ ids }: any): boolean => ids.join() === ids.sort().join()
  const Filter: mini.ZodMiniType = mini.lazy(() => mini.union(kinds.map((kind) => mini.object({
    kind: mini.literal(kind),
    ids: mini._default(mini.array(mini.number()), () => []),
    next: mini.optional(Filter)
  }).check(mini.refine(isSorted)))))
  const { api } = await serve(t, 'zod', {
    search: procedure.query({ input: Filter, handler: () => 'found' })
  })
  const unsorted = { kind: 'or', next: { kind: 'or', ids: [2, 1] } }
  t.equal((await outcomeOf(api.search(unsorted))).statusCode, 400)
})

void t.test('with zod/mini, one object at two places gets two defaults', async (t) => {
  let lastId = 0
  const Tree: mini.ZodMiniType<unknown, any> = mini.object({
    id: mini._default(mini.number(), () => ++lastId),
    name: mini.string().check(mini.refine(Boolean)),
    get kids () { return mini.optional(mini.array(Tree)) }
  })
  const input = mini.pipe(mini.transform((kid) => ({ name: 'root', kids: [kid, kid] })), Tree)
  const { api } = await serve(t, 'zod', {
    twins: procedure.query({ input, handler: ({ kids }) => kids.map(({ id }: any) => id) })
  })
  const [first, second] = await api.twins({ name: 'kid' })
  t.not(first, second)
})
