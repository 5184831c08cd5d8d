// An async function that its library never awaits would accept anything, and could end the process.
import { Type, TypeBoxValidatorCompiler } from '@fastify/type-provider-typebox'
import { type } from 'arktype'
import t from 'tap'
import * as v from 'valibot'
import { outcomeOf, serve, type Compiler } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { addUntyped, startServer } from '../helpers/server.ts'

const fail: any = async () => { throw new Error('the database is down') }
const handler = (): string => 'has run'

const DECLARED: Record<string, object> = {
  'v.check': v.object({ name: v.pipe(v.string(), v.check(fail)) }),
  'v.check in an async pipe': v.pipeAsync(v.string(), v.check(fail)),
  'v.transform': v.array(v.pipe(v.string(), v.transform(fail))),
  'v.custom': v.optional(v.custom(fail)),
  'an async field of v.object':
    v.object({ name: v.pipeAsync(v.string(), v.checkAsync(fail)) as never }),
  'a narrow of ArkType': type({ name: type('string').narrow(fail) }),
  'a morph of ArkType': type({ name: type('string').pipe(fail) }),
  'Type.Refine': Type.Object({ name: Type.Refine(Type.String(), fail) })
}

for (const [name, schema] of Object.entries(DECLARED)) {
  void t.test(`${name} fails the startup if it is async`, async (t) => {
    const error = { code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /async.*in the handler/ }
    const save = procedure.query({ input: schema, handler })
    await t.rejects(serve(t, TypeBoxValidatorCompiler as Compiler, { save }), error)
    await t.rejects(startServer(t, (app) => {
      app.setValidatorCompiler(TypeBoxValidatorCompiler)
      addUntyped(app, {
        '/': { schema: { websocket: { receive: schema } }, websocketHandler: { handleIn () {} } }
      })
    }), error)
  })
}

const HIDDEN: Record<string, object> = {
  'v.check': v.pipe(v.string(), v.check(() => fail())),
  'v.transform': v.pipe(v.string(), v.transform(() => fail())),
  'v.lazy': v.lazy(() => v.custom(fail)),
  'v.lazy with a parameter': v.lazy((value) => value === 'a' ? v.custom(fail) : v.never())
}

for (const [name, field] of Object.entries(HIDDEN)) {
  void t.test(`a promise in ${name} fails only its call`, async (t) => {
    const save = procedure.query({ input: v.object({ name: field as never }), handler })
    const { api } = await serve(t, 'typebox', { save, ping: procedure.query({ handler }) })
    t.equal((await outcomeOf(api.save({ name: 'a' }))).statusCode, 500)
    t.equal(await api.ping(), 'has run')
  })
}
