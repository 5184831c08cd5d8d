// Limits beside an app's own hooks and compilers, each with the remedy that the manual gives.
import { Ajv } from 'ajv'
import { Ajv2020 } from 'ajv/dist/2020.js'
import t, { type Test } from 'tap'
import { createCaller } from '../../../src/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { procedure, statusError } from '../../helpers/procedures/server.ts'
import { echo, startServer, type App } from '../../helpers/server.ts'

const requireHeader = (name: string) => async ({ headers }: { headers: object }) => {
  if (!(name in headers)) throw statusError(401)
}
const authenticate = requireHeader('x-key')

const websocketHandler = {
  handleIn: (_message: unknown, _state: unknown, ws: any) => ws.push('valid'),
  handleInvalid: (_invalid: unknown, _state: unknown, ws: any) => ws.push('invalid')
}

async function verdictOn (t: Test, url: string, message: unknown) {
  return (await connect(t, url)).ask(JSON.stringify(message))
}

void t.test("the advised onRoute hook adds a check, and keeps the route's own", async (t) => {
  const advice = 'route.onRequest = [route.onRequest ?? [], authenticate].flat()'
  t.ok(readPage('docs/reference/hooks.md').includes(advice))
  const { url } = await startServer(t, (app) => {
    app.addHook('onRoute', (route) => {
      if ((route.schema as { hide?: boolean } | undefined)?.hide === true) return
      route.onRequest = [route.onRequest ?? [], authenticate].flat()
    })
    const route = { onRequest: requireHeader('x-own'), websocketHandler: echo }
    app.get('/hidden', { ...route, schema: { hide: true } as {} })
    app.get('/shown', route)
  })
  await connect(t, url('/hidden'), { headers: { 'x-own': '1' } })
  await connect(t, url('/shown'), { headers: { 'x-own': '1', 'x-key': '1' } })
  for (const name of ['x-own', 'x-key']) {
    t.equal((await refused(url('/shown'), { headers: { [name]: '1' } })).status, 401, name)
  }
})

void t.test('the validator of a schemaController needs an HTTP schema', async (t) => {
  const buildValidator = () => ({ schema }: { schema: object }) => {
    const validate = new Ajv().compile(schema)
    return (data: unknown) => data !== 'banned' && validate(data)
  }
  const fastify = { schemaController: { compilersFactory: { buildValidator } } } as {}
  for (const [http, expected] of [[{}, 'valid'], [{ querystring: {} }, 'invalid']] as const) {
    const schema = { ...http, websocket: { receive: { type: 'string' } } }
    const { url } =
      await startServer(t, (app) => app.get('/', { schema, websocketHandler }), { fastify })
    t.equal(await verdictOn(t, url('/'), 'banned'), expected)
  }
})

void t.test('createCaller applies `ajv` and `serializerOpts` only with a route', async (t) => {
  const procedures = {
    check: procedure.query({ input: { type: 'string', format: 'code' }, handler: () => 'valid' }),
    round: procedure.query({ output: { type: 'integer' }, handler: () => 1.2 })
  }
  async function startCaller (routes: (app: App) => unknown) {
    const ajv = { customOptions: { formats: { code: /^[A-Z]+$/ } } }
    const { app } =
      await startServer(t, routes, { fastify: { ajv, serializerOpts: { rounding: 'ceil' } } })
    return createCaller(procedures, { server: app }) as any
  }
  const alone = await startCaller(() => {})
  await t.rejects(async () => alone.check('A'), { code: 'FST_WEBSOCK_INVALID_SCHEMA' })
  t.equal(await alone.round(), 1)
  const routed =
    await startCaller((app) => app.get('/', { websocketHandler: { procedures } } as never))
  t.equal(await routed.check('A'), 'valid')
  t.equal(await routed.round(), 2)
})

const DRAFT_2020 = [
  [{ type: 'array', prefixItems: [{ type: 'integer' }], minItems: 1, maxItems: 1 }, [1], ['a']],
  [{ type: 'object', unevaluatedProperties: false }, {}, { extra: 1 }]
] as const

for (const options of [{ coerceTypes: true }, { useDefaults: true }, { removeAdditional: true }]) {
  void t.test(`an Ajv 2020 with ${Object.keys(options)} must be set on the route`, async (t) => {
    const ajv = new Ajv2020(options)
    const validatorCompiler = ({ schema }: { schema: object }) => ajv.compile(schema)
    for (const [receive, valid, invalid] of DRAFT_2020) {
      const start = (own: object) => startServer(t, (app) => {
        app.setValidatorCompiler(validatorCompiler)
        app.get('/', { ...own, schema: { websocket: { receive } }, websocketHandler })
      })
      await t.rejects(start({}), { code: 'FST_WEBSOCK_INVALID_SCHEMA' })
      const { url } = await start({ validatorCompiler })
      t.equal(await verdictOn(t, url('/'), valid), 'valid')
      t.equal(await verdictOn(t, url('/'), invalid), 'invalid')
    }
  })
}
