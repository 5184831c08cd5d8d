import { validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import { z } from 'zod'
import { outcomeOf, serve } from '../../helpers/procedures/libraries.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { buildApp } from '../../helpers/server.ts'

/** Each `or` nests the first member one level deeper. */
function chain (first: z.ZodType): z.ZodType {
  let union = first
  for (let index = 0; index < 250; index++) union = union.or(z.literal(index))
  return union
}

const MODELS = 60

/** Each model refers to the next, and the last one has the field `last`. */
function linkModels (last: z.ZodType): z.ZodType {
  const models: z.ZodType[] = Array.from({ length: MODELS }, (_, index) => z.object({
    ...index === MODELS - 1 && { last },
    next: z.lazy(() => models[(index + 1) % MODELS]!).nullable().optional()
  }))
  return models[0]!
}

function nestInModels (last: unknown): object {
  let value: object = { last }
  for (let index = 1; index < MODELS; index++) value = { next: value }
  return value
}

const CHAINS = {
  unions: { schemaOf: chain, valueOf: (value: unknown) => value },
  models: { schemaOf: linkModels, valueOf: nestInModels }
}

for (const [links, { schemaOf, valueOf }] of Object.entries(CHAINS)) {
  void t.test(`finds a codec and an async refinement in a long chain of ${links}`, async (t) => {
    const cents = z.codec(z.string(), z.bigint(), { decode: BigInt, encode: String })
    const name = z.string().refine(async (text) => {
      if (text === 'unlucky') throw new Error('no database')
      return text !== 'taken'
    })
    const { api } = await serve(t, 'zod', {
      price: procedure.query({ output: schemaOf(cents), handler: () => valueOf(5n) }),
      rename: procedure.query({ input: schemaOf(name), handler: () => 'done' })
    })
    t.strictSame(await api.price(), valueOf('5'))
    t.equal(await api.rename(valueOf('ann')), 'done')
    t.equal((await outcomeOf(api.rename(valueOf('taken')))).statusCode, 400)
    t.equal((await outcomeOf(api.rename(valueOf('unlucky')))).statusCode, 500)
  })
}

/** Generic trees, whose schemas never end, because each level has a new one. */
const FACTORIES: Record<string, (item: z.ZodType) => z.ZodType> = {
  'z.lazy': function treeOf (item): z.ZodType {
    return z.object({ item, children: z.lazy(() => z.array(treeOf(item))) })
  },
  'a getter': function treeOf (item): z.ZodType {
    return z.object({ item, get children () { return z.array(treeOf(item)) } })
  }
}
const ITEMS = { 'plain items': z.string(), 'refined items': z.string().refine(Boolean) }

function treeWith (leaf: unknown): object {
  return { item: 'a', children: [{ item: 'b', children: [{ item: leaf, children: [] }] }] }
}

for (const [recursion, treeOf] of Object.entries(FACTORIES)) {
  for (const [items, item] of Object.entries(ITEMS)) {
    for (const [place, statusCode] of [['input', 400], ['output', 500]] as const) {
      const title = `a generic tree with ${recursion} and ${items} works as an ${place}`
      void t.test(`${title}, and in a REST route`, async (t) => {
        const schema = treeOf(item)
        const echo = procedure.query({ input: z.any(), [place]: schema, handler: (tree) => tree })
        const { api } = await serve(t, 'zod', { echo })
        const { app } = buildApp(t)
        app.setValidatorCompiler(validatorCompiler)
        app.post('/', { schema: { body: schema } }, () => 'ok')
        const post = (payload: object) => app.inject({ method: 'POST', url: '/', payload })

        t.equal((await post(treeWith('c'))).statusCode, 200)
        t.equal((await post(treeWith(7))).statusCode, 400)
        t.strictSame(await api.echo(treeWith('c')), treeWith('c'))
        t.equal((await outcomeOf(api.echo(treeWith(7)))).statusCode, statusCode)
      })
    }
  }
}

void t.test('a call builds only a few schemas for each node of a generic tree', async (t) => {
  let built = 0
  const treeOf = (item: z.ZodType): z.ZodType => {
    built++
    const branch = (): z.ZodType => z.lazy(() => treeOf(item)).optional()
    return z.object({ item, left: branch(), right: branch() })
  }
  const tree = (depth: number): object =>
    depth === 0 ? { item: 'a' } : { item: 'a', left: tree(depth - 1), right: tree(depth - 1) }
  const { api } = await serve(t, 'zod', {
    save: procedure.mutation({ input: treeOf(z.string().refine(Boolean)), handler: () => 'saved' })
  })
  built = 0
  t.equal(await api.save(tree(3)), 'saved')
  t.ok(built <= 4 * 15, `${built} schemas for 15 nodes`)
})
