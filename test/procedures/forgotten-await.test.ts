import t from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import { topic } from '../../src/index.ts'
import { until } from '../helpers/until.ts'
import { outcomeOf, serve, warningsOf } from './libraries.ts'
import { procedure } from './server.ts'

/* tap fails a test that leaves a rejection unhandled. */

const REJECTED = /without `await` was rejected/

async function failToLoad (): Promise<never> { throw new Error('the database is down') }

void t.test('a rejected promise that fails its schema is logged', async (t) => {
  const output = z.object({ user: z.object({ name: z.string() }) })
  const { api, logs } = await serve(t, 'zod', {
    get: procedure.query({ output, handler: () => ({ user: failToLoad() as never }) }),
    // The encoder gives up before it reaches the promise.
    late: procedure.query({ handler: () => ({ byId: new Map(), users: [failToLoad()] }) })
  })
  t.equal((await outcomeOf(api.get())).statusCode, 500)
  t.equal((await outcomeOf(api.late())).statusCode, 500)
  t.strictSame(warningsOf(logs), ['get output/user', 'late output/users/0'])
  t.equal(logs.filter(({ msg }) => REJECTED.test(String(msg))).length, 2)
})

const PartialRow = Type.Object({ name: Type.Optional(Type.String()) })
const LENIENT = [
  ['typebox', Type.Object({ rows: Type.Array(PartialRow) })],
  ['zod', z.object({ rows: z.array(z.object({ name: z.string().optional() })) })],
  ['valibot', v.object({ rows: v.array(v.record(v.string(), v.any())) })]
] as const

for (const [library, schema] of LENIENT) {
  void t.test(`${library}: a value that the schema turns into {} is reported`, async (t) => {
    const returning = (create: () => unknown): object =>
      procedure.query({ output: schema, handler: () => ({ rows: [{}, create()] }) as never })
    class Row {}
    const { api, logs } = await serve(t, library, {
      promise: returning(failToLoad),
      file: returning(() => new Blob(['a'])),
      generator: returning(function * () {}),
      map: returning(() => new Map([['name', 'Ada']])),
      emptyMap: returning(() => library === 'typebox' ? {} : new Map()),
      instance: returning(() => new Row())
    })
    for (const name of ['promise', 'file', 'generator', 'map', 'emptyMap', 'instance']) {
      t.strictSame(await api[name](), { rows: [{}, {}] })
    }
    t.strictSame(warningsOf(logs), [
      'promise output/rows/1', 'file output/rows/1', 'generator output/rows/1', 'map output/rows/1'
    ])
  })
}

void t.test('a promise that the schema strips or reads is not reported', async (t) => {
  const { api, logs } = await serve(t, 'zod', {
    get: procedure.query({
      output: z.object({ job: z.object({ id: z.number() }) }),
      handler: () => ({ job: Object.assign(Promise.resolve(), { id: 1 }), done: Promise.resolve() })
    })
  })
  t.strictSame(await api.get(), { job: { id: 1 } })
  t.strictSame(logs, [])
})

void t.test('a promise or a file in a stored message is reported', async (t) => {
  const feed = topic<object>('feed', { keep: { messages: 10, ms: 60_000 } })
  const { api, logs } = await serve(t, 'zod', {
    post: procedure.mutation({
      async handler (_input, call) {
        await call.append(feed, { author: failToLoad(), image: new Blob(['a']), error: Error('e') })
      }
    })
  })
  await api.post()
  await until(() => logs.length === 2)
  t.match(logs[0]?.msg, /: author \(Promise\), image \(Blob\)$/)
  t.match(logs[1], { msg: REJECTED, err: { message: 'the database is down' } })
})

void t.test('a promise or NaN in an input is reported once, and the call goes on', async (t) => {
  const echo = (): object =>
    procedure.query({ input: z.object({ tags: z.array(z.any()) }), handler: (input) => input })
  const { api, caller, logs } = await serve(t, 'zod', { a: echo(), b: echo(), c: echo() })
  class Tag {}
  for (let round = 0; round < 2; round++) {
    t.strictSame(await api.a({ tags: ['x', Promise.resolve('y')] }), { tags: ['x', {}] })
    t.strictSame(await caller.b({ tags: [NaN, NaN] }), { tags: [null, null] })
    t.strictSame(await api.c({ tags: [new Tag(), null, {}] }), { tags: [{}, null, {}] })
  }
  t.strictSame(warningsOf(logs), ['a input/tags/1', 'b input/tags/0'])
  t.match(logs, [{ msg: /await it/ }, { msg: /NaN or Infinity/ }])
})

void t.test('undefined is reported in an array of an input, but not in a field', async (t) => {
  const echo = (): object => procedure.query({ input: z.any(), handler: (input) => input })
  const { api, caller, logs } = await serve(t, 'zod', { a: echo(), b: echo(), c: echo() })
  t.strictSame(await api.a({ ids: [1, undefined] }), { ids: [1, null] })
  t.strictSame(await caller.b([undefined]), [null])
  t.strictSame(await api.c({ id: undefined, ids: [null] }), { ids: [null] })
  t.strictSame(warningsOf(logs), ['a input/ids/1', 'b input/0'])
})
