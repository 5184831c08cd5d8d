// A reader adds a recipe to the app of the tutorial, or to an app that uses zod everywhere.
import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import Fastify, { type FastifyInstance, type FastifyPluginAsync } from 'fastify'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { readPage, RECIPES, ROOT } from '../docs/pages.ts'
import { filesByStep, type Library } from '../docs/tutorial-steps.ts'

const load = createRequire(join(ROOT, 'package.json'))

/** The options of all recipes. No request here gets as far as using a database. */
const OPTIONS = {
  secret: 'for this test',
  db: {
    query: async () => ({ rows: [] }),
    connect: async () => { throw new Error('no database') }
  },
  bans: new Set(),
  endedRooms: new Set()
}

const PLUGIN = /^export (?:const (\w+): FastifyPlugin|async function (\w+) \(\s*app: Fastify)/gm

const recipes = readdirSync(join(ROOT, RECIPES))
  .filter((file) => file.endsWith('.ts'))
  .flatMap((file) => [...readFileSync(join(ROOT, RECIPES, file), 'utf8').matchAll(PLUGIN)]
    .map(([, constant, declared]) => ({ file, name: (constant ?? declared)! })))

/** Runs the files of the finished tutorial, and calls its `buildApp`. */
function buildTutorial (library: Library): Promise<FastifyInstance> {
  const files = filesByStep(readPage('docs/getting-started/tutorial.md'), library).at(-1)!
  function run (id: string): any {
    const source = files.get(id.replace(/^\.\//, ''))
    if (source === undefined) return load(id)
    const module = { exports: {} }
    const { code } = transformSync(source, { loader: 'ts', format: 'cjs' })
    // eslint-disable-next-line no-new-func -- it is the code of the manual
    new Function('module', 'require', code)(module, run)
    return module.exports
  }
  return run('./app.ts').buildApp()
}

async function buildZodApp (hasSerializer: boolean): Promise<FastifyInstance> {
  const app = Fastify()
  app.setValidatorCompiler(validatorCompiler)
  if (hasSerializer) app.setSerializerCompiler(serializerCompiler)
  await app.register(load('fastify-websock'))
  return app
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
  const plugin = load(`./example/dist/recipes/${file.replace(/ts$/, 'js')}`)[name]

  for (const library of ['typebox', 'zod'] as const) {
    void t.test(`${file} works in the tutorial's app with ${library}`, async (t) => {
      t.strictSame(await findBrokenSchemas(t, await buildTutorial(library), plugin), [])
    })
  }

  // It has no WebSocket route that the plugin could check, and rest-zod.ts replaces it there.
  if (file === 'rest-typebox.ts') continue
  for (const [compilers, hasSerializer] of [['validator', false], ['compilers', true]] as const) {
    void t.test(`${file} works under zod's ${compilers}, or fails the startup`, async (t) => {
      const app = await buildZodApp(hasSerializer)
      const outcome = await findBrokenSchemas(t, app, plugin).catch((error) => error)
      if (Array.isArray(outcome)) t.strictSame(outcome, [])
      else t.match(outcome, { code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /only where it is/ })
    })
  }
}
