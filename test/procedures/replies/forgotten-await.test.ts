import t from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import { topic } from '../../../src/index.ts'
import { outcomeOf, serve } from '../../helpers/procedures/libraries.ts'
import { procedure } from '../../helpers/procedures/server.ts'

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
  t.equal(logs.filter(({ msg }) => REJECTED.test(String(msg))).length, 2)
})

const PartialRow = Type.Object({ name: Type.Optional(Type.String()) })
const LENIENT = [
  ['typebox', Type.Object({ rows: Type.Array(PartialRow) })],
  ['zod', z.object({ rows: z.array(z.object({ name: z.string().optional() })) })],
  ['valibot', v.object({ rows: v.array(v.record(v.string(), v.any())) })]
] as const

for (const [library, schema] of LENIENT) {
  void t.test(`${library}: a value that the schema turns into {} fails the call`, async (t) => {
    const returning = (create: () => unknown): object =>
      procedure.query({ output: schema, handler: () => ({ rows: [{}, create()] }) as never })
    class Row {}
    const { caller } = await serve(t, library, {
      promise: returning(failToLoad),
      file: returning(() => new Blob(['a'])),
      generator: returning(function * () {}),
      map: returning(() => new Map([['name', 'Ada']])),
      instance: returning(() => new Row())
    })
    for (const name of ['promise', 'file', 'generator', 'map']) {
      await t.rejects(caller[name](), { cause: { message: /at (output\/)?rows\/1: / } }, name)
    }
    t.strictSame(await caller.instance(), { rows: [{}, {}] })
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

void t.test('a promise in a stored message fails the call', async (t) => {
  const feed = topic<object>('feed', { keep: { messages: 10, ms: 60_000 } })
  const { api, logs } = await serve(t, 'zod', {
    post: procedure.mutation({
      handler: (_input, call) => call.append(feed, { author: failToLoad(), more: failToLoad() })
    })
  })
  t.equal((await outcomeOf(api.post())).statusCode, 500)
  t.match(logs, [{ err: { message: /message\/author .*await it/ } }])
})
