// A recursive input reuses the results of its callbacks where zod alone does, and nowhere else.
import t from 'tap'
import { z } from 'zod'
import { outcomeOf, serve } from '../../helpers/procedures/libraries.ts'
import { procedure } from '../../helpers/procedures/server.ts'

const KINDS = ['and', 'or']
const DEPTH = 12

const echo = (input: unknown): unknown => input

/** Builds the schema of a name, which calls `isAllowed` once for each parse. */
type BuildName = (isAllowed: (name: string) => boolean) => z.ZodType

const NAMES: Record<string, BuildName> = {
  'a refinement': (isAllowed) => z.string().refine(isAllowed),
  'an async refinement': (isAllowed) => z.string().refine(async (name) => isAllowed(name)),
  'a transform': (isAllowed) => z.string()
    .transform((name) => isAllowed(name) && name).pipe(z.string()),
  'an async transform': (isAllowed) => z.string()
    .transform(async (name) => isAllowed(name) && name).pipe(z.string())
}

const WRAPPERS: Record<string, (filter: z.ZodType) => z.ZodType> = {
  'a recursive union': (filter) => filter,
  'a recursive union after a preprocess': (filter) => z.preprocess(echo, filter),
  'a recursive union after an async preprocess': (filter) =>
    z.preprocess(async (value) => value, filter)
}

function filterWith (lastName: string): object {
  let filter: object = { kind: 'or', name: lastName }
  for (let level = 1; level < DEPTH; level++) filter = { kind: 'or', name: 'a', next: filter }
  return filter
}

for (const [union, wrap] of Object.entries(WRAPPERS)) {
  for (const [callback, buildName] of Object.entries(NAMES)) {
    void t.test(`${callback} in ${union} runs once per member and level`, async (t) => {
      let runs = 0
      const name = buildName((text) => {
        runs++
        return text !== 'bad'
      })
      // With a bare literal, the members of another kind would not be parsed at all.
      const Filter: z.ZodType = z.lazy(() => wrap(z.union(KINDS.map((kind) =>
        z.object({ kind: z.literal(kind).readonly(), name, next: Filter.optional() })))))
      const { api } = await serve(t, 'zod', {
        search: procedure.query({ input: Filter, handler: echo })
      })
      for (const call of ['first call', 'second call']) {
        runs = 0
        t.strictSame(await api.search(filterWith('a')), filterWith('a'), call)
        t.equal(runs, KINDS.length * DEPTH, call)
      }
      runs = 0
      t.equal((await outcomeOf(api.search(filterWith('bad')))).statusCode, 400)
      t.equal(runs, KINDS.length * DEPTH)
    })
  }
}

void t.test('the issue of a reused result has its own path', async (t) => {
  const name = z.string().refine((text) => text !== 'bad')
  const Filter: z.ZodType = z.lazy(() => z.union(KINDS.map((kind) =>
    z.object({ kind: z.literal(kind), name, next: Filter.optional() }))))
  const { api } = await serve(t, 'zod', {
    search: procedure.query({ input: Filter, handler: echo })
  })
  const { issues } = await outcomeOf(api.search(filterWith('bad')))
  t.strictSame(issues.map(({ path }: any) => path), [[...Array(DEPTH - 1).fill('next'), 'name']])
})

void t.test('members may share an async array, and have an async catchall', async (t) => {
  const name = z.string().refine(async (text) => text !== 'bad')
  const children = z.array(z.lazy(() => Filter))
  const Filter: z.ZodType = z.union(KINDS.map((kind) => z
    .object({ kind: z.literal(kind), name, children })
    .catchall(z.string().transform(async (text) => text.toUpperCase()))
    .transform((filter) => ({ ...filter, isParsed: true }))))
  const { api } = await serve(t, 'zod', {
    search: procedure.query({ input: Filter, handler: echo })
  })
  const nest = (depth: number, fields: object, lastName = 'a'): object => depth === 0
    ? { kind: 'or', name: lastName, children: [], ...fields }
    : { kind: 'or', name: 'a', children: [nest(depth - 1, fields, lastName)], ...fields }
  t.strictSame(await api.search(nest(3, { tag: 'new' })), nest(3, { tag: 'NEW', isParsed: true }))
  t.equal((await outcomeOf(api.search(nest(3, { tag: 'new' }, 'bad')))).statusCode, 400)
})

void t.test('an async transform may lead back to an enclosing array', async (t) => {
  const users: Record<string, object> = {
    ann: { name: 'Ann', friends: ['bob'] },
    bob: { name: 'Bob', friends: ['ann'] }
  }
  const User: z.ZodType = z.preprocess(
    async (id: string) => users[id],
    z.object({ name: z.string(), friends: z.array(z.lazy(() => User)) })
  )
  const { connectPeer } = await serve(t, 'zod', {
    friend: procedure.query({ input: User, handler: (user) => user.friends[0].name })
  })
  t.hasStrict(await (await connectPeer()).ask('friend', 'ann'), { result: 'Bob' })
})

void t.test('a recursive union with an async check never accepts an invalid input', async (t) => {
  const isAllowed = async (name: string): Promise<boolean> => name !== 'bad'
  const name = z.string().refine((text) => isAllowed(text))
  // With a bare literal, no value would be visited twice.
  const Filter: z.ZodType = z.lazy(() => z.union(KINDS.map((kind) =>
    z.object({ kind: z.literal(kind).readonly(), name, next: Filter.optional() }))))
  const { api } = await serve(t, 'zod', {
    search: procedure.query({ input: Filter, handler: echo })
  })
  const input = { kind: 'or', name: 'a', next: { kind: 'or', name: 'bad' } }
  t.equal((await outcomeOf(api.search(input))).statusCode, 400)
})
