// Fastify's standalone validators and serializers: a build writes files, and production reads them.
import { createHash } from 'node:crypto'
import { createRequire } from 'node:module'
import { compileFunction } from 'node:vm'
import { StandaloneValidator } from '@fastify/ajv-compiler'
import { StandaloneSerializer } from '@fastify/fast-json-stringify-compiler'
import t, { type Test } from 'tap'
import { createProcedure } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { addUntyped, startServer, type App, type UntypedRoute } from '../../helpers/server.ts'

const require = createRequire(import.meta.url)

interface Definition {
  method: string
  url: string
  httpPart?: string
  httpStatus?: string
  schema?: unknown
}

function nameByRoute ({ method, url, httpPart, httpStatus }: Definition): string {
  return `${method} ${url} ${httpPart ?? httpStatus}`
}

/** Follows the advice in the docblock of `schema.websocket`. */
function nameWithHash (definition: Definition): string {
  const { method, httpPart, httpStatus, schema } = definition
  const isMessage = (method === 'GET' && httpPart === 'body') || httpStatus === 'websocket'
  if (!isMessage) return nameByRoute(definition)
  const hash = createHash('sha256').update(JSON.stringify(schema)).digest('hex')
  return `${nameByRoute(definition)} ${hash}`
}

/** Builds the files with one app, and returns another that reads them. */
async function buildAndServe (
  t: Test, nameOf: typeof nameByRoute, routes: (app: App) => void, customOptions = {}
) {
  const files = new Map<string, string>()
  const missingFiles: string[] = []

  function storeFunction (definition: Definition, code: string): void {
    files.set(nameOf(definition), code)
  }

  function restoreFunction (definition: Definition) {
    const code = files.get(nameOf(definition))
    if (code === undefined) {
      missingFiles.push(nameOf(definition))
      throw new Error('no such file')
    }
    const loaded = { exports: {} }
    compileFunction(code, ['module', 'require'])(loaded, require)
    return loaded.exports
  }

  function start (options: any) {
    const compilersFactory: any = {
      buildValidator: StandaloneValidator(options),
      buildSerializer: StandaloneSerializer(options)
    }
    const fastify = { ajv: { customOptions }, schemaController: { compilersFactory } }
    return startServer(t, routes, { fastify })
  }

  await start({ readMode: false, storeFunction })
  const production = await start({ readMode: true, restoreFunction })
  return { ...production, missingFiles }
}

const text = { type: 'string' }
const ROW = { name: 'ann@example.com', secret: 's' }

function objectOf (properties: object) {
  return { type: 'object', required: Object.keys(properties), properties }
}

/** With these options, the app's Ajv validates messages, and ignores unknown keywords. */
const LENIENT = {
  strict: false,
  coerceTypes: false,
  useDefaults: false,
  removeAdditional: false,
  keywords: [{ keyword: 'values', macro: (schema: object) => ({ additionalProperties: schema }) }]
}

/** It resembles a plain object of schemas, so the plugin probes the validator compiler. */
const PROBED = { values: text }

/** Returns a route that requires a string as `name`, and replies with its verdict. */
function verdictRoute (data: object): UntypedRoute {
  const receive = objectOf({ name: text, data })
  const schema = { querystring: { $id: 'Query' }, websocket: { receive } }
  return {
    schema,
    websocketHandler: {
      handleIn: (_message, _state, ws) => ws.push('valid'),
      handleInvalid: (_problem, _state, ws) => ws.push('invalid')
    }
  }
}

const FIELDS: Record<string, object> = {
  'an open field': {},
  'an annotation that resembles a schema': { 'x-meta': { type: 'secret' } },
  'a custom keyword that is probed': PROBED
}

for (const nameOf of [nameByRoute, nameWithHash]) {
  for (const [title, data] of Object.entries(FIELDS)) {
    void t.test(`${nameOf.name}: the route keeps its validator with ${title}`, async (t) => {
      const routes = (app: App) => addUntyped(app, { '/': verdictRoute(data) })
      const { url, missingFiles } = await buildAndServe(t, nameOf, routes, LENIENT)
      const client = await connect(t, url('/'))
      t.equal(await client.ask({ name: 'ann', data: {} }), 'valid')
      t.equal(await client.ask({ name: {}, data: {} }), 'invalid')
      t.strictSame(missingFiles, [])
    })
  }

  void t.test(`${nameOf.name}: another route still strips after a probe`, async (t) => {
    const codec = { opcode: 'text', encode: JSON.stringify, decode: JSON.parse } as const
    const user: UntypedRoute = {
      schema: { websocket: { receive: objectOf({ name: text }), send: objectOf({ name: text }) } },
      websocketOptions: { codec },
      websocketHandler: { init: (_args, ws) => ws.push(ROW), handleIn () {} }
    }
    function routes (app: App): void {
      // A route's own compiler has only one probe under the URL '', whose file all routes read.
      const own = { validatorCompiler: (definition: any) => app.validatorCompiler!(definition) }
      // Makes Fastify create that compiler.
      app.post('/rest', { schema: { body: text } }, async () => 'ok')
      addUntyped(app, {
        '/user': { ...user, ...own },
        '/probed': { ...verdictRoute(PROBED), ...own }
      })
    }
    const { url } = await buildAndServe(t, nameOf, routes, LENIENT)
    const client = await connect(t, url('/user'))
    t.strictSame(await client.nextJson(), { name: ROW.name })
  })
}

const URL_CLEANERS: Record<string, (url: string) => string> = {
  'the pathname': (url) => new URL(url, 'http://localhost').pathname,
  'a placeholder for each parameter': (url) => url.replace(/:[^/]+/g, '_')
}

const PATH_BY_PATTERN = { '/': '/', '/rooms/:id': '/rooms/7', '/rooms/:id?': '/rooms/7' }

for (const [title, clean] of Object.entries(URL_CLEANERS)) {
  for (const [pattern, path] of Object.entries(PATH_BY_PATTERN)) {
    void t.test(`${pattern} keeps its validator if files are named with ${title}`, async (t) => {
      const nameOf = (definition: Definition) =>
        nameByRoute({ ...definition, url: definition.url && clean(definition.url) })
      const routes = (app: App) => addUntyped(app, { [pattern]: verdictRoute(PROBED) })
      const { url } = await buildAndServe(t, nameOf, routes, LENIENT)
      const client = await connect(t, url(path))
      t.equal(await client.ask({ name: 'ann', data: {} }), 'valid')
      t.equal(await client.ask({ name: {}, data: {} }), 'invalid')
    })
  }
}

void t.test('a strict Ajv keeps the only file of a message schema without an $id', async (t) => {
  const nameById = ({ schema }: any) => String(schema.$id)
  const route = verdictRoute({ 'x-meta': { type: 'secret' } })
  const options = { ...LENIENT, strict: true, keywords: ['x-meta'] }
  const routes = (app: App) => addUntyped(app, { '/': route })
  const { url } = await buildAndServe(t, nameById, routes, options)
  const client = await connect(t, url('/'))
  t.equal(await client.ask({ name: 'ann', data: {} }), 'valid')
  t.equal(await client.ask({}), 'invalid')
})

/** Two contexts have the same `$ref` to different schemas, so a hash alone would mix them up. */
function addRestRoutes (app: App): void {
  const fieldsByPath = { '/user': { name: text }, '/admin': { name: text, secret: text } }
  for (const [path, fields] of Object.entries(fieldsByPath)) {
    void app.register(async (child) => {
      child.addSchema({ $id: 'User', ...objectOf(fields) })
      child.get(path, { schema: { response: { 200: { $ref: 'User#' } } } }, async () => ROW)
    })
  }
  const schema = { body: objectOf({ id: text }), response: { 200: objectOf({ name: text }) } }
  app.post('/rest', { schema }, async () => ROW)
}

function addRouteWithManySchemas (app: App): void {
  const buildUnion = () => ({
    anyOf: [
      objectOf({ event: { ...text, const: 'user' }, name: { $ref: 'Email#' } }),
      objectOf({ event: { ...text, const: 'admin' }, secret: text })
    ]
  })
  const buildQuery = (input: object, output: object) => createProcedure().query({
    input: objectOf(input), output: objectOf(output), handler: () => ROW
  })
  const websocket = { receive: buildUnion(), send: buildUnion(), info: objectOf({ id: text }) }
  app.addSchema({ $id: 'Email', ...text, format: 'email' })
  addUntyped(app, {
    '/': {
      schema: { websocket },
      websocketHandler: {
        handleIn: ({ event }, _state, ws) => ws.push({ event, ...ROW }),
        handleInfo () {},
        procedures: {
          user: buildQuery({ id: text }, { name: text }),
          admin: buildQuery({ key: text }, { name: text, secret: text })
        }
      }
    }
  })
}

void t.test('files with a hash in their names validate and strip', async (t) => {
  const { app, url, missingFiles } = await buildAndServe(t, nameWithHash, (app) => {
    addRestRoutes(app)
    addRouteWithManySchemas(app)
  })
  const { name, secret } = ROW

  await t.test('messages', async (t) => {
    for (const [valid, invalid] of [
      [{ event: 'user', name }, { event: 'user', name: 'ann' }],
      [{ event: 'admin', secret }, { event: 'admin', secret: 1 }]
    ]) {
      const client = await connect(t, url('/'))
      t.strictSame(await client.askJson(valid), valid)
      await t.rejects(client.ask(invalid), /closed 1008/)
    }
  })

  await t.test('calls', async (t) => {
    const client = await connect(t, url('/'))
    const valid = await client.askJson<any>({ $call: 'user', ref: '1', input: { id: '7' } })
    t.strictSame(valid.result, { name })
    const invalid = await client.askJson<any>({ $call: 'user', ref: '2', input: { key: '7' } })
    t.equal(invalid.error.statusCode, 400)
  })

  await t.test('REST', async (t) => {
    t.strictSame((await app.inject('/user')).json(), { name })
    t.strictSame((await app.inject('/admin')).json(), ROW)
    t.equal((await app.inject({ method: 'POST', url: '/rest', payload: {} })).statusCode, 400)
  })

  t.strictSame(missingFiles, [])
})
