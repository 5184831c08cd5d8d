// The HTTP schemas of a WebSocket route, under a validator compiler for another library.
import { validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import { Type } from 'typebox'
import { Value } from 'typebox/value'
import { connect } from '../helpers/client.ts'
import { echo, startServer } from '../helpers/server.ts'

const Room = Type.Object({ room: Type.String() })

for (const part of ['params', 'querystring', 'headers']) {
  void t.test(`a JSON Schema in ${part} fails the startup under zod's compiler`, async (t) => {
    const starting = startServer(t, (app) => {
      app.setValidatorCompiler(validatorCompiler)
      app.get('/:room', { schema: { [part]: Room }, websocketHandler: echo })
    })
    await t.rejects(starting, {
      code: 'FST_WEBSOCK_INVALID_SCHEMA',
      message: new RegExp(`GET:/:room: \`schema\\.${part}\`.*set the compiler only where`)
    })
  })
}

void t.test('the app starts if that compiler is set only in a plugin', async (t) => {
  const { url } = await startServer(t, async (app) => {
    await app.register(async (child) => { child.setValidatorCompiler(validatorCompiler) })
    app.get('/:room', { schema: { params: Room }, websocketHandler: echo })
  })
  t.equal(await (await connect(t, url('/lobby'))).ask('hello'), 'hello')
})

void t.test('the app starts if its compiler uses zod only for bodies', async (t) => {
  const { url } = await startServer(t, (app) => {
    app.setValidatorCompiler((route) =>
      route.httpPart === 'body' ? validatorCompiler(route as never) : () => true)
    app.get('/:room', { schema: { params: Room }, websocketHandler: echo })
  })
  t.equal(await (await connect(t, url('/lobby'))).ask('hello'), 'hello')
})

void t.test('the app starts if its validator throws one error for all invalid data', async (t) => {
  const { url } = await startServer(t, (app) => {
    app.setValidatorCompiler(({ schema }) => (data) => ({ value: Value.Parse(schema, data) }))
    app.get('/:room', { schema: { params: Room }, websocketHandler: echo })
  })
  t.equal(await (await connect(t, url('/lobby'))).ask('hello'), 'hello')
})
