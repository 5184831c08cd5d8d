// Jest loads an app again for each test file, in a `vm` context that shares Node's own modules.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { compileFunction, createContext } from 'node:vm'
import Fastify from 'fastify'
import t from 'tap'
import { disableJit, usedMemory } from '../helpers/memory.ts'

const require = createRequire(import.meta.url)

// V8's compilers and caches would keep a context for some more collections.
disableJit()
setFlagsFromString('--retain-maps-for-n-gc=0')

const GLOBALS = [
  'process', 'Buffer', 'URL', 'TextEncoder', 'TextDecoder', 'AbortController', 'AbortSignal',
  'performance', 'queueMicrotask', 'setImmediate', 'setTimeout', 'setInterval', 'clearImmediate',
  'clearTimeout', 'clearInterval'
] as const
const route = { websocketHandler: {} }

void t.test('a context is collected after its app has closed', async (t) => {
  const finished = await runTestFile()
  await usedMemory()
  t.equal(finished.deref() === undefined, true)
})

void t.test('the app of a later context does not keep an earlier one in memory', async (t) => {
  const realms = [createRealm(), createRealm()]
  realms[0]!.load('fastify-websock')
  const earlier = new WeakRef(realms[0]!.marker)
  const app = realms[1]!.load('fastify')()
  t.teardown(() => app.close())
  realms.shift()
  await usedMemory()
  t.equal(earlier.deref() === undefined, true)
})

for (const owner of ['its own', 'the main']) {
  void t.test(`a context still sees new apps of ${owner} context after another has loaded`,
    async (t) => {
      const realm = createRealm()
      const websock = realm.load('fastify-websock')
      createRealm().load('fastify-websock')
      await usedMemory()

      const app = owner === 'its own' ? realm.load('fastify')() : Fastify()
      t.teardown(() => app.close())
      t.throws(() => app.get('/early', route), { code: 'FST_WEBSOCK_NOT_REGISTERED' })
      // The other listener gets this upgrade only if the plugin knows the earlier plain route.
      app.server.on('upgrade', (_request: unknown, socket: NodeJS.WritableStream) => {
        socket.end('HTTP/1.1 418 Other\r\nContent-Length: 0\r\n\r\n')
      })
      app.get('/other', async () => 'plain')
      await app.register(websock)
      app.get('/:room', route)
      const client = await realm.load('fastify-websock/testing').connect(app, '/other')
      t.equal(client.refused?.statusCode, 418)
    })
}

void t.test('a context still sees new apps after its module registry was reset', async (t) => {
  const realm = createRealm()
  const websock = realm.load('fastify-websock')
  const createApp = realm.load('fastify')
  realm.modules.clear()
  await usedMemory()
  const app = createApp()
  t.teardown(() => app.close())
  t.throws(() => app.get('/early', route), { code: 'FST_WEBSOCK_NOT_REGISTERED' })
  await app.register(websock)
})

async function runTestFile (): Promise<WeakRef<object>> {
  const { load, marker } = createRealm()
  const app = Fastify()
  await app.register(load('fastify-websock'))
  app.get('/', route)
  await load('fastify-websock/testing').connect(app, '/')
  await app.close()
  return new WeakRef(marker)
}

/**
 * Creates a context. `load` runs a built package in it, and leaves the package's dependencies to
 * the main context. `marker` lives as long as the context.
 */
function createRealm () {
  const marker = {}
  const globals = Object.fromEntries(GLOBALS.map((name) => [name, globalThis[name]]))
  const parsingContext = createContext({ ...globals, marker })
  const modules = new Map<string, { exports: any }>()

  function loadFile (file: string): any {
    if (modules.has(file)) return modules.get(file)!.exports
    const module = { exports: {} }
    modules.set(file, module)
    const outer = createRequire(file)
    const inner = (id: string) =>
      id.startsWith('.') && !id.endsWith('.json') ? loadFile(outer.resolve(id)) : outer(id)
    const parameters = ['module', 'exports', 'require', '__dirname']
    const run = compileFunction(readFileSync(file, 'utf8'), parameters, { parsingContext })
    run(module, module.exports, inner, dirname(file))
    return module.exports
  }
  return { marker, modules, load: (name: string) => loadFile(require.resolve(name)) }
}
