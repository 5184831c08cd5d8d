import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { turns } from '../helpers/until.ts'
import { outcomeOf, serve, type Compiler } from './libraries.ts'
import { procedure } from './server.ts'
import { STANDARD_COMPILERS, toResult } from './standard-compilers.ts'

// tap fails a file that leaves a rejection unhandled, so every test here checks that too.

type IsFree = (name: string) => Promise<boolean>

const echo = (input: unknown): unknown => input
const parseJson = (text: string): unknown => JSON.parse(text)

const ASYNC_INPUTS: Record<string, (isFree: IsFree) => object> = {
  zod: (isFree) => z.object({ name: z.string().refine(isFree) }),
  valibot: (isFree) => v.objectAsync({ name: v.pipeAsync(v.string(), v.checkAsync(isFree)) })
}

const THROWING: Record<string, object> = {
  zod: z.object({ json: z.string().transform(parseJson) }),
  valibot: v.object({ json: v.pipe(v.string(), v.transform(parseJson)) })
}

for (const [style, compiler] of Object.entries(STANDARD_COMPILERS)) {
  for (const [library, buildInput] of Object.entries(ASYNC_INPUTS)) {
    void t.test(`awaits an input of ${library} if the compiler ${style}`, async (t) => {
      const asked: string[] = []
      const input = buildInput(async (name) => {
        asked.push(name)
        await turns()
        if (name === 'bob') throw new Error('no database')
        return name !== 'admin'
      })
      const rename = procedure.mutation({ input, handler: echo })
      const { api, logs } = await serve(t, compiler, { rename })
      t.strictSame(await api.rename({ name: 'ann', isAdmin: true }), { name: 'ann' })
      t.equal((await outcomeOf(api.rename({ name: 'admin' }))).statusCode, 400)
      t.equal((await outcomeOf(api.rename({ name: 5 }))).statusCode, 400)
      t.equal((await outcomeOf(api.rename({ name: 'bob' }))).statusCode, 500)
      t.strictSame(asked, ['ann', 'admin', 'bob'])
      t.strictSame(logs.map(({ err }) => err?.message), ['no database'])
    })
  }

  for (const [library, schema] of Object.entries(THROWING)) {
    void t.test(`a transform of ${library} may throw if the compiler ${style}`, async (t) => {
      const { api } = await serve(t, compiler, {
        read: procedure.query({ input: schema, handler: echo }),
        write: procedure.query({ output: schema, handler: () => ({ json: '{', hash: 'x' }) })
      })
      t.equal((await outcomeOf(api.read({ json: '{' }))).statusCode, 500)
      t.equal((await outcomeOf(api.write())).statusCode, 500)
      t.strictSame(await api.read({ json: '1' }), { json: 1 })
    })
  }

  void t.test(`an async output of zod fails the call if the compiler ${style}`, async (t) => {
    const output = z.string().refine(() => Promise.reject(new Error('no database')))
    const read = procedure.query({ output, handler: () => 'a' })
    const { api, logs } = await serve(t, compiler, { read })
    t.equal((await outcomeOf(api.read())).statusCode, 500)
    t.match(logs, [{ err: { message: /returned a promise/ } }])
  })
}

void t.test('an async compiler still decides what a throwing transform means', async (t) => {
  const compiler: Compiler = ({ schema }) => async (data) => {
    try {
      return await schema['~standard'].validate(data)
    } catch (error) {
      return { error }
    }
  }
  const read = procedure.query({ input: THROWING.zod, handler: echo })
  const { api } = await serve(t, compiler, { read })
  t.equal((await outcomeOf(api.read({ json: '{' }))).statusCode, 400)
})

void t.test('an async compiler still decides what a rejection of valibot means', async (t) => {
  const compiler: Compiler = ({ schema }) => (data) =>
    schema['~standard'].validate(data).catch((error: unknown) => ({ error }))
  const input = v.pipeAsync(v.string(), v.checkAsync(() => Promise.reject(new Error('no user'))))
  const { api } = await serve(t, compiler, { read: procedure.query({ input, handler: echo }) })
  t.match(await outcomeOf(api.read('bob')), { statusCode: 400, message: /no user/ })
})

void t.test('a compiler may reject a value for which zod returns a promise', async (t) => {
  const compiler: Compiler = ({ schema }) => (data) => {
    const result = schema['~standard'].validate(data)
    return result instanceof Promise ? { error: new Error('malformed') } : toResult(result)
  }
  const read = procedure.query({ input: THROWING.zod, handler: echo })
  const { api } = await serve(t, compiler, { read })
  t.match(await outcomeOf(api.read({ json: '{' })), { statusCode: 400, message: /malformed/ })
})

void t.test('a compiler may throw its own error if zod returns a promise', async (t) => {
  const compiler: Compiler = ({ schema }) => (data) => {
    const result = schema['~standard'].validate(data)
    if (result instanceof Promise) throw Object.assign(new Error('malformed'), { statusCode: 400 })
    return toResult(result)
  }
  const read = procedure.query({ input: THROWING.zod, handler: echo })
  const { api } = await serve(t, compiler, { read })
  t.match(await outcomeOf(api.read({ json: '{' })), { statusCode: 400, message: /malformed/ })
})
