import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { serve, type Compiler } from './libraries.ts'
import { procedure } from './server.ts'

const parsing: Compiler = ({ schema }) => (data) => schema['~standard'].validate(data)
const returning: Compiler = ({ schema }) => (value) =>
  schema['~standard'].validate(value).issues === undefined && { value }

function queriesOf (outputs: Record<string, object>, handler: () => object): object {
  return Object.fromEntries(Object.entries(outputs)
    .map(([name, output]) => [name, procedure.query({ output, handler })]))
}

void t.test('an in-place transform runs once in a union, and as an overwrite', async (t) => {
  const increment = (row: any): any => Object.assign(row, { count: row.count + 1 })
  const outputs = {
    union: z.any().transform(increment).or(z.null()),
    valibotUnion: v.union([v.null(), v.pipe(v.any(), v.transform(increment))]),
    overwrite: z.any().overwrite(increment)
  }
  const { api } = await serve(t, parsing, queriesOf(outputs, () => ({ count: 0 })))
  for (const name of Object.keys(outputs)) t.strictSame(await api[name](), { count: 1 }, name)
})

void t.test('strips any piped object if the validator returns the value as it was', async (t) => {
  const same = <Value>(value: Value): Value => value
  const shape = { user: z.object({ id: z.number() }) }
  const entries = { user: v.object({ id: v.number() }) }
  const check = v.check(() => true)
  const outputs = {
    lazy: z.lazy(() => z.object(shape)).transform(same).nullable(),
    intersection: z.object(shape).and(z.object({})).transform(same),
    overwrite: z.object(shape).overwrite(same),
    union: z.union([z.string().transform(same), z.lazy(() => z.object(shape))]),
    valibotLazy: v.pipe(v.lazy(() => v.object(entries)) as v.GenericSchema, check),
    valibotStrict: v.pipe(v.strictObject(entries) as v.GenericSchema, check),
    valibotLoose: v.pipe(v.looseObject(entries) as v.GenericSchema, check)
  }
  const handler = (): object => ({ user: { id: 1, hash: 'secret' } })
  const { api } = await serve(t, returning, queriesOf(outputs, handler))
  for (const name of Object.keys(outputs)) {
    t.strictSame(await api[name](), { user: { id: 1 } }, name)
  }
})
