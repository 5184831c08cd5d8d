import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { TypeBoxValidatorCompiler } from '@fastify/type-provider-typebox'
import { Ajv } from 'ajv'
import Fastify, { type FastifyInstance, type FastifyPluginAsync } from 'fastify'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { loadBuilt, loadExample } from '../../helpers/built.ts'
import { connect } from '../../helpers/client.ts'
import { joinRoom, openClient } from '../../helpers/client/open-client.ts'
import { RECIPES, ROOT } from '../../helpers/manual/pages.ts'
import { listen, startServer, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

// A reader adds a recipe to the production app, which sets zod's compilers everywhere.

/** The options of all recipes. No request here gets as far as using a database. */
const OPTIONS = {
  secret: 'for this test',
  db: {
    query: async () => ({ rows: [] }),
    connect: async () => { throw new Error('no database') }
  },
  endedRooms: new Set()
}

const PLUGIN = /^export (?:const (\w+): FastifyPlugin|async function (\w+) \(\s*app: Fastify)/gm

const recipes = readdirSync(join(ROOT, RECIPES))
  .filter((file) => file.endsWith('.ts'))
  .flatMap((file) => [...readFileSync(join(ROOT, RECIPES, file), 'utf8').matchAll(PLUGIN)]
    .map(([, constant, declared]) => ({ file, name: (constant ?? declared)! })))

async function buildZodApp (hasSerializer: boolean): Promise<FastifyInstance> {
  const app = Fastify()
  app.setValidatorCompiler(validatorCompiler)
  if (hasSerializer) app.setSerializerCompiler(serializerCompiler)
  await app.register(loadBuilt('fastify-websock'))
  return app
}

/** Makes the change that docs/guides/recipes.md advises. */
function withTypeBox (plugin: FastifyPluginAsync): FastifyPluginAsync {
  return (app, options) => plugin(app.setValidatorCompiler(TypeBoxValidatorCompiler), options)
}

/** Starts the app with a recipe, and lists the HTTP schemas whose validator is broken. */
async function findBrokenSchemas (t: Test, app: FastifyInstance, plugin: FastifyPluginAsync) {
  t.teardown(() => app.close())
  const urls: Array<{ method: any, url: string }> = []
  const broken: string[] = []
  app.addHook('onRoute', ({ method, url }) => { urls.push({ method, url }) })
  // It runs before the recipe's own checks, so no request needs credentials.
  app.addHook('onRequest', async (request, reply) => {
    for (const part of ['params', 'querystring', 'headers', 'body'] as const) {
      try {
        const { error } = Object(request.getValidationFunction(part)?.({}))
        if (error instanceof TypeError) throw error
      } catch {
        broken.push(`${request.method} ${request.routeOptions.url} ${part}`)
      }
    }
    return reply.code(204).send()
  })
  await app.register(plugin, OPTIONS)
  await app.ready()
  for (const request of urls) t.equal((await app.inject(request)).statusCode, 204, request.url)
  return broken
}

void t.test('finds the recipes that are plugins', async (t) => {
  const files = recipes.map(({ file }) => file)
  for (const file of ['auth.ts', 'rest-typebox.ts', 'resumable-response.ts']) {
    t.ok(files.includes(file), file)
  }
})

for (const { file, name } of recipes) {
  const plugin = loadExample(`recipes/${basename(file, '.ts')}`)[name]

  // It has no WebSocket route that the plugin could check, so it checks the compilers itself.
  if (file === 'rest-typebox.ts') {
    void t.test(`${file} fails the startup of an app with zod`, async (t) => {
      for (const hasSerializer of [false, true]) {
        const starting = findBrokenSchemas(t, await buildZodApp(hasSerializer), plugin)
        t.match(await starting.catch(String), /With zod, use rest-zod/)
      }
    })

    void t.test(`${file} starts in an app with its own compilers for JSON Schema`, async (t) => {
      const app = Fastify()
      const ajv = new Ajv({ strict: false })
      app.setValidatorCompiler(({ schema }) => ajv.compile(schema))
      app.setSerializerCompiler(() => (data) => JSON.stringify(data))
      await app.register(loadBuilt('fastify-websock'))
      t.strictSame(await findBrokenSchemas(t, app, plugin), [])
    })
    continue
  }

  void t.test(`${file} works in an app with zod once it sets TypeBox's validator`, async (t) => {
    t.strictSame(await findBrokenSchemas(t, await buildZodApp(true), withTypeBox(plugin)), [])
  })

  for (const [compilers, hasSerializer] of [['validator', false], ['compilers', true]] as const) {
    void t.test(`${file} works under zod's ${compilers}, or fails the startup`, async (t) => {
      const app = await buildZodApp(hasSerializer)
      const outcome = await findBrokenSchemas(t, app, plugin).catch((error) => error)
      if (Array.isArray(outcome)) t.strictSame(outcome, [])
      else t.match(outcome, { code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /only where it is/ })
    })
  }
}

void t.test("such a recipe sends its messages under zod's serializer", async (t) => {
  const app = await buildZodApp(true)
  t.teardown(() => app.close())
  await app.register(withTypeBox(loadExample('recipes/end-room').endRoom), OPTIONS)
  const { url } = await listen(app as any)
  const room = await joinRoom(openClient(t, url('/ws/meetings')), { room: 'a' })

  app.websock.broadcast('room a', { text: 'hello' })
  await until(() => room.messages.length > 0)
  t.strictSame(room.messages, [{ text: 'hello' }])
})

const { echoWithZod } = loadExample('recipes/zod') as {
  echoWithZod: FastifyPluginAsync
}

async function connectToEcho (t: Teardown) {
  const server = await startServer(t, (app) => app.register(echoWithZod))
  return connect(t, server.url('/ws/zod'))
}

void t.test('applies the transforms of a zod schema', async (t) => {
  const client = await connectToEcho(t)
  const echoed = await client.askJson({ event: 'say', text: ' hello ' })
  t.strictSame(echoed, { event: 'said', text: 'hello' })
})

void t.test('closes with 1008 for a message that fails the zod schema', async (t) => {
  const client = await connectToEcho(t)
  client.send({ event: 'say', text: ' ' })
  t.equal((await client.closed).code, 1008)
})
