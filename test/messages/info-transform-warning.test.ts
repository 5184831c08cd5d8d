import { validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { z } from 'zod'
import { addUntyped, startServer } from '../helpers/server.ts'

const Price = z.number().transform((cents) => cents / 100)

/** Starts an app with a route for each schema. Returns the routes that the warnings name. */
async function findWarned (t: Test, schemas: Record<string, object>): Promise<string[]> {
  const { logs } = await startServer(t, (app) => {
    app.setValidatorCompiler(validatorCompiler)
    for (const [path, websocket] of Object.entries(schemas)) {
      const websocketHandler = { handleIn () {}, handleInfo () {} }
      addUntyped(app, { [path]: { schema: { websocket }, websocketHandler } })
    }
  })
  for (const log of logs) {
    t.match(log, { level: 40, msg: /the `info` schema has a transform.* in `handleInfo`$/ })
  }
  return logs.map(({ msg }) => msg.split(': ')[0]!)
}

void t.test('warns at startup about each zod `info` schema with a transform', async (t) => {
  const codec = z.codec(z.string(), z.number(), { decode: Number, encode: String })
  t.strictSame(await findWarned(t, {
    '/nested': { info: z.object({ items: z.array(z.lazy(() => Price.optional())) }) },
    '/preprocess': { info: z.preprocess(Number, z.number()) },
    '/codec': { info: z.object({ count: codec }) }
  }), ['GET:/nested', 'GET:/preprocess', 'GET:/codec'])
})

void t.test('warns once in each app about a schema that routes share', async (t) => {
  const routes = { '/a': { info: Price }, '/b': { info: Price } }
  t.strictSame(await findWarned(t, routes), ['GET:/a'])
  t.strictSame(await findWarned(t, routes), ['GET:/a'])
})

void t.test('does not warn about what is safe to repeat, or about other schemas', async (t) => {
  t.strictSame(await findWarned(t, {
    '/safe': { info: z.object({ name: z.string().trim().default(''), at: z.coerce.date() }) },
    '/receive': { receive: z.object({ price: Price }) }
  }), [])
})
