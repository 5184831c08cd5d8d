import t from 'tap'
import { z } from 'zod'
import { procedure, start } from '../../helpers/procedures/server.ts'

const query = (input: z.ZodType): object => procedure.query({ input, handler: () => 'valid' })

/** Returns a schema that accepts everything, and counts its runs. */
function counter (): { runs: number, schema: z.ZodType } {
  const state = { runs: 0, schema: z.unknown().refine((): boolean => ++state.runs > 0) }
  return state
}

void t.test('a form gets all of its issues, and a large message its first 50', async (t) => {
  const count = counter()
  const Row = z.object({ name: z.string().min(1), age: z.number(), note: count.schema })
  const { peer } = await start(t, { save: query(z.array(Row)) })
  const good = { name: 'Ada', age: 36, note: '' }
  const bad = { name: '', age: 'old', note: '' }

  const sheet = Array.from({ length: 2000 }, (_, index) => index % 100 === 99 ? bad : good)
  const { error: few } = await peer.ask('save', sheet)
  t.equal(few.issues.length, 40)
  t.strictSame(few.issues.at(-1).path, ['1999', 'age'])

  count.runs = 0
  const { error: many } = await peer.ask('save', Array(2000).fill(bad))
  t.equal(many.issues.length, 50)
  t.strictSame(many.issues.at(-1).path, ['24', 'age'])
  t.equal(count.runs, 25)
})

void t.test('the work for a union with tags grows linearly, wherever the tag is', async (t) => {
  const count = counter()
  const Node: z.ZodType = z.lazy(() => z.union(['list', 'item', 'quote'].map((type) =>
    z.object({ text: count.schema, children: z.array(Node), type: z.literal(type) }))))
  const { peer } = await start(t, { save: query(Node) })
  const quote = (levels: number): object =>
    ({ text: '', children: levels === 1 ? [] : [quote(levels - 1)], type: 'quote' })

  for (const levels of [5, 50]) {
    count.runs = 0
    t.equal((await peer.ask('save', quote(levels))).result, 'valid')
    t.equal(count.runs, levels)
  }
})

void t.test('the budget grows with the message, and so needs no option', async (t) => {
  const count = counter()
  // The copy defeats zod's memoizer.
  const copy = (value: unknown): object => ({ ...value as object })
  const Node: z.ZodType = z.lazy(() => z.preprocess(copy, z.union(['a', 'b'].map((key) =>
    z.object({ note: count.schema, child: Node.optional(), [key]: z.string() })))))
  const { peer } = await start(t, { save: query(Node) })
  const chain = (levels: number): object => levels === 0 ? {} : { child: chain(levels - 1) }
  const runsWith = async (padding: number): Promise<number> => {
    count.runs = 0
    const { error } = await peer.ask('save', { ...chain(40), padding: 'x'.repeat(padding) })
    t.match(error, { statusCode: 400, message: /^input needs too many attempts/ })
    return count.runs
  }

  const small = await runsWith(0)
  t.equal(await runsWith(0), small, 'the same message gets the same budget')
  t.equal(Math.round(await runsWith(100_000) / small), 2)
})

void t.test('a parse of the app with the same schema still lists every issue', async (t) => {
  const Names = z.array(z.string())
  const { peer } = await start(t, { save: query(Names) })
  const numbers = Array(200).fill(0)
  t.equal((await peer.ask('save', numbers)).error.issues.length, 50)
  t.equal(Names.safeParse(numbers).error?.issues.length, 200)
})

void t.test('an intersection forgives any number of keys of its other side', async (t) => {
  const side = (prefix: string): z.ZodType => z.record(z.string().startsWith(prefix), z.number())
  const input = side('a').and(side('b'))
  const value = Object.fromEntries(Array.from({ length: 200 }, (_, index) =>
    [`${index % 2 === 0 ? 'a' : 'b'}${index}`, index]))
  const isForgiving = input.safeParse(value).success
  const { peer } = await start(t, { save: query(input) })
  t.equal((await peer.ask('save', value)).result, isForgiving ? 'valid' : undefined)
  t.equal((await peer.ask('save', { ...value, b199: 'x' })).error.statusCode, 400)
})
