// Needs its own process: it watches for unhandled rejections.
// Callbacks of zod that return a promise of another realm, as Node's own modules do in Jest.
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { z } from 'zod'
import { connect } from '../helpers/client.ts'
import { COMPILERS, outcomeOf, serve } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { addUntyped, startServer } from '../helpers/server.ts'
import { turns, watchProcess } from '../helpers/until.ts'

const Foreign = runInNewContext('Promise') as PromiseConstructor

function isFree (name: unknown): Promise<boolean> {
  if (name === 'down') return Foreign.reject(new Error('no database'))
  return Foreign.resolve(name !== 'ann')
}

const NAMES: Record<string, () => z.ZodType> = {
  refine: () => z.string().refine(isFree),
  custom: () => z.custom(isFree),
  superRefine: () => z.string().superRefine((name, context) => isFree(name).then((free) => {
    if (!free) context.addIssue('is taken')
  })),
  transform: () => z.string().transform(isFree).pipe(z.literal(true))
}

for (const [kind, buildName] of Object.entries(NAMES)) {
  void t.test(`an \`input\` awaits such a promise of a ${kind}`, async (t) => {
    const unhandled = watchProcess(t, 'unhandledRejection')
    const input = z.object({ name: buildName() })
    const { api } = await serve(t, 'zod', { add: procedure.query({ input, handler: () => 'ok' }) })
    t.equal(await api.add({ name: 'bob' }), 'ok')
    t.equal((await outcomeOf(api.add({ name: 'ann' }))).statusCode, 400)
    t.equal((await outcomeOf(api.add({ name: 'down' }))).statusCode, 500)
    await turns()
    t.strictSame(unhandled, [])
  })

  void t.test(`such a promise of a ${kind} fails an \`output\``, async (t) => {
    const unhandled = watchProcess(t, 'unhandledRejection')
    const get = procedure.query({ output: buildName(), handler: () => 'down' })
    const { api } = await serve(t, 'zod', { get })
    t.equal((await outcomeOf(api.get())).statusCode, 500)
    await turns()
    t.strictSame(unhandled, [])
  })

  void t.test(`such a promise of a ${kind} in \`receive\` rejects the message`, async (t) => {
    const unhandled = watchProcess(t, 'unhandledRejection')
    const respond = (_message: unknown, _state: unknown, ws: any): unknown => ws.push('done')
    const { url, logs } = await startServer(t, (app) => {
      app.setValidatorCompiler(COMPILERS.zod as never)
      addUntyped(app, {
        '/': {
          schema: { websocket: { receive: z.object({ name: buildName() }) } },
          websocketHandler: { handleIn: respond, handleInvalid: respond }
        }
      })
    })
    await (await connect(t, url('/'))).ask({ name: 'down' })
    await turns()
    t.match(logs[0], { level: 50, err: { code: 'FST_WEBSOCK_ASYNC' } })
    t.strictSame(unhandled, [])
  })
}

void t.test('an `input` does not start a lazy query that a transform returns', async (t) => {
  const query = { table: 'users', then: () => t.fail('the query has started') }
  const input = z.object({ query: z.string().transform(() => query) })
  const { api } = await serve(t, 'zod', {
    find: procedure.query({ input, handler: (given) => given.query.table })
  })
  t.equal(await api.find({ query: 'users' }), 'users')
})

void t.test('the checks of an `input` keep their `this`, class and metadata', async (t) => {
  const titled = z.refine(() => false, { error: ({ inst }: any) => inst.meta().title })
  const inputs = {
    params: z.string().refine(function (this: any, name) { return name === this.params.name }, {
      params: { name: 'ann' }
    }),
    bare: z.string().refine(Object.setPrototypeOf(() => true, null)),
    date: z.unknown().check(z.instanceof(Date) as never),
    titled: z.string().check((titled as any).meta({ title: 'a title' }))
  }
  const { api } = await serve(t, 'zod', {
    params: procedure.query({ input: inputs.params, handler: () => 'ok' }),
    bare: procedure.query({ input: inputs.bare, handler: () => 'ok' }),
    date: procedure.query({ input: inputs.date, handler: () => 'ok' }),
    titled: procedure.query({ input: inputs.titled, handler: () => 'ok' })
  })
  t.equal(await api.params('ann'), 'ok')
  t.equal(await api.bare('ann'), 'ok')
  await t.rejects(api.date('ann'), /expected Date|not instance of Date/)
  await t.rejects(api.titled('ann'), /a title/)
})
